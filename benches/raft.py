#!/usr/bin/env python3
"""Measures a Raft group of three rmq-lite processes, then Apache's DLedger group, and prints a Markdown table.

    benches/raft.py target/release/rmq-lite
    benches/raft.py target/release/rmq-lite --servers rmq --parts pipelined kill

Both flush asynchronously and have their default timings and their own NameServer. APACHE_KIT is as for compare.sh.
Logs stay in target/bench/raft. A part that fails is named below the table, and the exit code is 1.
"""

import argparse
import collections
import contextlib
import json
import math
import os
import random
import re
import shutil
import signal
import socket
import statistics
import struct
import subprocess
import sys
import time
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
KIT = Path(os.environ.get("APACHE_KIT", ROOT.parent / "shared/apache")).resolve()
# In this order: members restart on a short log, and no JVM restarts after it was warmed up.
PARTS = ["transfer", "term", "kill", "catch-up", "pipelined", "single"]
SEND_MESSAGE, GET_MAX_OFFSET, GET_ROUTEINFO_BY_TOPIC, STEER_GROUP = 10, 30, 105, 51_900
# Part, figure, description, goal.
ROWS = [
    ("pipelined", "per_second", "send 1 KiB, 4 connections × 32 in flight: messages/s", "≥ 4 × Apache"),
    ("pipelined", "cpu_us", "… CPU µs of all three per acknowledged message", "≤ Apache ÷ 8"),
    ("single", "p50_us", "send 1 KiB, one at a time: p50 µs", "≤ 200"),
    ("catch-up", "mb_per_second", "an emptied member catches up, from its exec: MB/s", "≥ 400"),
    ("transfer", "route_ms", "exec of `raft transfer` → next leader in the route: ms", "≤ 100"),
    ("transfer", "send_ms", "… → its first SEND_OK: ms", ""),
    ("term", "route_ms", "SIGTERM → next leader in the route: ms", "≤ 100"),
    ("term", "send_ms", "… → its first SEND_OK: ms", "≤ 500"),
    ("kill", "route_ms", "kill -9 → next leader in the route: ms", ""),
    ("kill", "send_ms", "… → its first SEND_OK: ms", "median ≤ 1,000, p99 ≤ 3,000"),
]


def ask(port, code, body=b"", **fields):
    """Returns fields and body of the answer to one remoting request. Raises OSError unless its code is 0."""
    fields = {key: str(value) for key, value in fields.items()}
    header = json.dumps(dict(code=code, language="JAVA", version=475, opaque=1, flag=0, extFields=fields)).encode()
    with socket.create_connection(("127.0.0.1", port), timeout=3) as connection, connection.makefile("rb") as answer:
        connection.sendall(struct.pack(">II", 4 + len(header) + len(body), len(header)) + header + body)
        frame = answer.read(int.from_bytes(answer.read(4), "big"))
    if not frame:
        raise OSError(f"port {port} closed the connection")
    body_at = 4 + int.from_bytes(frame[1:4], "big")
    header = json.loads(frame[4:body_at])
    if header["code"] != 0:
        raise OSError(f"port {port} answered {header['code']}: {header.get('remark')}")
    return header.get("extFields", {}) | {"body": frame[body_at:].decode()}


def send(port):
    """Returns the length of the queue on SEND_OK, and raises OSError otherwise."""
    answer = ask(port, SEND_MESSAGE, b"x" * 1024, producerGroup="probe", topic="probe", defaultTopic="TBW102",
                 defaultTopicQueueNums=1, queueId=0, sysFlag=0, bornTimestamp=0, flag=0, properties="WAIT\x01true")
    return int(answer["queueOffset"]) + 1


def readable(port):
    """Returns how many messages of `send` a member has dispatched, and with them all that came before."""
    return int(ask(port, GET_MAX_OFFSET, topic="probe", queueId=0)["offset"])


def until(what, attempt):
    """Returns the first true result. Pauses 1 ms or 1 % of the time so far, which is the resolution of all times."""
    began, reason = time.perf_counter(), ""
    while (spent := time.perf_counter() - began) < args.limit:
        try:
            if result := attempt():
                return result
        except OSError as error:
            reason = f" ({error})"
        time.sleep(max(0.001, spent / 100))
    raise RuntimeError(f"waited {args.limit} s for {what}{reason}")


def free_ports(count):
    """Consecutive ports below the ephemeral range, so that no connection takes one while its member is down."""
    first = random.randrange(11_000, 15_000)
    for port in range(first, first + count):
        socket.create_server(("127.0.0.1", port)).close()
    return range(first, first + count)


class Group:
    """A NameServer and three members. Each process is known by its port for clients."""

    def __init__(self, name):
        self.home = ROOT / "target/bench/raft" / name
        shutil.rmtree(self.home, ignore_errors=True)
        self.home.mkdir(parents=True)
        # A member also listens on its port - 2; port - 1 is for its peers.
        ports = until("free ports", lambda: free_ports(13))
        self.namesrv, self.members, self.processes = ports[0], ports[3::4], {}
        self.is_warm, self.refused = False, collections.Counter()
        peers = ";".join(f"n{number}-127.0.0.1:{port - 1}" for number, port in enumerate(self.members))
        self.configure(self.namesrv, kvConfigPath=self.home / "data/kvConfig.json")
        for number, port in enumerate(self.members):
            self.configure(port, brokerName="bench", brokerIP1="127.0.0.1", namesrvAddr=f"127.0.0.1:{self.namesrv}",
                           storePathRootDir=self.home / f"data/{port}", enableDLegerCommitLog="true",
                           dLegerGroup="bench", dLegerPeers=peers, dLegerSelfId=f"n{number}", **self.keys)

    def configure(self, port, **keys):
        keys.update(listenPort=port, bindAddress="127.0.0.1")
        (self.home / f"{port}.conf").write_text("".join(f"{key}={value}\n" for key, value in keys.items()))

    def start(self, port):
        command = self.command("namesrv" if port == self.namesrv else "broker", port) + ["-c", f"{port}.conf"]
        with open(self.home / f"{port}.log", "a") as log:
            self.processes[port] = subprocess.Popen(command, cwd=self.home, stdout=log, stderr=log)

    def close(self):
        for process in self.processes.values():
            process.kill()
            process.wait()
        shutil.rmtree(self.home / "data", ignore_errors=True)

    def route(self):
        """Returns the ports by brokerId. The keys may be bare numbers, which is not JSON."""
        route = ask(self.namesrv, GET_ROUTEINFO_BY_TOPIC, topic="TBW102")["body"]
        return {int(key): int(port) for key, port in re.findall(r'[{,]"?(\d+)"?:"127\.0\.0\.1:(\d+)"', route)}

    def send_to_leader(self, other_than=None):
        leader = self.route().get(0, other_than)
        return leader != other_than and send(leader) and leader

    def settle(self):
        """Starts what does not run, waits until all three have what is acknowledged, and returns the leader."""
        for port in self.namesrv, *self.members:
            if port not in self.processes or self.processes[port].poll() is not None:
                self.start(port)
            if port == self.namesrv:
                until("the NameServer", lambda: socket.create_connection(("127.0.0.1", port))).close()
        until("three members in the route", lambda: len(self.route()) == 3)
        end = until("a leader", lambda: (leader := self.route().get(0)) and send(leader))
        # Followers learn what is committed with the next message; Apache's take up to a second without one.
        return until("the followers", lambda: (leader := self.send_to_leader())
                     and all(readable(port) >= end for port in self.members) and leader)

    def cpu_us(self):
        stats = [Path(f"/proc/{self.processes[port].pid}/stat").read_text() for port in self.members]
        ticks = sum(int(field) for stat in stats for field in stat.rpartition(")")[2].split()[11:13])
        return ticks * 1e6 / os.sysconf("SC_CLK_TCK")

    def load(self, *flags):
        """Returns the producer's report, and the CPU per message until the slowest member has them all."""
        command = [args.binary, "bench", "producer", "--json", "--quiet", "--broker", f"127.0.0.1:{self.settle()}"]
        before = self.cpu_us()
        report = json.loads(subprocess.check_output(command + [str(flag) for flag in flags]))
        self.settle()
        return report | {"cpu_us": (self.cpu_us() - before) / report["messages"]}

    def sends(self, part):
        if not self.is_warm:
            self.load("--messages", self.warm_up * args.messages, "--duration", 12 * args.seconds)
            self.is_warm = True
        flags = ["--connections", 1, "--in-flight", 1] if part == "single" else []
        report = self.load("--messages", args.messages, "--duration", args.seconds / (2 if flags else 1), *flags)
        self.refused[part] += report["errors"]
        return report

    def failover(self, part):
        """Times a change of leader in an idle group, for a client that asks for the route before each attempt."""
        old = self.settle()
        # Settling tends to end just after a heartbeat; a leader may die at any time between two.
        time.sleep(random.uniform(0, self.heartbeat_seconds))
        process, began = self.processes[old], time.perf_counter()
        if part == "transfer":
            command = [args.binary, "raft", "transfer", "-n", f"127.0.0.1:{self.namesrv}"]
            process = subprocess.Popen(command, stdout=subprocess.DEVNULL)
        else:
            process.send_signal(signal.SIGTERM if part == "term" else signal.SIGKILL)
        until("the next leader", lambda: self.route().get(0, old) != old)
        routed = time.perf_counter()
        until("SEND_OK", lambda: self.send_to_leader(other_than=old))
        sent = time.perf_counter()
        if process.wait(args.limit) != 0 and part == "transfer":
            raise RuntimeError("`raft transfer` failed")
        return {"route_ms": (routed - began) * 1000, "send_ms": (sent - began) * 1000}


class RmqLite(Group):
    parts, failovers, heartbeat_seconds, warm_up, keys = PARTS, 30, 0.05, 1, {}

    def command(self, role, port):
        return [args.binary, role, "--name", f"bench-{port}"]

    def log_end(self, port):
        status = json.loads(ask(port, STEER_GROUP)["body"])
        return status["log_ends"] if status["role"] in ("leader", "follower") else 0

    def catch_up(self, _part):
        if self.log_end(self.settle()) < 2 * args.messages * 1024:
            self.load("--messages", 2 * args.messages)
        leader = self.settle()
        end, member = self.log_end(leader), next(port for port in self.members if port != leader)
        self.processes[member].kill()
        self.processes[member].wait()
        # A hypervisor may take free memory back within seconds. Twice the log's size is freed just before the start.
        ballast = b"x" * end
        shutil.rmtree(self.home / f"data/{member}")
        del ballast
        began = time.perf_counter()
        self.start(member)
        until("the emptied member", lambda: self.log_end(member) >= end)
        return {"mb_per_second": end / 1e6 / (time.perf_counter() - began)}


class Apache(Group):
    parts, failovers, heartbeat_seconds, warm_up = ["term", "kill", "pipelined", "single"], 3, 2, 2
    # The threads of Apache's DLedger examples; files and JVM as in compare.sh.
    keys = dict(sendMessageThreadPoolNums=16, mappedFileSizeCommitLog=128 << 20, diskMaxUsedSpaceRatio=95)

    def __init__(self, name):
        super().__init__(name)
        script = '. "$0/env.sh"; fetch_jars "$0"; echo "$APACHE_CACHE"; echo "$HEAP"'
        self.jars, self.heap = subprocess.check_output(["bash", "-ec", script, KIT], text=True).splitlines()
        # Any of these files in the jars would apply, whatever the process is.
        for role in "namesrv", "broker", "proxy", "tools":
            (self.home / f"rmq.{role}.logback.xml").write_text(
                '<configuration><appender name="out" class="ch.qos.logback.core.ConsoleAppender">'
                "<encoder><pattern>%d %p %m%n</pattern></encoder></appender>"
                '<root level="WARN"><appender-ref ref="out"/></root></configuration>')

    def command(self, role, _port):
        opens = [f"--add-opens=java.base/{name}=ALL-UNNAMED" for name in ("java.nio", "sun.nio.ch", "jdk.internal.misc")]
        return ["java", *self.heap.split(), "-XX:+UseG1GC", "-XX:-UsePerfData", "-XX:MaxDirectMemorySize=1g", *opens,
                f"-Duser.home={self.home}", f"-Drocketmq.home.dir={self.home}", "-Dio.netty.tryReflectionSetAccessible=true",
                "-cp", f"{self.home}:{self.jars}/*", f"org.apache.rocketmq.{role}.{role.title()}Startup"]


def cell(values):
    if not values:
        return "–"
    values = sorted(values)
    show = ("{:,.0f}" if values[0] >= 100 else "{:,.1f}").format
    p90 = f", p90 {show(values[math.ceil(len(values) * 0.9) - 1])}" if len(values) >= 10 else ""
    return f"{show(statistics.median(values))} ({show(values[0])}–{show(values[-1])}{p90}, n = {len(values)})"


def print_table(results):
    print("| group of three | Apache 5.3.3 | rmq-lite | rmq-lite ÷ Apache | to reach |\n|---|---|---|---|---|")
    for part, figure, what, goal in ROWS:
        apache, ours = ([result[figure] for result in results[name, part]] for name in ("apache", "rmq"))
        ratio = f"{statistics.median(ours) / statistics.median(apache):.3g} ×" if apache and ours else "–"
        if part in args.parts:
            print(f"| {what} | {cell(apache)} | {cell(ours)} | {ratio} | {goal} |")
    print("\nMedians (least–greatest). With fewer than 100 rounds, p99 is the greatest.")


def main():
    results, notes, failures = collections.defaultdict(list), [], []
    machine = f"{time.strftime('%F')}, {os.cpu_count()} cores, load average {os.getloadavg()[0]:.2f} at the start"
    for name in args.servers:
        if name == "apache" and not (KIT / "env.sh").exists():
            notes.append(f"no Apache: {KIT}/env.sh is missing")
            continue
        began = time.perf_counter()
        with contextlib.closing(SERVERS[name](name)) as group:
            for part in (part for part in group.parts if part in args.parts):
                measure = {"catch-up": RmqLite.catch_up, "pipelined": Group.sends, "single": Group.sends}.get(part)
                try:
                    for _ in range(args.rounds or (5 if measure else group.failovers)):
                        results[name, part].append(result := (measure or Group.failover)(group, part))
                        figures = (f"{figure} {result[figure]:.1f}" for of, figure, *_ in ROWS if of == part)
                        print(f"{time.perf_counter() - began:4.0f} s", name, part, *figures, file=sys.stderr)
                except (OSError, RuntimeError, subprocess.SubprocessError) as error:
                    failures.append(f"{name}, {part} failed: {error}")
                    print(failures[-1], file=sys.stderr)
                    group.close()  # The next part starts an empty group.
                    group.is_warm = False
            notes += [f"{name}, {part}: {count:,} sends failed" for part, count in group.refused.items() if count]
    print(machine, end="\n\n")
    print_table(results)
    for line in notes + failures:
        print("-", line)
    return 1 if failures else 0


SERVERS = {"rmq": RmqLite, "apache": Apache}
parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
parser.add_argument("binary", type=os.path.abspath, help="rmq-lite, as server and as load generator")
parser.add_argument("--servers", nargs="+", choices=SERVERS, default=SERVERS, help="(both)")
parser.add_argument("--parts", nargs="+", choices=PARTS, default=PARTS, help="(all)")
parser.add_argument("--rounds", type=int, help="of each part (5; changes of leader 30, Apache's 3)")
parser.add_argument("--messages", type=int, default=200_000, help="most of one load; catch-up copies twice as many (200000)")
parser.add_argument("--seconds", type=float, default=2, help="longest time of one load; the warm-up has 12 times that (2)")
parser.add_argument("--limit", type=int, default=60, help="seconds after which a wait fails (60)")
args = parser.parse_args()
for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
    signal.signal(number, lambda number, _: sys.exit(128 + number))
sys.exit(main())
