"""A NameServer and three replicating brokers, each in its own process: rmq-lite's Raft or Apache's DLedger.

Both flush asynchronously and use their default timings.
"""

import json
import socket
from pathlib import Path

from . import apache, remoting
from .servers import Keys, Server
from .system import LOOPBACK, Word, free_port, until

RAFT_STATUS = 51_900


class Group(Server):
    """`broker` is the port of the leader that `settle` saw last. A member's process and store are named after its port."""

    keys: Keys = {}
    heartbeat_seconds = 0.0

    def command(self, role: str, name: str) -> list[Word]:
        raise NotImplementedError

    def start(self) -> None:
        self.namesrv, self.members = free_port(), [free_port() for _ in range(3)]
        self.spawn(
            "namesrv", [*self.command("namesrv", "namesrv"), "-c", self.configure("namesrv", {"listenPort": self.namesrv})]
        )
        until("the NameServer", lambda: socket.create_connection((LOOPBACK, self.namesrv))).close()
        self.settle()

    def start_member(self, port: int) -> None:
        peers = ";".join(f"n{number}-{LOOPBACK}:{member - 1}" for number, member in enumerate(self.members))
        keys = {"enableDLegerCommitLog": "true", "dLegerGroup": "broker-a", "dLegerPeers": peers}
        keys["dLegerSelfId"] = f"n{self.members.index(port)}"
        configuration = self.configure(str(port), {**self.broker_keys(str(port), port), **keys, **self.keys})
        self.spawn(str(port), [*self.command("broker", str(port)), "-c", configuration])

    def route(self) -> dict[int, int]:
        return remoting.route(self.namesrv, "TBW102")

    def probe(self, other_than: int = 0) -> int:
        """Sends a message to the leader in the route, and returns the queue's length. Returns 0 if there is no such leader."""
        leader = self.route().get(0, other_than)
        if leader == other_than:
            return 0
        self.broker = leader
        return int(remoting.call(leader, remoting.send_frame("probe")).fields["queueOffset"]) + 1

    def settle(self) -> None:
        """Starts the members that are down, and waits until all three have every acknowledged message."""
        for port in self.members:
            if str(port) not in self.processes or self.processes[str(port)].poll() is not None:
                self.start_member(port)
        until("three members in the route", lambda: len(self.route()) == 3)
        end = until("a leader", self.probe)
        # Followers learn the commit index with the next message.
        until("the followers", lambda: self.probe() and all(remoting.max_offset(port, "probe") >= end for port in self.members))


class RaftGroup(Group):
    heartbeat_seconds = 0.05

    def __init__(self, work: Path, binary: Path) -> None:
        super().__init__(work)
        self.binary = binary

    def command(self, role: str, name: str) -> list[Word]:
        return [self.binary, role, "--name", f"bench-{self.home.name}-{name}"]

    def log_end(self, port: int) -> int:
        status = json.loads(remoting.call(port, remoting.frame(RAFT_STATUS, {})).body)
        return int(status["log_ends"]) if status["role"] in ("leader", "follower") else 0


class DLedgerGroup(Group):
    is_jvm = True
    heartbeat_seconds = 2
    # The thread count is that of Apache's DLedger examples.
    keys = {**apache.BROKER_KEYS, "sendMessageThreadPoolNums": 16}

    def __init__(self, work: Path, version: str) -> None:
        super().__init__(work)
        self.version = version

    def command(self, role: str, name: str) -> list[Word]:
        return apache.java(self.home, self.version, role)
