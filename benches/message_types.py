#!/usr/bin/env python3
"""Measures the server's CPU time for plain, priority and lite messages of 1 KiB, and prints a Markdown table.

    benches/message_types.py target/dist/rmq-lite

Sends are pipelined. A receive takes up to 32 messages and acknowledges each. Both servers get the same remoting requests, those
that Apache's proxy sends to its broker, so Apache's figures leave out its proxy. APACHE_KIT is as for compare.sh; without it
the Apache rows are left out. Takes about five minutes. Data stays below target/bench and is deleted.
"""

import argparse
import contextlib
import functools
import json
import os
import re
import shutil
import socket
import statistics
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

from acl import ENVIRONMENT, KIT, ROOT, Broker, free_port, rmq_lite

SEND, POP, ACK, POP_LITE, SUBSCRIBE_LITE = 310, 200050, 200051, 200070, 200071
ATTRIBUTES = {"plain": "NORMAL", "priority": "PRIORITY", "lite": "LITE"}
QUEUES, LITE_TOPICS, PIPELINE, BATCH = 8, 1_000, 100, 32
OURS, APACHE = "rmq-lite", "Apache 5.5.0"
LITE_FIELDS = re.compile(rb"(__LITE_TOPIC|INNER_MULTI_QUEUE_OFFSET)\x01([^\x02]*)")

Fields = dict[str, object]
# Microseconds per message in each round, by server, operation and kind of message.
Results = dict[tuple[str, str, str], list[float]]


def frame(code: int, fields: Fields, body: bytes = b"") -> bytes:
    texts = {name: str(value) for name, value in fields.items()}
    header = json.dumps({"code": code, "language": "JAVA", "version": 513, "opaque": 1, "flag": 0, "extFields": texts}).encode()
    return struct.pack(">II", 4 + len(header) + len(body), len(header)) + header + body


class Connection:
    def __init__(self, address: str) -> None:
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")

    def call(self, frames: list[bytes]) -> list[tuple[dict[str, str], bytes]]:
        """Sends the requests at once, and returns the fields and the body of each response. Exits if one has failed."""
        self.socket.sendall(b"".join(frames))
        responses = []
        for _ in frames:
            length, header_length = struct.unpack(">II", self.input.read(8))
            rest = self.input.read(length - 4)
            header = json.loads(rest[:header_length])
            if header["code"] != 0:
                sys.exit(f"the server responded {header['code']}: {header.get('remark')}")
            responses.append((header.get("extFields", {}), rest[header_length:]))
        return responses


def send(connection: Connection, kind: str, topic: str, messages: int) -> None:
    def request(number: int) -> bytes:
        extra = {"priority": f"_SYS_MSG_PRIORITY_\1{number % QUEUES}\2", "lite": f"__LITE_TOPIC\1session-{number}\2"}
        properties = f"UNIQ_KEY\1{number:032X}\2WAIT\1true\2{extra.get(kind, '')}"
        fields: Fields = {
            "a": "bench",
            "b": topic,
            "c": "TBW102",
            "d": QUEUES,
            "e": number % QUEUES,
            "f": 0,
            "g": now_ms(),
            "h": 0,
        }
        return frame(SEND, fields | {"i": properties}, b"x" * 1024)

    requests = [request(number) for number in range(LITE_TOPICS)]
    for first in range(0, messages, PIPELINE):
        connection.call(requests[first % LITE_TOPICS :][:PIPELINE])


def records(body: bytes) -> Iterator[bytes]:
    while body:
        length = int.from_bytes(body[:4], "big")
        yield body[:length]
        body = body[length:]


def receive(connection: Connection, kind: str, topic: str, messages: int) -> None:
    """Receives and acknowledges the topic's messages, as the group of the same name."""
    names: Fields = {"consumerGroup": topic, "topic": topic}
    if kind == "lite":
        lite_topics = [f"session-{number}" for number in range(LITE_TOPICS)]
        entry = {"action": "COMPLETE_ADD", "clientId": topic, "group": topic, "topic": topic, "liteTopicSet": lite_topics}
        connection.call([frame(SUBSCRIBE_LITE, {}, json.dumps({"subscriptionSet": [entry]}).encode())])
    while messages > 0:
        wanted = names | {
            "maxMsgNums": BATCH,
            "maxMsgNum": BATCH,
            "invisibleTime": 60_000,
            "pollTime": 20_000,
            "bornTime": now_ms(),
        }
        wanted |= {"clientId": topic, "attemptId": messages} if kind == "lite" else {"queueId": -1, "initMode": 0}
        ((fields, body),) = connection.call([frame(POP_LITE if kind == "lite" else POP, wanted)])
        receipt = f"{fields['popTime']} {fields['invisibleTime']} {fields['reviveQid']} 0 broker-a"
        starts = dict(entry.split()[1:] for entry in fields.get("startOffsetInfo", "").split(";") if entry)
        acks = []
        for record in records(body):
            if kind == "lite":
                lite = dict(LITE_FIELDS.findall(record))
                queue, offset, start = 0, int(lite[b"INNER_MULTI_QUEUE_OFFSET"]), "0"
                ack = names | {"liteTopic": lite[b"__LITE_TOPIC"].decode()}
            else:
                queue, _, offset = struct.unpack_from(">iiq", record, 12)
                start, ack = starts[str(queue)], names
            acks.append(
                frame(ACK, ack | {"queueId": queue, "offset": offset, "extraInfo": f"{start} {receipt} {queue} {offset}"})
            )
        connection.call(acks)
        messages -= len(acks)


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def cpu_us(broker: Broker) -> float:
    ticks = sum(
        int(field) for pid in broker.pids for field in Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()[11:13]
    )
    return ticks * 1e6 / os.sysconf("SC_CLK_TCK")


@contextlib.contextmanager
def apache(work: Path) -> Iterator[Broker]:
    state, port = work / "apache", free_port()
    settings = {"APACHE_STATE": str(state), "BROKER_PORT": str(port), "NAMESRV_PORT": str(free_port()), "APACHE_VERSION": "5.5.0"}
    keys = "enableLmq=true\nenableMultiDispatch=true\nbrokerFastFailureEnable=false\nmaxClientEventCount=2000"
    environment = ENVIRONMENT | settings | {"PROXY_MODE": "none", "EXTRA_BROKER_CONF": keys}
    run = functools.partial(subprocess.run, env=environment, stdout=sys.stderr, check=True, timeout=300)
    try:
        run([KIT / "start.sh"])
        yield Broker(f"127.0.0.1:{port}", [int(line.split()[0]) for line in (state / "pids").read_text().splitlines()], False)
    finally:
        run([KIT / "stop.sh"], check=False)


def one_round(binary: Path, broker: Broker, kind: str, topic: str, messages: int) -> dict[str, float]:
    binding = ["-o", "true", "--attributes", f"+lite.bind.topic={topic}"] if kind == "lite" else []
    for words in (
        ["updateTopic", "-t", topic, "-r", str(QUEUES), "-w", str(QUEUES), "-a", f"+message.type={ATTRIBUTES[kind]}"],
        ["updateSubGroup", "-g", topic, *binding],
    ):
        subprocess.run([binary, "mqadmin", *words, "-b", broker.address], env=ENVIRONMENT, check=True, stdout=subprocess.DEVNULL)
    connection, costs = Connection(broker.address), {}
    with connection.socket, connection.input:
        for operation in (send, receive):
            before = cpu_us(broker)
            operation(connection, kind, topic, messages)
            costs[operation.__name__] = (cpu_us(broker) - before) / messages
    return costs


def measure(args: argparse.Namespace, work: Path) -> Results:
    results: Results = {}
    with contextlib.ExitStack() as stack:
        servers = {OURS: stack.enter_context(rmq_lite(args.binary, 0, work))}
        if not args.no_apache and (KIT / "start.sh").exists():
            servers[APACHE] = stack.enter_context(apache(work))
        turns = [(server, kind) for server in servers for kind in ATTRIBUTES]
        # Round 0 warms the servers up. Every other round runs backwards, so that no load always follows the same one.
        for number in range(args.rounds + 1):
            for server, kind in turns[:: -1 if number % 2 else 1]:
                costs = one_round(args.binary, servers[server], kind, f"{kind}-{number}", args.thousands * 1_000)
                print(f"round {number}: {server}, {kind}: {costs}", file=sys.stderr)
                for operation, cost in costs.items() if number else ():
                    results.setdefault((server, operation, kind), []).append(cost)
    return results


def print_table(results: Results) -> None:
    def cell(values: list[float]) -> str:
        return f"{statistics.median(values):.3g} ({min(values):.3g}–{max(values):.3g})" if values else "not measured"

    def ratio(one: tuple[str, str, str], other: tuple[str, str, str]) -> str:
        return cell([a / b for a, b in zip(results.get(one, []), results.get(other, []), strict=False) if b > 0])

    print("\n| 1 KiB messages | median (range) | goal |\n|---|---|---|")
    for (server, operation, kind), costs in sorted(results.items()):
        print(f"| {server}, {kind} {operation}: server CPU µs/message | {cell(costs)} | |")
    for kind in ("priority", "lite"):
        print(f"| {kind} send ÷ plain send | {ratio((OURS, 'send', kind), (OURS, 'send', 'plain'))} | ≤ 1.3 |")
        print(f"| {kind} receive ÷ Apache's | {ratio((OURS, 'receive', kind), (APACHE, 'receive', kind))} | ≤ 0.167 (1/6) |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path)
    parser.add_argument("--no-apache", action="store_true")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--thousands", type=int, default=50, help="thousands of messages in one load")
    args = parser.parse_args()
    parent = ROOT / "target/bench"
    parent.mkdir(parents=True, exist_ok=True)
    work = Path(tempfile.mkdtemp(dir=parent))
    try:
        print_table(measure(args, work))
    finally:
        shutil.rmtree(work, ignore_errors=True)


if __name__ == "__main__":
    main()
