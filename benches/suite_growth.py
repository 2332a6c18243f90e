"""The suite `growth`: rmq-lite's CPU time and memory for each operation, at a usual size and at ten times that size.

A scenario runs several operations in order on one new server, so the memory after an operation includes the earlier ones.
"""

import contextlib
import functools
import statistics
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field

from . import overview, remoting, shared_server
from .generator import cpu_during, topic_name
from .lab import Lab, Load
from .results import Figures
from .rows import GrowthRow
from .servers import Api, RmqLite
from .system import Failure, Word, anonymous_kib, cpu_us, until

FACTORS = (1, 10)

type AllSizes = Callable[[Sequence[Scenario]], None]


def figure(operation: str, factor: int, name: str) -> str:
    """Returns the key of `cpu_us`, `kib` or `size` in a sample."""
    return f"{operation} ×{factor} {name}"


@dataclass
class Scenario:
    lab: Lab
    server: RmqLite
    factor: int
    size: int
    figures: Figures = field(default_factory=dict)

    def record(self, operation: str, cpu_us_per_unit: float, kib: float) -> None:
        for name, value in ("cpu_us", cpu_us_per_unit), ("kib", kib), ("size", self.size):
            self.figures[figure(operation, self.factor, name)] = value

    def step(self, operation: str, work: Callable[[], object], units: int | None = None) -> None:
        cpu = cpu_during(self.server, work, settle=0)
        self.record(operation, cpu / (units or self.size), anonymous_kib(self.server.pids))

    def requests(self, method: str, *paths: str, body: object = None) -> Callable[[], object]:
        def work() -> None:
            with self.server.api() as api:
                for path in paths:
                    api.call(method, path, body)

        return work

    def snapshot_restore_restart(self) -> None:
        self.step("Snapshot", self.requests("POST", "snapshot", body={"name": "growth"}))
        self.step("Restore", self.requests("POST", "restore", body={"name": "growth"}))
        if not self.server.ephemeral:
            self.server.stop()
            self.server.start()
            self.record("Restart", cpu_us(self.server.pids) / self.size, anonymous_kib(self.server.pids))


def messages(run: Scenario) -> None:
    server, generator, queries = run.server, run.lab.generator, run.lab.size(200)
    run.step("Send", lambda: generator.fill(server, run.size, "--topic", "growth"))
    run.step("Pull", lambda: generator.bench(server, "consumer", "--topic", "growth", "--messages", run.size))
    with remoting.Connection(server.broker) as connection:
        run.step("POP and acknowledge", lambda: remoting.pop_and_acknowledge(connection, "growth", "pop", run.size))
        connection.call(remoting.send_frame("growth", properties="KEYS\1needle\2"))
        fields = {"topic": "growth", "key": "needle", "maxNum": 32, "beginTimestamp": 0, "endTimestamp": 1 << 62}
        query = remoting.frame(remoting.QUERY_MESSAGE, fields)
        until("the key to be indexed", lambda: connection.call(query))
        run.step("Query by key", lambda: [connection.call(query) for _ in range(queries)], queries)
    run.step("Newest 50 messages", run.requests("GET", *["messages?topic=growth&max=50&newest=true"] * 20), 20)
    run.snapshot_restore_restart()
    run.step("Delete the topic", run.requests("DELETE", "topics/growth"))
    run.step("Send with one shared key", lambda: generator.fill(server, run.size, "--topic", "growth", "--property", "KEYS=k"))
    run.step("Reset", run.requests("POST", "reset", body={}))


def topics(run: Scenario) -> None:
    server, groups = run.server, max(1, run.size // overview.TOPICS_PER_GROUP)
    names = [topic_name(overview.PREFIX, index) for index in range(run.size)]
    run.step(
        "Create topics by sending", lambda: run.lab.generator.create_topics(server, overview.PREFIX, run.size, overview.QUEUES)
    )
    with remoting.Connection(server.namesrv) as connection:
        lookups = [remoting.frame(remoting.ROUTE, {"topic": name}) for name in names]
        until("the last route", lambda: connection.call(lookups[-1]))
        run.step("Look up each route", lambda: connection.pipeline(lookups))
    with remoting.Connection(server.broker) as connection:
        run.step("Create groups and commit offsets", lambda: overview.join_groups(connection, groups), groups)
        for operation, paths in (
            ("List topics", [overview.TOPIC_LIST]),
            ("List groups", [overview.GROUP_LIST]),
            ("Overview", overview.REFRESH),
            ("Doctor", ["doctor"]),
        ):
            # A new message first, so that the server cannot return a cached result of the previous operation.
            connection.call(remoting.send_frame(names[0]))
            run.step(operation, run.requests("GET", *paths))
    run.snapshot_restore_restart()
    deleted = names[: run.lab.size(20)]
    run.step("Delete 20 topics", run.requests("DELETE", *(f"topics/{name}" for name in deleted)), len(deleted))
    run.step("Reset", run.requests("POST", "reset", body={}))


def grpc_messages(run: Scenario) -> None:
    server, generator = run.server, run.lab.generator
    generator.create_grpc_topics(server)
    run.step("gRPC send", lambda: generator.grpc_send(server, "grpc", 8, run.size))
    run.step("gRPC receive and acknowledge", lambda: generator.grpc_client(server, "consume", run.size))


def grpc_clients(run: Scenario) -> None:
    run.lab.generator.create_grpc_topics(run.server)
    figures = run.lab.generator.grpc_streams(run.server, run.size)
    run.record("Connect over gRPC", figures["cpu_us"], figures["total_kib"])


def connections(run: Scenario) -> None:
    request = remoting.send_frame("growth")
    remoting.call(run.server.broker, request)
    with contextlib.ExitStack() as stack:

        def connect() -> None:
            for _ in range(run.size):
                stack.enter_context(remoting.Connection(run.server.broker)).call(request)

        run.step("Connect and send", connect)
        run.step("Disconnect", stack.close)


def timers(run: Scenario) -> None:
    server, flags = run.server, ("--topic", "timers", "--queues", 1)

    def deliver() -> None:
        run.requests("POST", "clock", body={"advance": "2h"})()
        until("the timers", lambda: remoting.max_offset(server.broker, "timers") >= run.size)

    run.step("Schedule timers", lambda: run.lab.generator.fill(server, run.size, *flags, "--property", "TIMER_DELAY_SEC=3600"))
    if remoting.max_offset(server.broker, "timers"):
        raise Failure("a timer was delivered before it was due")
    run.step("Advance the clock and deliver", deliver)


def measure_test(server: RmqLite, api: Api, number: int) -> Figures:
    """Returns the CPU time of each operation in one whole test, whose new topic and group invalidate the server's caches."""
    with remoting.Connection(server.broker) as connection:
        before = cpu_us(server.pids)
        dead = shared_server.send_and_consume(connection, number)
        costs: Figures = {shared_server.CONSUME: cpu_us(server.pids) - before}
        for operation, work in (shared_server.assertions(api, number, dead) | shared_server.commands(server, number)).items():
            before = cpu_us(server.pids)
            work()
            costs[operation] = cpu_us(server.pids) - before
    return costs


def tests(runs: Sequence[Scenario]) -> None:
    """Alternates between the servers after each test, because the machine's speed varies more than most of these costs grow."""
    for run in runs:
        for number in range(run.size):
            with remoting.Connection(run.server.broker) as connection:
                shared_server.send_and_consume(connection, number)
    with contextlib.ExitStack() as stack:
        apis = [stack.enter_context(run.server.api()) for run in runs]
        rounds = [
            [measure_test(run.server, api, run.size + number) for run, api in zip(runs, apis, strict=True)]
            for number in range(runs[0].lab.size(20))
        ]
    for run, samples in zip(runs, zip(*rounds, strict=True), strict=True):
        for operation in shared_server.OPERATIONS:
            run.record(operation, statistics.median(costs[operation] for costs in samples), anonymous_kib(run.server.pids))


def each(scenario: Callable[[Scenario], None]) -> AllSizes:
    def one_after_another(runs: Sequence[Scenario]) -> None:
        for run in runs:
            scenario(run)

    return one_after_another


def load(name: str, scenario: AllSizes, usual: int, scaled: str, units: dict[str, str], flags: Sequence[Word] = ()) -> Load:
    def turn(lab: Lab, start: Callable[[], RmqLite]) -> Figures:
        figures: Figures = {}
        with contextlib.ExitStack() as stack:
            servers = {factor: stack.enter_context(start()) for factor in FACTORS}
            scenario([Scenario(lab, server, factor, lab.size(usual) * factor, figures) for factor, server in servers.items()])
        return figures

    def measure(lab: Lab) -> None:
        lab.alternate({store: functools.partial(turn, lab, start) for store, start in lab.stores(*flags).items()}, limit=60)

    return Load(f"growth-{name}", measure, [GrowthRow(operation, unit, scaled) for operation, unit in units.items()])


LOADS = [
    load(
        "messages",
        each(messages),
        10_000,
        "messages",
        dict.fromkeys(["Send", "Pull", "POP and acknowledge"], "message")
        | dict.fromkeys(["Query by key", "Newest 50 messages"], "request")
        | dict.fromkeys(["Snapshot", "Restore", "Restart", "Delete the topic", "Send with one shared key", "Reset"], "message"),
    ),
    load(
        "topics",
        each(topics),
        200,
        "topics",
        dict.fromkeys(["Create topics by sending", "Look up each route"], "topic")
        | {"Create groups and commit offsets": "group"}
        | dict.fromkeys(["List topics", "List groups", "Overview", "Doctor", "Snapshot", "Restore", "Restart"], "topic")
        | {"Delete 20 topics": "request", "Reset": "topic"},
    ),
    load("grpc", each(grpc_messages), 4_000, "messages", dict.fromkeys(["gRPC send", "gRPC receive and acknowledge"], "message")),
    load("grpc-clients", each(grpc_clients), 200, "clients", {"Connect over gRPC": "client"}),
    load("connections", each(connections), 500, "connections", dict.fromkeys(["Connect and send", "Disconnect"], "connection")),
    load("timers", each(timers), 5_000, "timers", dict.fromkeys(["Schedule timers", "Advance the clock and deliver"], "timer")),
    load("tests", tests, 100, "earlier tests", dict.fromkeys(shared_server.OPERATIONS, "test")),
]
