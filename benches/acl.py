#!/usr/bin/env python3
"""Measures what access control costs a pipelined 1 KiB send, and prints a Markdown table. Takes about three minutes.

    benches/acl.py target/dist/rmq-lite
    benches/acl.py target/dist/rmq-lite --baseline /path/to/older/rmq-lite --no-apache

The servers take turns in each round. The sender is a Normal user, so every message passes the signature check and the policies.
APACHE_KIT is as for compare.sh; without it the Apache row is left out. Data stays below target/bench/acl and is deleted.
"""

import argparse
import contextlib
import functools
import json
import os
import random
import shutil
import socket
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
KIT = Path(os.environ.get("APACHE_KIT", ROOT.parent / "shared/apache")).resolve()
TOPIC = "bench"
ADMIN, SENDER = "admin:admin-secret", "sender:sender-secret"
APACHE_KEYS = """\
authenticationEnabled=true
authorizationEnabled=true
authenticationMetadataProvider=org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider
authorizationMetadataProvider=org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider
initAuthenticationUser={"username":"admin","password":"admin-secret"}"""
# The user's own credentials and server settings must not reach the servers or the load.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("RMQ_LITE_", "ROCKETMQ_"))}

BASELINE, OFF, TEN, THOUSAND, APACHE = ROWS = (
    "baseline executable, ACL off",
    "rmq-lite, ACL off",
    "rmq-lite, ACL on, 10 policies",
    "rmq-lite, ACL on, 1,000 policies",
    "Apache RocketMQ, ACL 2.0 on, 10 policies",
)
# Description, numerator, denominator, goal.
RATIOS = (
    ("ACL off ÷ baseline", OFF, BASELINE, "1, within the spread of the rounds"),
    ("ACL on ÷ Apache with ACL", TEN, APACHE, "≤ 0.167 (1/6)"),
    ("1,000 policies ÷ 10", THOUSAND, TEN, "≤ 1.2"),
)


@dataclass
class Broker:
    address: str
    pids: list[int]
    is_secured: bool


def resources(count: int) -> list[str]:
    """Returns literals and prefixes that do not match the topic, and last the one that does."""
    others = [f"Topic:{TOPIC}-{number}{'*' if number % 2 else ''}" for number in range(count - 1)]
    return [*others, f"Topic:{TOPIC}"]


@contextlib.contextmanager
def rmq_lite(binary: Path, policies: int, work: Path) -> Iterator[Broker]:
    """Runs a server with an empty store; with access control if there are policies."""
    command = [str(binary), "start", "--ephemeral", "--free-ports", "--headless", "--json", "--log", "warn"]
    command += ["--name", "bench-acl"]
    if policies:
        name, password = SENDER.split(":")
        user = {"name": name, "password": password, "policies": [{"resources": resources(policies), "actions": ["Pub"]}]}
        (work / "acl.json").write_text(json.dumps({"users": [user]}))
        command += ["--acl", str(work / "acl.json")]
    with subprocess.Popen(command, stdout=subprocess.PIPE, env=ENVIRONMENT | {"TMPDIR": str(work)}) as server:
        try:
            line = server.stdout.readline() if server.stdout else b""
            if not line:
                sys.exit(f"{binary} did not start")
            yield Broker(json.loads(line)["broker"], [server.pid], policies > 0)
        finally:
            server.terminate()


def free_port() -> int:
    """Returns a free port whose neighbours, which a broker also takes, are free too."""
    for _ in range(100):
        port = random.randrange(20_002, 29_998)
        with contextlib.suppress(OSError):
            for neighbour in (port - 2, port, port + 1):
                socket.create_server(("127.0.0.1", neighbour)).close()
            return port
    sys.exit("no free port between 20000 and 30000")


@contextlib.contextmanager
def apache(binary: Path, work: Path) -> Iterator[Broker]:
    state, port, namesrv_port = work / "apache", free_port(), free_port()
    # The kit waits for the broker with Apache's mqadmin, which signs with this file.
    (state / "conf").mkdir(parents=True)
    (state / "conf/tools.yml").write_text("accessKey: {}\nsecretKey: {}\n".format(*ADMIN.split(":")))
    settings = {"APACHE_STATE": str(state), "BROKER_PORT": str(port), "NAMESRV_PORT": str(namesrv_port)}
    environment = ENVIRONMENT | settings | {"PROXY_MODE": "none", "EXTRA_BROKER_CONF": APACHE_KEYS}
    run = functools.partial(subprocess.run, env=environment, stdout=sys.stderr, check=True, timeout=180)
    try:
        run([KIT / "start.sh"])
        address, (name, password) = f"127.0.0.1:{port}", SENDER.split(":")
        for words in (
            ["createUser", "-u", name, "-p", password, "-t", "Normal"],
            ["createAcl", "-s", f"User:{name}", "-r", ",".join(resources(10)), "-a", "Pub", "-d", "Allow"],
        ):
            run([str(binary), "mqadmin", *words, "-b", address, "--user", ADMIN])
        pids = [int(line.split()[0]) for line in (state / "pids").read_text().splitlines()]
        yield Broker(address, pids, is_secured=True)
    finally:
        run([KIT / "stop.sh"], check=False)


def cpu_us(binary: Path, broker: Broker, messages: int, seconds: int) -> float:
    """Returns the server's CPU time per message, of 4 connections with 32 sends in flight each."""
    command = [str(binary), "bench", "producer", "--json", "--quiet", "--broker", broker.address, "--topic", TOPIC]
    command += ["--messages", str(messages), "--duration", str(seconds), "--server-pid", ",".join(map(str, broker.pids))]
    command += ["--user", SENDER] if broker.is_secured else []
    report = json.loads(subprocess.check_output(command, env=ENVIRONMENT))
    if report["errors"]:
        print(f"{broker.address} rejected {report['errors']} sends: {report['remarks']}", file=sys.stderr)
    return float(report["server_cpu_us"])


def measure(args: argparse.Namespace, work: Path) -> dict[str, list[float]]:
    with contextlib.ExitStack() as stack:
        servers: dict[str, Callable[[], contextlib.AbstractContextManager[Broker]]] = {}
        for row, binary, policies in (
            (BASELINE, args.baseline, 0),
            (OFF, args.binary, 0),
            (TEN, args.binary, 10),
            (THOUSAND, args.binary, 1_000),
        ):
            if binary:
                servers[row] = functools.partial(rmq_lite, binary, policies, work)
        if not args.no_apache and (KIT / "start.sh").exists():
            java = stack.enter_context(apache(args.binary, work))
            print("warming Apache up", file=sys.stderr)
            cpu_us(args.binary, java, args.messages, 6 * args.seconds)
            servers[APACHE] = lambda: contextlib.nullcontext(java)
        results: dict[str, list[float]] = {row: [] for row in servers}
        for number in range(args.rounds):
            # Every other round runs backwards, so that no server always follows the same one.
            for row in list(servers)[:: -1 if number % 2 else 1]:
                with servers[row]() as broker:
                    # Creates the topic and the store's first files.
                    cpu_us(args.binary, broker, args.messages // 50 + 1, args.seconds)
                    results[row].append(cpu_us(args.binary, broker, args.messages, args.seconds))
                print(f"round {number + 1}: {row}: {results[row][-1]:.2f} µs", file=sys.stderr)
        return results


def print_table(results: dict[str, list[float]]) -> None:
    def cell(values: list[float], digits: int) -> str:
        if not values:
            return "not measured"
        return f"{statistics.median(values):.{digits}f} ({min(values):.{digits}f}–{max(values):.{digits}f})"

    print("\n| send 1 KiB, 4 connections × 32 in flight | median (range) | goal |\n|---|---|---|")
    for row in ROWS:
        print(f"| {row}: server CPU µs/message | {cell(results.get(row, []), 2)} | |")
    for description, one, other, goal in RATIOS:
        ratios = [a / b for a, b in zip(results.get(one, []), results.get(other, []), strict=False) if b > 0]
        print(f"| {description} | {cell(ratios, 3)} | {goal} |")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("binary", type=Path)
    parser.add_argument(
        "--baseline", type=Path, default=os.environ.get("BASELINE") or None,
        help="an rmq-lite without access control, to compare ACL off with [env: BASELINE]",
    )
    parser.add_argument("--no-apache", action="store_true")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--messages", type=int, default=500_000, help="most messages of one load")
    parser.add_argument("--seconds", type=int, default=5, help="longest time of one load")
    args = parser.parse_args()
    parent = ROOT / "target/bench/acl"
    parent.mkdir(parents=True, exist_ok=True)
    work = Path(tempfile.mkdtemp(dir=parent))
    try:
        print_table(measure(args, work))
    finally:
        shutil.rmtree(work, ignore_errors=True)


if __name__ == "__main__":
    main()
