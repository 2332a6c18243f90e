"""Starts and stops rmq-lite and the floor servers. Each has its own directory, which is deleted when it stops."""

import contextlib
import http.client
import json
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, Self

from .system import ENVIRONMENT, LOOPBACK, Failure, Word, free_port, kill, remove_tree, until, words

Keys = Mapping[str, object]


def port_of(address: str) -> int:
    return int(address.rsplit(":", 1)[1])


class Server:
    """The processes of one server. Entering starts them; leaving kills them and deletes the directory."""

    broker = namesrv = grpc = 0
    stores_messages = True
    is_jvm = False

    def __init__(self, work: Path) -> None:
        self.home = Path(tempfile.mkdtemp(dir=work))
        self.environment = ENVIRONMENT | {name: str(self.home) for name in ("TMPDIR", "XDG_DATA_HOME", "ROCKETMQ_HOME")}
        self.processes: dict[str, subprocess.Popen[bytes]] = {}

    def __enter__(self) -> Self:
        try:
            self.start()
        except BaseException:
            self.close()
            raise
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def start(self) -> None:
        pass

    def close(self) -> None:
        for name in list(self.processes):
            self.kill(name)
        remove_tree(self.home)

    @property
    def address(self) -> str:
        return f"{LOOPBACK}:{self.broker}"

    @property
    def pids(self) -> list[int]:
        """The processes whose cost is measured: all but a slave."""
        return [process.pid for name, process in self.processes.items() if name != "slave"]

    def spawn(self, name: str, command: Sequence[Word]) -> None:
        with open(self.home / f"{name}.log", "wb") as output:
            self.processes[name] = subprocess.Popen(
                words(command), cwd=self.home, env=self.environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output
            )

    def kill(self, name: str) -> None:
        kill(self.processes.pop(name))

    def output(self, name: str) -> str:
        """Returns what a process has printed. Fails if it has exited."""
        text = (self.home / f"{name}.log").read_text(errors="replace")
        if (code := self.processes[name].poll()) is not None:
            raise Failure(f"{name} exited with {code}: {text[-400:]}")
        return text

    def configure(self, name: str, keys: Keys) -> Path:
        path = self.home / f"{name}.conf"
        path.write_text("".join(f"{key}={value}\n" for key, value in {"bindAddress": LOOPBACK, **keys}.items()))
        return path

    def broker_keys(self, name: str, port: int) -> dict[str, object]:
        return {
            "brokerName": "broker-a",
            "brokerIP1": LOOPBACK,
            "brokerIP2": LOOPBACK,
            "listenPort": port,
            "haListenPort": port + 1,
            "namesrvAddr": f"{LOOPBACK}:{self.namesrv}",
            "storePathRootDir": self.home / name,
        }

    def slave_command(self) -> list[Word]:
        """Returns the command that starts an empty slave of this server."""
        raise NotImplementedError

    def remove_slave(self) -> None:
        if "slave" in self.processes:
            self.kill("slave")
        remove_tree(self.home / "slave")


class Floor(Server):
    """One of the reference servers in tools/bench, which do only the unavoidable part of the work."""

    stores_messages = False

    def __init__(self, work: Path, program: Path, *arguments: Word) -> None:
        """Paths among the arguments are relative to the server's directory."""
        super().__init__(work)
        self.command: list[Word] = [program, *arguments]

    def start(self) -> None:
        self.broker = self.grpc = self.start_process("floor")

    def start_process(self, name: str, *arguments: Word) -> int:
        """Returns the port of the new process."""
        self.spawn(name, [*self.command, *arguments])
        until(f"the {name}", lambda: self.output(name).endswith("\n"))
        return port_of(self.output(name))


class ReplicatedFloor(Floor):
    """Three floors with a store each. The leader acknowledges a send when one follower has stored it too."""

    def start(self) -> None:
        followers = [f"{LOOPBACK}:{self.start_process(name, '--store', name)}" for name in ("first follower", "second follower")]
        self.broker = self.start_process("leader", "--store", "leader", "--followers", *followers)


class RmqLite(Server):
    web = 0

    def __init__(self, work: Path, binary: Path, ephemeral: bool, flags: Sequence[Word] = ()) -> None:
        super().__init__(work)
        self.binary, self.ephemeral = binary, ephemeral
        store: list[Word] = ["--ephemeral"] if ephemeral else ["--data-dir", self.home / "data"]
        self.command: list[Word] = [binary, "start", *store, "--free-ports", "--name", f"bench-{self.home.name}", *flags]

    def start(self) -> None:
        ports_file = self.home / "ports.json"
        ports_file.unlink(missing_ok=True)
        self.spawn("rmq-lite", [*self.command, "--ports-file", ports_file])

        def read_ports() -> dict[str, str]:
            self.output("rmq-lite")
            return dict(json.loads(ports_file.read_text() or "{}"))

        ports = until("rmq-lite", read_ports)
        self.broker, self.namesrv, self.grpc, self.web = (port_of(ports[key]) for key in ("broker", "namesrv", "grpc", "web"))

    def stop(self) -> None:
        """Stops the server with SIGTERM, and keeps its data directory."""
        self.processes["rmq-lite"].terminate()
        until("rmq-lite to exit", lambda: self.processes["rmq-lite"].poll() is not None, limit=180)
        del self.processes["rmq-lite"]

    def slave_command(self) -> list[Word]:
        keys = {"brokerId": 1, "brokerRole": "SLAVE", "haMasterAddress": f"{LOOPBACK}:{self.broker + 1}"}
        configuration = self.configure("slave", {**self.broker_keys("slave", free_port()), **keys})
        return [self.binary, "broker", "--name", f"bench-slave-{self.home.name}", "-c", configuration]

    def api(self) -> contextlib.closing[Api]:
        return contextlib.closing(Api(self.web))


class Api:
    """One keep-alive connection to rmq-lite's HTTP API."""

    def __init__(self, port: int) -> None:
        self.connection = http.client.HTTPConnection(LOOPBACK, port, timeout=120)
        self.headers = {"Content-Type": "application/json"}

    def close(self) -> None:
        self.connection.close()

    def open(self, method: str, path: str, body: object = None, *, fails_with: int | None = None) -> http.client.HTTPResponse:
        encoded = None if body is None else json.dumps(body)
        self.connection.request(method, f"/api/v1/{path}", encoded, self.headers)
        response = self.connection.getresponse()
        if response.status != fails_with and (response.status >= 300 or fails_with is not None):
            raise Failure(f"{method} {path} returned {response.status}: {response.read()[:300]!r}")
        return response

    def call(self, method: str, path: str, body: object = None) -> Any:
        return json.loads(self.open(method, path, body).read() or "null")
