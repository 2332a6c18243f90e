"""The suite `more`: other message types, flushing, replication, failover, memory, and what a test pays."""

import contextlib
import functools
import random
import shutil
import signal
import subprocess
import time
from collections.abc import Callable

from . import grpc, remoting, seeded_run
from .apache import Apache, Setup
from .generator import metered
from .lab import Lab, Load
from .raft_group import Group, RaftGroup
from .results import EPHEMERAL, GRPC_FLOOR, PERSISTENT, Figures
from .rows import Row
from .servers import RmqLite, Server
from .suite_main import (
    BROKER,
    FLOORS,
    GRPC_FLOORS,
    ONE_AT_A_TIME,
    PIPELINED,
    PROXY,
    compare_groups,
    compare_grpc,
    rate_row,
    sends,
)
from .system import LOOPBACK, Failure, Word, anonymous_kib, await_quiet, elapsed_ms, kill, run, until, words

# The last term is false for every message.
PREDICATE = "price BETWEEN 10 AND 20 AND region = 'eu' AND kind IN ('refund', 'return')"


def against_plain(lab: Lab, server: Server, *flags: Word) -> Figures:
    plain = lab.generator.turn(server, "producer", lab.size(PIPELINED), "--topic", "plain")
    figures = lab.generator.turn(server, "producer", lab.size(PIPELINED), *flags)
    return figures | {"ratio": figures["cpu_us"] / plain["cpu_us"]}


def send_with(*properties: str) -> Callable[[Lab], None]:
    def measure(lab: Lab) -> None:
        # By default rmq-lite would start checking transactions during the load.
        servers = {**lab.stores("--set", "transactionTimeOut=7200000"), **lab.apaches()}
        flags = [f"--property={entry}" for entry in properties]
        lab.compare(servers, lambda server: against_plain(lab, server, "--topic", "special", *flags))

    return measure


def send_in_crowd(lab: Lab, with_groups: bool) -> None:
    # The load generator connects the crowd before it sends, so it reads the server's CPU time itself, in 10 ms ticks.
    def cpu(server: Server, *flags: Word) -> float:
        limits = ("--messages", lab.size(500_000), "--duration", 2 * lab.generator.seconds)
        pids = ",".join(map(str, server.pids))
        return float(lab.generator.report(server, "producer", "--quiet", "--server-pid", pids, *limits, *flags)["server_cpu_us"])

    def turn(server: Server) -> Figures:
        groups = ("--groups", lab.size(10_000), "--held-topic", "elsewhere") if with_groups else ()
        plain, crowded = cpu(server, "--topic", "plain"), cpu(server, "--topic", "crowded", "--held", lab.size(5_000), *groups)
        await_quiet(server.pids, limit=10)
        return {"cpu_us": crowded, "ratio": crowded / plain}

    # Apache takes more than two minutes to register 10,000 groups.
    lab.compare({**lab.stores(), **({} if with_groups else lab.apaches())}, turn, warm_up=False)


def deliver(lab: Lab, timers: bool) -> None:
    messages = lab.size(100_000)
    delay_ms, level = (1_000, 1) if lab.quick else (10_000, 3)

    def turn(server: Server) -> Figures:
        topic = ("--topic", f"due-{remoting.now_ms()}")
        lab.generator.fill(server, 1, *topic)
        due_ms = remoting.now_ms() + delay_ms
        lab.generator.fill(server, messages, *topic, "--property", f"TIMER_DELIVER_MS={due_ms}" if timers else f"DELAY={level}")
        if not timers:
            due_ms = remoting.now_ms() + delay_ms
        received = lab.generator.bench(server, "consumer", *topic, "--messages", messages + 1, "--duration", 60)["messages"]
        if received <= messages:
            raise Failure(f"only {received - 1} of {messages} messages were delivered within 60 s")
        return {"ms": remoting.now_ms() - due_ms}

    lab.compare({**lab.stores(), **lab.apaches()}, turn, warm_up=False)


def consume(lab: Lab, topic: str, *flags: Word) -> None:
    backlog = ("--topic", topic, "--queues", 8)
    properties = [f"--property={entry}" for entry in ("price=17", "region=eu", "kind=order")]
    lab.compare(
        {**lab.stores(), **lab.apaches()},
        lambda server: lab.generator.turn(server, "consumer", lab.size(5_000_000), *backlog, "--rewind", *flags),
        lambda server: lab.generator.fill(server, lab.size(200_000), *backlog, *properties),
    )


def sync_flush(lab: Lab) -> None:
    def turn(server: Server) -> Figures:
        flags = ("--topic", "flushed", "--in-flight", 1, "--connections")
        by_count = {count: lab.generator.turn(server, "producer", lab.size(PIPELINED), *flags, count) for count in (1, 8, 64)}
        return {f"per_second_{count}": figures["per_second"] for count, figures in by_count.items()} | by_count[64]

    lab.compare({**lab.stores("--set", "flushDiskType=SYNC_FLUSH"), **lab.apaches()}, turn)


def attach_slave(lab: Lab, server: Server) -> None:
    server.spawn("slave", server.slave_command())
    lab.generator.report(server, "catch-up", "--limit", 120)


def async_slave(lab: Lab) -> None:
    def turn(server: Server) -> Figures:
        return lab.generator.turn(server, "producer", lab.size(PIPELINED), "--topic", "plain")

    alone: dict[Server, float] = {}

    def prepare(server: Server) -> None:
        alone[server] = sorted(turn(server)["cpu_us"] for _ in range(3))[1]
        attach_slave(lab, server)

    def turn_with_slave(server: Server) -> Figures:
        figures = turn(server)
        return figures | {"ratio": figures["cpu_us"] / alone[server]}

    lab.compare({**lab.stores(), **lab.apaches()}, turn_with_slave, prepare)


def sync_master(lab: Lab) -> None:
    def prepare(server: Server) -> None:
        attach_slave(lab, server)
        lab.generator.fill(server, lab.size(300_000 if server.is_jvm else 1_000), "--topic", "warm-up", "--size", 256)

    # With the default inSyncReplicas, Apache's SYNC_MASTER waits for no slave.
    apaches = lab.fresh_apaches(Setup("sync-master", {"brokerRole": "SYNC_MASTER", "inSyncReplicas": 2}))
    servers: dict[str, Callable[[], Server]] = {**lab.stores("--set", "brokerRole=SYNC_MASTER"), **apaches}
    lab.compare(servers, lambda server: lab.generator.turn(server, "producer", lab.size(PIPELINED), *ONE_AT_A_TIME), prepare)


def catch_up(lab: Lab) -> None:
    def turn(server: Server) -> Figures:
        pids = ",".join(map(str, server.pids))
        report = lab.generator.report(server, "catch-up", "--server-pid", pids, "--", *server.slave_command())
        server.remove_slave()
        # A short log may be copied before the first status request, which leaves nothing to report.
        keys = ("mb_per_second", "slave_cpu_us_per_mb", "master_cpu_us_per_mb") if report["bytes"] else ()
        return {key: report[key] for key in keys}

    lab.compare(
        {**lab.stores(), **lab.apaches()},
        turn,
        lambda server: lab.generator.fill(server, lab.size(400_000), "--topic", "copied"),
        warm_up=False,
    )


def grpc_empty(lab: Lab) -> None:
    def turn(server: Server) -> Figures:
        method = "/grpc.health.v1.Health/Check"
        return metered(server, lambda: lab.generator.grpc_calls(server, method, grpc.framed(b""), 64, lab.size(50_000)))

    lab.compare(lab.stores(), turn)


def grpc_single(lab: Lab) -> None:
    compare_grpc(lab, lambda server: metered(server, lambda: lab.generator.grpc_send(server, "grpc-send", 1, lab.size(5_000))))


def grpc_streams(lab: Lab) -> None:
    def turn(server: Server) -> Figures:
        lab.generator.create_grpc_topics(server)
        return lab.generator.grpc_streams(server, lab.size(2_000))

    lab.compare_fresh({**lab.stores(), **lab.fresh_apaches(PROXY), **lab.floors(GRPC_FLOOR)}, turn)


def memory(lab: Lab) -> None:
    def turn(server: Server) -> Figures:
        await_quiet(server.pids, limit=10)
        idle = anonymous_kib(server.pids)
        lab.generator.fill(server, lab.size(1_000_000), "--topic", "memory", "--size", 128)
        await_quiet(server.pids, limit=10)
        figures: Figures = {"idle_kib": idle, "loaded_kib": anonymous_kib(server.pids)}
        return figures | lab.generator.idle_connections(server, lab.size(1_000))

    servers: dict[str, Callable[[], Server]] = {**lab.stores(), **lab.fresh_apaches(BROKER)}
    lab.compare_fresh(servers, turn)


def cold_start(lab: Lab) -> None:
    def first_message(server: Apache) -> None:
        server.launch()
        until("the first acknowledgement", lambda: remoting.call(server.broker, remoting.send_frame("first")))

    def turn(unstarted: Callable[[], RmqLite | Apache]) -> Figures:
        with contextlib.closing(unstarted()) as server:
            if isinstance(server, RmqLite):
                return lab.generator.first_message(server)
            return {"ms": elapsed_ms(functools.partial(first_message, server))}

    servers: dict[str, Callable[[], RmqLite | Apache]] = {**lab.stores(), **lab.fresh_apaches(BROKER)}
    lab.alternate({name: functools.partial(turn, server) for name, server in servers.items()})


def full_store(lab: Lab) -> None:
    unstarted = lab.stores()[PERSISTENT]

    def send_cpu(sparse_gib: int) -> float:
        with contextlib.closing(unstarted()) as server:
            log = server.home / "data/broker/commitlog"
            for index in range(sparse_gib):
                log.mkdir(parents=True, exist_ok=True)
                with open(log / f"{index << 30:020}", "wb") as file:
                    # One record that marks the whole file as blank: its length, then BLANK_MAGIC_CODE.
                    file.write(bytes.fromhex("40000000 cbd43194"))
                    file.truncate(1 << 30)
            server.start()
            lab.generator.turn(server, "producer", lab.size(10_000))
            return lab.generator.turn(server, "producer", lab.size(PIPELINED))["cpu_us"]

    def turn() -> Figures:
        with contextlib.closing(unstarted()) as server:
            empty = lab.generator.first_message(server)["ms"]
            server.start()
            lab.generator.fill(server, lab.size(1_500_000), "--size", 128)
            server.stop()
            full = lab.generator.first_message(server)["ms"]
        return {"start_ratio": full / empty, "send_ratio": send_cpu(50) / send_cpu(0)}

    lab.alternate({PERSISTENT: turn})


def raft_pipelined(lab: Lab) -> None:
    def turn(group: Group) -> Figures:
        def load() -> Figures:
            figures = lab.generator.bench(
                group, "producer", "--messages", lab.size(PIPELINED), "--duration", lab.generator.seconds
            )
            group.settle()
            return figures

        return metered(group, load)

    compare_groups(lab, turn)


def failover(group: Group, cause: Callable[[], object]) -> Figures:
    """Times a change of leader in an idle group, for a client that requests the route before each attempt."""
    old = group.broker
    # Settling tends to end just after a heartbeat, but a leader can fail at any time between two.
    time.sleep(random.uniform(0, group.heartbeat_seconds))
    routed = elapsed_ms(lambda: (cause(), until("the next leader", lambda: group.route().get(0, old) != old)))
    return {"route_ms": routed, "send_ms": routed + elapsed_ms(lambda: until("SEND_OK", lambda: group.probe(other_than=old)))}


def raft_signal(lab: Lab, number: signal.Signals) -> None:
    def turn(group: Group) -> Figures:
        leader = group.processes[str(group.broker)]
        figures = failover(group, lambda: leader.send_signal(number))
        leader.wait(90)
        return figures

    compare_groups(lab, turn, warm_up=False, repeats=lab.size(10))


def raft_transfer(lab: Lab) -> None:
    def turn(group: RaftGroup) -> Figures:
        group.settle()
        command = (lab.binary, "raft", "transfer", "-n", f"{LOOPBACK}:{group.namesrv}")
        figures = failover(group, lambda: group.spawn("transfer", command))
        if group.processes["transfer"].wait(90) != 0:
            raise Failure("`raft transfer` failed")
        return figures

    with RaftGroup(lab.work, lab.binary) as group:
        lab.alternate({PERSISTENT: lambda: turn(group)}, rounds=lab.size(10) * lab.rounds)


def raft_catch_up(lab: Lab) -> None:
    def turn(group: RaftGroup) -> Figures:
        group.settle()
        end, follower = group.log_end(group.broker), next(port for port in group.members if port != group.broker)
        group.kill(str(follower))
        # A hypervisor may reclaim free memory within seconds, so twice the log's size is freed just before the start.
        ballast = b"x" * end
        shutil.rmtree(group.home / str(follower))
        del ballast
        began = time.perf_counter()
        group.start_member(follower)
        until("the follower", lambda: group.log_end(follower) >= end)
        return {"mb_per_second": end / 1e6 / (time.perf_counter() - began)}

    lab.compare(
        {PERSISTENT: lambda: RaftGroup(lab.work, lab.binary)},
        turn,
        lambda group: lab.generator.fill(group, lab.size(400_000)),
        warm_up=False,
    )


def run_command(lab: Lab) -> None:
    command = words([lab.binary, "run", "--", "true"])

    def in_parallel(environment: dict[str, str]) -> None:
        with contextlib.ExitStack() as stack:
            runs = []
            for _ in range(lab.size(50)):
                runs.append(subprocess.Popen(command, env=environment))
                stack.callback(kill, runs[-1])
            if any(process.wait(60) for process in runs):
                raise Failure("`rmq-lite run` failed")

    with Server(lab.work) as scratch:

        def turn() -> Figures:
            one = elapsed_ms(lambda: run(command, environment=scratch.environment))
            return {"one_ms": one, "fifty_ms": elapsed_ms(lambda: in_parallel(scratch.environment))}

        lab.alternate({EPHEMERAL: turn}, rounds=3 * lab.rounds)


def fixtures(lab: Lab) -> None:
    def turn(server: RmqLite) -> Figures:
        figures = {}
        with server.api() as api:
            for name, messages, size in (
                ("tiny", 100, 10),
                ("small", lab.size(100_000), 1_000),
                ("large", lab.size(2_000), 50_000),
            ):
                lab.generator.fill(server, messages, "--topics", 100, "--size", size)
                await_quiet(server.pids, limit=3)
                for action, body in ("snapshot", {"name": "fixture"}), ("restore", {"name": "fixture"}), ("reset", {}):
                    figures[f"{action}_{name}"] = elapsed_ms(functools.partial(api.call, "POST", action, body))
        return figures

    lab.compare(lab.stores(), turn)


def variant_rows(label: str, at_most: float) -> list[Row]:
    return [Row(f"{label}, CPU µs/message", "cpu_us"), Row(f"{label} ÷ plain send", "ratio", at_most=at_most, compared=False)]


def failover_rows(label: str) -> list[Row]:
    return [
        Row(f"Raft, {label} to next leader in the route, ms", "route_ms"),
        Row(f"Raft, {label} to next SEND_OK, ms", "send_ms"),
    ]


def cpu_and_rate(label: str) -> list[Row]:
    return [Row(f"{label}, CPU µs/message", "cpu_us"), rate_row(label, ())]


# A load that leaves work behind, such as pending timers, has an Apache setup of its own.
LOADS = [
    Load(
        "send-single",
        sends(PIPELINED, "--topic", "plain", *ONE_AT_A_TIME),
        [
            Row("One send at a time, p50 µs", "p50_us", references=FLOORS),
            Row("One send at a time, CPU µs/message", "cpu_us", references=FLOORS),
        ],
        BROKER,
    ),
    Load(
        "sql", lambda lab: consume(lab, "filtered", "--sql", PREDICATE), cpu_and_rate("SQL92 filter that matches nothing"), BROKER
    ),
    Load("ordered", lambda lab: consume(lab, "ordered", "--ordered"), cpu_and_rate("Ordered consumption"), BROKER),
    Load(
        "deliver-delayed", lambda lab: deliver(lab, timers=False), [Row("Deliver 100,000 delay-level messages, ms", "ms")], BROKER
    ),
    Load("deliver-timers", lambda lab: deliver(lab, timers=True), [Row("Deliver 100,000 timers due together, ms", "ms")], BROKER),
    Load("send-delayed", send_with("DELAY=18"), variant_rows("Delay-level send", 2.5), BROKER),
    Load("send-timer", send_with("TIMER_DELAY_SEC=7200"), variant_rows("Timer send", 2.5), Setup("timers")),
    Load(
        "send-half",
        send_with("TRAN_MSG=true", "PGROUP=bench"),
        variant_rows("Half-message send", 2.5),
        Setup("transactions", {"transactionTimeOut": 7_200_000}),
    ),
    Load(
        "send-held",
        lambda lab: send_in_crowd(lab, False),
        variant_rows("Send with 5,000 long polls for other tags", 1.5),
        Setup("held"),
    ),
    Load("send-groups", lambda lab: send_in_crowd(lab, True), variant_rows("Send with 10,000 online groups", 1.5)),
    Load(
        "sync-flush",
        sync_flush,
        [
            *(Row(f"SYNC_FLUSH, {n} in flight, messages/s", f"per_second_{n}", higher_is_better=True) for n in (1, 8, 64)),
            Row("SYNC_FLUSH, 64 in flight, CPU µs/message", "cpu_us"),
        ],
        Setup("sync-flush", {"flushDiskType": "SYNC_FLUSH"}),
    ),
    Load(
        "async-slave",
        async_slave,
        [*variant_rows("Master with an asynchronous slave", 1.25), rate_row("Master with an asynchronous slave", ())],
        Setup("async-slave"),
    ),
    Load(
        "sync-master",
        sync_master,
        [Row("SYNC_MASTER, one send at a time, p50 µs", "p50_us"), Row("SYNC_MASTER, the master's CPU µs/message", "cpu_us")],
    ),
    Load(
        "catch-up",
        catch_up,
        [
            Row("An empty slave catches up, MB/s", "mb_per_second", higher_is_better=True),
            Row("An empty slave catches up, its CPU µs/MB", "slave_cpu_us_per_mb"),
            Row("An empty slave catches up, the master's CPU µs/MB", "master_cpu_us_per_mb"),
        ],
        Setup("catch-up"),
    ),
    Load("grpc-empty", grpc_empty, [Row("gRPC health check, CPU µs/call", "cpu_us")]),
    Load(
        "grpc-single",
        grpc_single,
        [
            Row("gRPC, one send at a time, p50 µs", "p50_us", references=GRPC_FLOORS),
            Row("gRPC, one send at a time, CPU µs/message", "cpu_us", references=GRPC_FLOORS),
        ],
        PROXY,
    ),
    Load("grpc-streams", grpc_streams, [Row("Memory per idle gRPC client, KB", "kb", references=(GRPC_FLOOR,), compared=False)]),
    Load(
        "memory",
        memory,
        [
            Row("Idle memory, KiB", "idle_kib"),
            Row("Memory after 1,000,000 messages of 128 bytes, KiB", "loaded_kib"),
            Row("Memory per silent connection, KB", "silent_kb", compared=False),
            Row("Memory per idle connection after one send, KB", "used_kb", compared=False),
        ],
    ),
    Load("cold-start", cold_start, [Row("Start to first acknowledged message, ms", "ms")]),
    Load(
        "full-store",
        full_store,
        [
            Row("Start with 1,500,000 messages ÷ with none", "start_ratio", at_most=1.5),
            Row("Send with a sparse log of 50 GiB ÷ with an empty one", "send_ratio", at_most=1.5),
        ],
    ),
    Load("raft-pipelined", raft_pipelined, cpu_and_rate("Raft, pipelined send, all members")),
    Load("raft-transfer", raft_transfer, failover_rows("`raft transfer`")),
    Load("raft-sigterm", lambda lab: raft_signal(lab, signal.SIGTERM), failover_rows("SIGTERM")),
    Load("raft-sigkill", lambda lab: raft_signal(lab, signal.SIGKILL), failover_rows("SIGKILL")),
    Load("raft-catch-up", raft_catch_up, [Row("Raft, an empty member catches up, MB/s", "mb_per_second", at_least=400)]),
    Load("run", run_command, [Row("`rmq-lite run -- true`, ms", "one_ms"), Row("50 of them in parallel, ms", "fifty_ms")]),
    seeded_run.LOAD,
    Load(
        "fixtures",
        fixtures,
        [
            Row("Reset of 100 topics with one message each, ms", "reset_tiny"),
            Row("Snapshot of 100,000 messages of 1 KB, ms", "snapshot_small"),
            Row("Restore of 100,000 messages of 1 KB, ms", "restore_small"),
            Row("Snapshot of 2,000 messages of 50 KB, ms", "snapshot_large"),
            Row("Restore of 2,000 messages of 50 KB, ms", "restore_large"),
        ],
    ),
]
