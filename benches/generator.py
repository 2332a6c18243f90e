"""Drives the load generators (`rmq-lite bench`, h2load and tools/bench's gRPC client), and measures the server meanwhile."""

import json
import re
import shutil
import statistics
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from . import grpc, remoting
from .results import Figures
from .servers import RmqLite, Server
from .system import LOOPBACK, Failure, Word, anonymous_kib, await_quiet, cpu_us, free_port, run, until

GRPC_QUEUES = 8


def cpu_during(server: Server, work: Callable[[], object], settle: float = 0.2) -> float:
    """Returns the server's CPU µs for the work, including what it does after the last response, such as indexing."""
    before = cpu_us(server.pids)
    work()
    time.sleep(settle)
    await_quiet(server.pids, limit=3)
    return cpu_us(server.pids) - before


def metered(server: Server, load: Callable[[], Figures]) -> Figures:
    """Runs a load that reports `messages`, and adds the server's CPU µs per message."""
    figures: Figures = {}
    total = cpu_during(server, lambda: figures.update(load()))
    return {"cpu_us": total / figures["messages"], **figures}


@dataclass(frozen=True)
class Generator:
    binary: Path
    tools: Path
    # The longest duration of one measured turn.
    seconds: float

    def report(self, server: Server, mode: str, *flags: Word) -> dict[str, Any]:
        command: list[Word] = [self.binary, "bench", mode, "--json", "--broker", server.address, *flags]
        return dict(json.loads(run(command, environment=server.environment)))

    def bench(self, server: Server, mode: str, *flags: Word) -> Figures:
        report = self.report(server, mode, "--quiet", *flags)
        # Apache sheds load when its queues are long. Only acknowledged messages count, and the table lists the rest.
        if report["errors"] and not server.is_jvm:
            raise Failure(f"{report['errors']} requests failed: {report['remarks']}")
        return {key: report[key] for key in ("per_second", "p50_us", "p99_us", "messages", "errors", "seconds")}

    def turn(self, server: Server, mode: str, messages: int, *flags: Word) -> Figures:
        """Measures a load that ends after this many messages or after `seconds`."""
        return metered(server, lambda: self.bench(server, mode, "--messages", messages, "--duration", self.seconds, *flags))

    def fill(self, server: Server, messages: int, *flags: Word) -> None:
        """Sends until this many messages are acknowledged."""
        for _ in range(20):
            messages -= int(self.bench(server, "producer", "--messages", messages, *flags)["messages"])
            if messages <= 0:
                return
        raise Failure(f"{messages} messages were still rejected after 20 attempts")

    def create_topics(self, server: Server, prefix: str, topics: int, queues: int) -> Figures:
        """Creates topics by sending one message to each queue. They are named as in `topic_name`."""
        # Only a single connection reaches every queue exactly once. Apache rejects sends that queue up behind a creation.
        flags: list[Word] = ["--topic", prefix, "--topics", topics, "--queues", queues, "--connections", 1]
        flags += ["--in-flight", 1 if server.is_jvm else 32]
        for _ in range(5):
            figures = self.bench(server, "producer", *flags, "--messages", topics * queues)
            if not figures["errors"]:
                return figures
        raise Failure("the server still rejected sends to new topics after 5 attempts")

    def first_message(self, server: RmqLite) -> Figures:
        """Starts a stopped server, measures the time until it acknowledges a message, and stops it."""
        server.broker = free_port()
        report = self.report(server, "first", "--", *server.command, "--headless", "--broker-port", server.broker)
        return {"ms": report["first_ms"]}

    def idle_connections(self, server: Server, count: int) -> Figures:
        report = self.report(server, "idle", "--connections", count, "--server-pid", ",".join(map(str, server.pids)))
        return {"silent_kb": report["silent_kib_each"] * 1.024, "used_kb": report["used_kib_each"] * 1.024}

    def create_grpc_topics(self, server: Server) -> None:
        """Creates the topics and the group of the gRPC loads. Waits for the routes, which Apache registers asynchronously."""
        if not server.stores_messages:
            return
        remoting.create_group(server.broker, "bench")
        topics = ("grpc-send", "grpc", "latency")
        for topic in topics:
            remoting.create_topic(server.broker, topic, GRPC_QUEUES)
        until("the new routes", lambda: all(remoting.route(server.namesrv, topic) for topic in topics))

    def grpc_calls(self, server: Server, method: str, request: bytes, clients: int, calls: int) -> Figures:
        """Repeats one call with h2load, with one call in flight per client."""
        if not shutil.which("h2load"):
            raise Failure("h2load is missing; install nghttp2-client")
        body, timings = server.home / "request", server.home / "timings"
        body.write_bytes(request)
        timings.unlink(missing_ok=True)
        calls = max(calls, clients)
        headers = [f"--header={name}: {value}" for name, value in grpc.HEADERS.items()]
        url = f"http://{LOOPBACK}:{server.grpc}{method}"
        output = run(["h2load", "-c", clients, "-m", 1, "-n", calls, "-d", body, f"--log-file={timings}", *headers, url])
        rate = re.search(r"finished in .*, ([\d.]+) req/s", output)
        if not rate or f" {calls} succeeded" not in output:
            raise Failure(f"h2load reported failures: {output[-400:]}")
        p50 = statistics.median(int(line.split()[2]) for line in timings.read_text().splitlines())
        return {"per_second": float(rate[1]), "p50_us": p50, "messages": calls}

    def grpc_send(self, server: Server, topic: str, clients: int, calls: int) -> Figures:
        """Sends with h2load. It cannot read a gRPC status, so the queues' offsets confirm that the messages were stored."""

        def stored() -> int:
            return sum(remoting.max_offset(server.broker, topic, queue) for queue in range(GRPC_QUEUES))

        before = stored() if server.stores_messages else 0
        figures = self.grpc_calls(server, grpc.SEND, grpc.send_request(topic), clients, calls)
        if server.stores_messages:
            until("the sent messages to be stored", lambda: stored() - before >= figures["messages"], limit=10)
        return figures

    def grpc_client(self, server: Server, mode: str, count: int) -> Figures:
        return dict(json.loads(run([self.tools / "grpc", mode, f"{LOOPBACK}:{server.grpc}", count])))

    def grpc_streams(self, server: Server, count: int) -> Figures:
        """Connects idle clients with telemetry streams, and returns their cost."""
        pids = server.pids
        memory, cpu = anonymous_kib(pids), cpu_us(pids)
        server.spawn("streams", [self.tools / "grpc", "streams", f"{LOOPBACK}:{server.grpc}", count])
        try:
            until("the gRPC clients", lambda: server.output("streams"))
            await_quiet(pids, limit=3)
            total = anonymous_kib(pids)
            return {"kb": (total - memory) * 1.024 / count, "cpu_us": (cpu_us(pids) - cpu) / count, "total_kib": total}
        finally:
            server.kill("streams")


def topic_name(prefix: str, index: int) -> str:
    return f"{prefix}-{index:05}"
