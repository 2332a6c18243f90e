"""An rmq-lite process of any release, and the few remoting and HTTP requests that these tests need."""

import json
import os
import socket
import struct
import subprocess
import time
import urllib.request
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self

SEND, PULL, QUERY_BY_KEY, QUERY_OFFSET, COMMIT_OFFSET = 10, 11, 12, 14, 15
SEND_BACK, END_TRANSACTION, DELETE_TOPIC, SEND_BATCH, RECALL, POP, ACK = 36, 37, 215, 320, 370, 200050, 200051
TIMEOUT_S = 60

KEYS = {
    # Small files, so that the log and the queues have several.
    "mappedFileSizeCommitLog": 16384,
    "mappedFileSizeConsumeQueue": 200,
    "maxHashSlotNum": 50,
    "maxIndexNum": 500,
    "maxMessageSize": 8192,
    # However old the stored data gets, nothing in it expires and its last timer is not due.
    "fileReservedTime": 500_000,
    "timerMaxDelaySec": 2_000_000_000,
    "cleanFileForciblyEnable": "false",
    "recallMessageEnable": "true",
}
SET_KEYS = [word for key, value in KEYS.items() for word in ("--set", f"{key}={value}")]


def until(what: str, holds: Callable[[], object]) -> None:
    """Repeats a request until its result is true."""
    deadline = time.monotonic() + TIMEOUT_S
    while not holds():
        if time.monotonic() > deadline:
            raise TimeoutError(f"timed out waiting until {what}")


def environment(home: Path) -> dict[str, str]:
    """Returns an environment that leads a command to no server but the test's."""
    return {"HOME": str(home), "TMPDIR": str(home), "PATH": os.environ["PATH"]}


@dataclass
class Response:
    code: int
    remark: str
    fields: dict[str, str]
    body: bytes


@dataclass
class Record:
    """A message as the commit log has it."""

    raw: bytes

    @property
    def offset(self) -> int:
        return int.from_bytes(self.raw[20:28])

    @property
    def physical_offset(self) -> int:
        return int.from_bytes(self.raw[28:36])

    @property
    def body(self) -> bytes:
        return self.raw[88 : 88 + int.from_bytes(self.raw[84:88])]

    @property
    def properties(self) -> dict[str, str]:
        topic_at = 88 + len(self.body)
        text = self.raw[topic_at + 1 + self.raw[topic_at] + 2 :].decode()
        return dict(pair.split("\x01", 1) for pair in text.split("\x02") if pair)


def records(data: bytes) -> list[Record]:
    found = []
    while data:
        size = int.from_bytes(data[:4])
        found.append(Record(data[:size]))
        data = data[size:]
    return found


class Broker:
    """A remoting connection."""

    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), TIMEOUT_S)
        self.stream = self.socket.makefile("rb")

    def close(self) -> None:
        self.stream.close()
        self.socket.close()

    def call(self, code: int, body: bytes = b"", /, **fields: object) -> Response:
        ext_fields = {name: str(value) for name, value in fields.items()}
        request = {"code": code, "language": "JAVA", "version": 475, "opaque": 1, "flag": 0, "extFields": ext_fields}
        header = json.dumps(request).encode()
        self.socket.sendall(struct.pack(">II", 4 + len(header) + len(body), len(header)) + header + body)
        while True:
            frame = self.stream.read(int.from_bytes(self.stream.read(4)))
            if not frame:
                raise EOFError("the broker closed the connection")
            end = 4 + int.from_bytes(frame[1:4])
            # Transaction checks come on this connection, too, and get no response.
            if frame[0] == 0 and (it := json.loads(frame[4:end]))["flag"] & 1:
                return Response(it["code"], it.get("remark", ""), it.get("extFields") or {}, frame[end:])

    def ok(self, code: int, body: bytes = b"", /, **fields: object) -> Response:
        response = self.call(code, body, **fields)
        if response.code != 0:
            raise RuntimeError(f"request {code} failed with {response.code}: {response.remark}")
        return response

    def send(self, topic: str, body: bytes, queue: int = 0, sys_flag: int = 0, **properties: object) -> Response:
        text = "".join(f"{name}\x01{value}\x02" for name, value in properties.items())
        return self.ok(
            SEND,
            body,
            producerGroup="producers",
            topic=topic,
            defaultTopic="TBW102",
            defaultTopicQueueNums=2,
            queueId=queue,
            sysFlag=sys_flag,
            bornTimestamp=time.time_ns() // 1_000_000,
            flag=7,
            properties=text,
        )

    def pull(self, topic: str, queue: int = 0) -> list[Record]:
        """Returns every message of a queue."""
        found: list[Record] = []
        while True:
            response = self.call(
                PULL,
                consumerGroup="TOOLS_CONSUMER",
                topic=topic,
                queueId=queue,
                queueOffset=found[-1].offset + 1 if found else 0,
                maxMsgNums=32,
                sysFlag=4,
                commitOffset=0,
                suspendTimeoutMillis=0,
                subscription="*",
                subVersion=0,
            )
            if response.code != 0:
                return found
            found += records(response.body)

    def bodies(self, topic: str) -> list[bytes]:
        return [record.body for record in self.pull(topic)]

    def pop(self, group: str, topic: str, invisible_ms: int) -> Response:
        # A broker rejects a POP that arrives more than 500 ms after its bornTime.
        deadline_ms = int((time.time() + TIMEOUT_S) * 1_000)
        return self.call(
            POP,
            consumerGroup=group,
            topic=topic,
            queueId=-1,
            maxMsgNums=32,
            invisibleTime=invisible_ms,
            pollTime=0,
            bornTime=deadline_ms,
            initMode=0,
        )


class Server:
    """`rmq-lite start` on free ports, with its data in `home/data`. It is killed at the end of a `with` block."""

    def __init__(self, binary: str, home: Path, *flags: str) -> None:
        self.binary, self.home, self.data = binary, home, home / "data"
        ports = ["--namesrv-port", "0", "--broker-port", "0", "--web-port", "0"]
        command = [binary, "start", "--json", "--log", "error", "--data-dir", str(self.data), *ports, *SET_KEYS, *flags]
        self.process = subprocess.Popen(command, stdout=subprocess.PIPE, env=environment(home))
        assert self.process.stdout is not None
        with self.process.stdout as stdout:
            self.endpoints: dict[str, Any] = json.loads(stdout.readline())
        self.connections: list[Broker] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.wait()
        for connection in self.connections:
            connection.close()

    def stop(self) -> None:
        self.process.terminate()
        if self.process.wait(TIMEOUT_S) != 0:
            raise RuntimeError("the server did not stop cleanly")

    def connect(self, address: str) -> Broker:
        self.connections.append(Broker(address))
        return self.connections[-1]

    def master(self) -> Broker:
        """Connects to the broker; in a Raft group, to the leader."""
        members = self.endpoints.get("members")
        if not members:
            return self.connect(self.endpoints["broker"])
        leader = json.loads(self.command("raft", "status", "--json"))["leader"]
        return self.connect(members[int(leader.removeprefix("n"))])

    def http(self, path: str, request: object = None) -> bytes:
        """GETs a path, or POSTs the request to it."""
        body = None if request is None else json.dumps(request).encode()
        call = urllib.request.Request(self.endpoints["web"] + path, body, {"Content-Type": "application/json"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(call, timeout=TIMEOUT_S) as response:
            return bytes(response.read())

    def api(self, path: str, request: object = None) -> Any:
        return json.loads(self.http("/api/v1/" + path, request))

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        """Runs a command of the program against this server."""
        env = {**environment(self.home), "RMQ_LITE_DATA_DIR": str(self.data), "NAMESRV_ADDR": self.endpoints["namesrv"]}
        return subprocess.run(
            [self.binary, *words], env=env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=TIMEOUT_S
        )

    def command(self, *words: str) -> str:
        done = self.run(*words)
        if done.returncode != 0:
            raise RuntimeError(f"{' '.join(words)} failed: {done.stdout}{done.stderr}")
        return done.stdout
