"""The suite `main`: the loads that have a performance goal. Messages are 1 KiB unless a row says otherwise."""

import contextlib
import functools
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from . import fresh_pages, overview, remoting
from .apache import Setup
from .generator import metered
from .lab import FLOOR_REPEATS, Lab, Load
from .raft_group import DLedgerGroup, Group, RaftGroup
from .results import (
    BASELINE,
    BASELINE_PERSISTENT,
    COPY,
    EPHEMERAL,
    FLOOR,
    FLUSHED_COPY,
    FLUSHES,
    FRESH_COPY,
    GRPC_FLOOR,
    GRPC_STORE_FLOOR,
    LOG_FLOOR,
    PERSISTENT,
    QUEUE_FILES,
    RELAY,
    REPLICATED_FLOOR,
    SAME_LOG_FLOOR,
    SENDS,
    STORE_FLOOR,
    STORE_RELAY,
    Figures,
    apache_name,
)
from .rows import Row
from .servers import Floor, ReplicatedFloor, RmqLite, Server
from .system import ENVIRONMENT, Failure, Word, await_quiet, cpu_us, elapsed_ms, kill, words

BROKER, PROXY = Setup("broker"), Setup("proxy", proxy=True)
FLOORS, PULL_FLOORS = (FLOOR, STORE_FLOOR), (LOG_FLOOR, SAME_LOG_FLOOR, FLOOR)
RELAYS, GRPC_FLOORS = (RELAY, STORE_RELAY), (GRPC_FLOOR, GRPC_STORE_FLOOR)
START = "Start to first acknowledged message, ms"
ONE_AT_A_TIME = ("--connections", 1, "--in-flight", 1)
# The most messages of one pipelined turn. It bounds the disk space, at about 150 MB for each turn.
PIPELINED = 120_000


def compare_sends(lab: Lab, messages: int, *flags: Word, prepare: Callable[[Server], object] = lambda _: None) -> None:
    with fresh_pages.ballast() as occupy:

        def turn(server: Server) -> Figures:
            occupy()
            return lab.profiled(server, lambda: lab.generator.turn(server, "producer", lab.size(messages), *flags))

        lab.compare_with_floors(lab.floors(*FLOORS), turn, prepare)


def sends(messages: int, *flags: Word) -> Callable[[Lab], None]:
    return lambda lab: compare_sends(lab, messages, *flags)


def send_topics(lab: Lab) -> None:
    topics = lab.size(2_000)
    flags = ("--topic", "spread", "--topics", topics, "--queues", 8)
    compare_sends(lab, PIPELINED, *flags, prepare=lambda server: lab.generator.create_topics(server, "spread", topics, 8))


def pull(lab: Lab) -> None:
    flags = ("--topic", "backlog", "--topics", 4, "--queues", 8)

    def prepare(server: Server) -> None:
        if server.stores_messages:
            lab.generator.create_topics(server, "backlog", 4, 8)
            lab.generator.fill(server, lab.size(200_000), *flags)

    @contextlib.contextmanager
    def same_log_floor() -> Iterator[Server]:
        with RmqLite(lab.work, lab.binary, ephemeral=False) as writer:
            prepare(writer)
            writer.stop()
            # The backlog fits into the first file.
            log = min(writer.home.rglob("commitlog/0*"))
            with Floor(lab.work, lab.tools / "floor", "--backlog", log) as floor:
                yield floor

    def turn(server: Server) -> Figures:
        return lab.profiled(server, lambda: lab.generator.turn(server, "consumer", lab.size(2_000_000), *flags, "--rewind"))

    lab.compare_with_floors({**lab.floors(LOG_FLOOR, FLOOR), SAME_LOG_FLOOR: same_log_floor}, turn, prepare)


def latency(lab: Lab) -> None:
    def prepare(server: Server) -> None:
        # At 1,000 messages/s alone, the JIT would take a long time to compile the long-polling path.
        lab.generator.bench(server, "latency", "--topic", "waiting", "--rate", 5_000, "--messages", lab.size(15_000))

    def turn(server: Server) -> Figures:
        flags = ("--topic", "waiting", "--rate", 1_000, "--duration", lab.generator.seconds)
        return lab.profiled(server, lambda: lab.generator.bench(server, "latency", *flags))

    lab.compare_with_floors(lab.floors(*RELAYS), turn, prepare)


def compare_grpc(lab: Lab, turn: Callable[[Server], Figures], jvm_warm_up: Callable[[Server], object] = lambda _: None) -> None:
    def prepare(server: Server) -> None:
        (jvm_warm_up if server.is_jvm else lab.generator.create_grpc_topics)(server)

    lab.compare_with_floors(lab.floors(*GRPC_FLOORS), turn, prepare)


def grpc_send(lab: Lab) -> None:
    def turn(server: Server) -> Figures:
        send = functools.partial(lab.generator.grpc_send, server, "grpc-send", 64, lab.size(20_000))
        return lab.profiled(server, lambda: metered(server, send))

    compare_grpc(lab, turn)


def grpc_receive(lab: Lab) -> None:
    def turn(server: Server, messages: int = 10_000) -> Figures:
        sent = lab.generator.grpc_send(server, "grpc", 64, lab.size(messages))
        await_quiet(server.pids, limit=3)
        consume = functools.partial(lab.generator.grpc_client, server, "consume", int(sent["messages"]))
        return lab.profiled(server, lambda: metered(server, consume))

    compare_grpc(lab, turn, lambda server: turn(server, 30_000))


def grpc_latency(lab: Lab) -> None:
    def turn(server: Server, messages: int = 500) -> Figures:
        return lab.profiled(server, lambda: lab.generator.grpc_client(server, "latency", lab.size(messages)))

    compare_grpc(lab, turn, lambda server: turn(server, 2_000))


def warm_up_group(lab: Lab, group: Server) -> None:
    flags = ("--size", 256, "--messages", lab.size(300_000 if group.is_jvm else 20_000), "--duration", 15)
    lab.generator.bench(group, "producer", *flags)


def compare_groups(
    lab: Lab, turn: Callable[[Group], Figures], warm_up: bool = True, repeats: int = 1, floor: Callable[[], None] | None = None
) -> None:
    """Runs one group at a time, because idle DLedger members poll and would take CPU from the group under test.

    Each DLedger group runs all its rounds in a row, between two of rmq-lite's rounds. rmq-lite repeats each `repeats` times.
    `floor` measures a floor after each of rmq-lite's rounds; those two then run further rounds without Apache.
    """

    def measure(name: str, unstarted: Callable[[], Group], turns: int) -> None:
        with lab.attempt(name), unstarted() as group:
            if warm_up:
                warm_up_group(lab, group)
                for _ in range(1 + group.is_jvm):
                    group.settle()
                    turn(group)
            for _ in range(turns):
                group.settle()
                lab.record(name, turn(group))
            lab.profile_turn(name, lambda: turn(group))

    rounds = lab.rounds * (1 + FLOOR_REPEATS if floor and not lab.quick else 1)
    for index in range(max(rounds, len(lab.versions))):
        if index < rounds:
            measure(PERSISTENT, functools.partial(RaftGroup, lab.work, lab.binary), repeats)
            if floor:
                floor()
        for version in lab.versions[index : index + 1]:
            measure(apache_name(version), functools.partial(DLedgerGroup, lab.work, version), lab.rounds)


def raft(lab: Lab) -> None:
    def turn(group: Server) -> Figures:
        flags = (*ONE_AT_A_TIME, "--duration", lab.generator.seconds)
        return lab.profiled(group, lambda: lab.generator.bench(group, "producer", *flags))

    def floor() -> None:
        with lab.attempt(REPLICATED_FLOOR), ReplicatedFloor(lab.work, lab.tools / "floor") as group:
            warm_up_group(lab, group)
            turn(group)
            lab.record(REPLICATED_FLOOR, turn(group))

    compare_groups(lab, turn, floor=floor)


def many_topics(lab: Lab) -> None:
    topics, messages = lab.size(10_000), lab.size(PIPELINED)

    def turn(many: Server, one: Server) -> Figures:
        flags = ("--topic", "many", "--topics", topics, "--queues", 8)
        spread = lab.profiled(many, lambda: lab.generator.turn(many, "producer", messages, *flags))["cpu_us"]
        single = lab.generator.turn(one, "producer", messages, "--topic", "one", "--queues", 8)["cpu_us"]
        return {"ratio": spread / single, "cpu_us": spread, "one_topic_cpu_us": single}

    with contextlib.ExitStack() as stack:
        turns = {}
        for store, start in lab.stores().items():
            with lab.attempt(store):
                many, one = stack.enter_context(start()), stack.enter_context(start())
                lab.generator.create_topics(many, "many", topics, 8)
                await_quiet(many.pids, limit=30)
                turn(many, one)
                turns[store] = functools.partial(turn, many, one)
        lab.alternate(turns)
    with lab.attempt(QUEUE_FILES):
        # An estimate: a send to one topic, plus one append to one of that many files.
        append_us = lab.queue_files()["append_us"]
        for single in lab.outcome.values(PERSISTENT, "one_topic_cpu_us"):
            lab.record(QUEUE_FILES, {"ratio": 1 + append_us / single})


def create_topics(lab: Lab) -> None:
    def create_and_remove(start: Callable[[], RmqLite], topics: int) -> Figures:
        with start() as server:
            create = functools.partial(elapsed_ms, lambda: lab.generator.create_topics(server, "many", topics, 8))
            created = lab.profiled(server, create) if topics == lab.size(10_000) else create()
            return {"create_ms": created, "remove_ms": elapsed_ms(server.stop) + elapsed_ms(server.close)}

    def turn(start: Callable[[], RmqLite]) -> Figures:
        few, many = (create_and_remove(start, lab.size(topics)) for topics in (1_000, 10_000))
        return many | {key.replace("_ms", "_growth"): many[key] / few[key] / 10 for key in many}

    def sends_turn() -> Figures:
        """Sends as many messages in the same way, but to one topic of the floor with a store."""
        with lab.floors(STORE_FLOOR)[STORE_FLOOR]() as floor:
            flags = ("--queues", 8, "--connections", 1, "--in-flight", 32)
            return {"create_ms": elapsed_ms(lambda: lab.generator.fill(floor, 8 * lab.size(10_000), *flags))}

    turns: dict[str, Callable[[], Figures]] = {store: functools.partial(turn, start) for store, start in lab.stores().items()}
    lab.alternate(turns | {SENDS: sends_turn, QUEUE_FILES: lab.queue_files}, rounds=min(lab.rounds, 3))
    # The baseline has one kind of store, which `--ephemeral` deletes on exit.
    with lab.attempt(BASELINE):
        lab.record(BASELINE, create_and_remove(lambda: RmqLite(lab.work, lab.baseline(), ephemeral=True), lab.size(10_000)))


def restore(lab: Lab) -> None:
    messages = lab.size(100_000)
    flags = ("--topic", "fixture", "--topics", 100, "--size", 1_000)
    copies = lab.work / "copies"
    original, duplicate = copies / "original", copies / "duplicate"

    def restore_turn(server: RmqLite) -> Figures:
        # A test changes the server before the next restore.
        lab.generator.fill(server, 100, *flags)
        await_quiet(server.pids, limit=3)
        with server.api() as api:
            return {"ms": lab.profiled(server, lambda: elapsed_ms(lambda: api.call("POST", "restore", {"name": "fixture"})))}

    def copy_turn() -> Figures:
        duplicate.unlink(missing_ok=True)
        return {"ms": elapsed_ms(lambda: shutil.copyfile(original, duplicate))}

    def kept_copy(is_flushed: bool) -> Figures:
        """Earlier copies stay, as earlier records stay in the log, so the kernel cannot reuse their pages."""

        def copy() -> None:
            with tempfile.NamedTemporaryFile(dir=copies, delete=False) as target:
                shutil.copyfile(original, target.name)
                if is_flushed:
                    os.fsync(target.fileno())

        return {"ms": elapsed_ms(copy)}

    with contextlib.ExitStack() as stack:
        copies.mkdir()
        stack.callback(shutil.rmtree, copies)
        original.write_bytes(os.urandom(1_000) * messages)
        turns: dict[str, Callable[[], Figures]] = {
            COPY: copy_turn,
            FRESH_COPY: lambda: kept_copy(is_flushed=False),
            FLUSHED_COPY: lambda: kept_copy(is_flushed=True),
        }
        for store, start in lab.stores().items():
            with lab.attempt(store):
                server = stack.enter_context(start())
                lab.generator.fill(server, messages, *flags)
                with server.api() as api:
                    api.call("POST", "snapshot", {"name": "fixture"})
                turns[store] = functools.partial(restore_turn, server)
        lab.alternate(turns, rounds=lab.rounds + 2)


def write_durably(path: Path) -> None:
    path.write_bytes(b"x")
    for flushed in path, path.parent:
        descriptor = os.open(flushed, os.O_RDONLY)
        os.fsync(descriptor)
        os.close(descriptor)


def start(lab: Lab) -> None:
    def turn(unstarted: Callable[[], RmqLite]) -> Figures:
        with contextlib.closing(unstarted()) as server:
            return lab.generator.first_message(server)

    def flushes_turn() -> Figures:
        """Writes the files that a persistent store must have on the disk before its first acknowledgement."""
        with tempfile.TemporaryDirectory(dir=lab.work) as directory:
            paths = [Path(directory, name) for name in ("checkpoint", "abort", "topics.json")]
            return {"ms": sum(elapsed_ms(functools.partial(write_durably, path)) for path in paths)}

    servers = lab.stores()
    with lab.attempt(BASELINE):
        servers[BASELINE] = functools.partial(RmqLite, lab.work, lab.baseline(), ephemeral=True)
        servers[BASELINE_PERSISTENT] = functools.partial(RmqLite, lab.work, lab.baseline(), ephemeral=False)
    turns: dict[str, Callable[[], Figures]] = {name: functools.partial(turn, server) for name, server in servers.items()}
    lab.alternate(turns | {FLUSHES: flushes_turn}, rounds=5 * lab.rounds)


def idle_connections(lab: Lab) -> None:
    lab.compare_fresh(lab.stores(), lambda server: lab.generator.idle_connections(server, lab.size(2_000)))


def overview_page(lab: Lab) -> None:
    groups = lab.size(500)
    topics = groups * overview.TOPICS_PER_GROUP
    # Equal spans hold the same number of the server's periodic tasks.
    seconds = 1 if lab.quick else 10

    def percent_of_a_core(server: RmqLite, work: Callable[[], object]) -> float:
        before = cpu_us(server.pids)
        took_ms = elapsed_ms(work)
        return (cpu_us(server.pids) - before) / took_ms / 10

    def turn(server: RmqLite) -> Figures:
        command: list[Word] = [lab.binary, "bench", "producer", "--quiet", "--broker", server.address, "--connections", 1]
        command += [
            "--topic",
            overview.PREFIX,
            "--topics",
            topics,
            "--queues",
            overview.QUEUES,
            "--rate",
            1_000,
            "--duration",
            120,
        ]
        with contextlib.ExitStack() as stack:
            overview.join_groups(stack.enter_context(remoting.Connection(server.broker)), groups)
            producer = subprocess.Popen(words(command), env=ENVIRONMENT, stdout=subprocess.DEVNULL)
            stack.callback(kill, producer)
            time.sleep(0.5)
            closed = percent_of_a_core(server, lambda: time.sleep(seconds))
            interval = overview.announced_interval_ms(stack.enter_context(server.api()))
            refreshes_us: list[float] = []
            opened = percent_of_a_core(server, lambda: refreshes_us.append(overview.replay(server, seconds)))
            if producer.poll() is not None:
                raise Failure("the producer ended before the measurement")
        in_refreshes = refreshes_us[0] / seconds / 10_000
        return {"percent": opened - closed, "refreshes_percent": in_refreshes, "closed_percent": closed, "interval_ms": interval}

    lab.compare(
        lab.stores(),
        turn,
        lambda server: lab.generator.create_topics(server, overview.PREFIX, topics, overview.QUEUES),
        warm_up=False,
    )


def cpu_row(label: str, advantage: float, ephemeral: float | None = None, within: float | None = None) -> Row:
    return Row(f"{label}, CPU µs/message", "cpu_us", advantage, ephemeral, FLOORS, within)


def baseline_rows(label: str, figure: str) -> list[Row]:
    return [
        Row(label, figure, references=(BASELINE, QUEUE_FILES), within=0.1, only=PERSISTENT),
        Row(label, figure, references=(BASELINE, SENDS), within=0.1, only=EPHEMERAL),
    ]


def rate_row(label: str, references: tuple[str, ...] = FLOORS) -> Row:
    return Row(f"{label}, messages/s", "per_second", references=references, higher_is_better=True)


# `send-topics` is the last load on its Apache servers, so that their 16,000 queues do not burden the other loads.
LOADS = [
    Load("send", sends(PIPELINED, "--topic", "plain"), [cpu_row("Pipelined send", 12, 20), rate_row("Pipelined send")], BROKER),
    Load(
        "send-64",
        sends(50_000, "--topic", "plain", "--connections", 64, "--in-flight", 1),
        [cpu_row("Send on 64 connections", 6, within=1.1)],
        BROKER,
    ),
    Load("send-16k", sends(8_000, "--topic", "large", "--size", 16_384), [cpu_row("Send of 16 KiB", 3, 8)], BROKER),
    Load(
        "pull",
        pull,
        [
            Row("Pull of a backlog, CPU µs/message", "cpu_us", 10, references=PULL_FLOORS, within=1.2),
            rate_row("Pull of a backlog", PULL_FLOORS),
        ],
        BROKER,
    ),
    Load(
        "latency",
        latency,
        [
            Row("Send to waiting pull, p50 µs", "p50_us", 10, references=RELAYS),
            Row("Send to waiting pull, p99 µs", "p99_us", references=RELAYS),
        ],
        BROKER,
    ),
    Load("send-topics", send_topics, [cpu_row("Send to 2,000 topics × 8 queues", 10)], BROKER),
    Load(
        "grpc-send",
        grpc_send,
        [Row("gRPC send, CPU µs/message", "cpu_us", 8, references=GRPC_FLOORS), rate_row("gRPC send", GRPC_FLOORS)],
        PROXY,
    ),
    Load(
        "grpc-receive",
        grpc_receive,
        [Row("gRPC receive and acknowledge, CPU µs/message", "cpu_us", 8, references=GRPC_FLOORS)],
        PROXY,
    ),
    Load(
        "grpc-latency", grpc_latency, [Row("gRPC send to waiting receive, p50 µs", "p50_us", 5, references=GRPC_FLOORS)], PROXY
    ),
    Load("raft", raft, [Row("Raft, one send at a time, p50 µs", "p50_us", 15, references=(REPLICATED_FLOOR,))]),
    Load(
        "many-topics",
        many_topics,
        [
            Row("Send to 10,000 topics × 8 queues, CPU µs/message", "cpu_us"),
            Row("Send to 10,000 topics ÷ send to one topic", "ratio", references=(QUEUE_FILES,), at_most=1.3, only=PERSISTENT),
            Row("Send to 10,000 topics ÷ send to one topic", "ratio", at_most=1.3, only=EPHEMERAL),
        ],
    ),
    Load(
        "create-topics",
        create_topics,
        [
            *baseline_rows("Create 10,000 topics × 8 queues by sending, ms", "create_ms"),
            Row("Creation per topic, 10,000 topics ÷ 1,000", "create_growth", at_most=1.5),
            *baseline_rows("Stop and remove that server, ms", "remove_ms"),
            Row("Removal per topic, 10,000 topics ÷ 1,000", "remove_growth", at_most=1.5),
        ],
    ),
    Load(
        "restore",
        restore,
        [
            Row("Restore a snapshot of 100 MB, ms", "ms", references=(COPY, FLUSHED_COPY), within=2, only=PERSISTENT),
            Row("Restore a snapshot of 100 MB, ms", "ms", references=(COPY, FRESH_COPY), within=2, only=EPHEMERAL),
        ],
    ),
    Load(
        "start",
        start,
        [
            Row(START, "ms", references=(BASELINE_PERSISTENT, FLUSHES), within=0.5, only=PERSISTENT),
            Row(START, "ms", references=(BASELINE,), within=0.5, only=EPHEMERAL),
        ],
    ),
    Load("idle-connections", idle_connections, [Row("Memory per idle connection after one send, KB", "used_kb", at_most=3)]),
    Load(
        "overview",
        overview_page,
        [
            Row("Overview each second at 2,000 topics × 500 groups, % of a core", "percent", at_most=2),
            Row("CPU during those refreshes alone, % of a core", "refreshes_percent", at_most=2),
            Row("Refresh interval of that page, ms", "interval_ms", at_most=1_000),
        ],
    ),
]
