"""Measures what access control costs a pipelined 1 KiB send, and prints a Markdown table. Takes about three minutes.

    python3 -m benches.acl target/dist/rmq-lite
    python3 -m benches.acl target/dist/rmq-lite --baseline /path/to/older/rmq-lite --no-apache

The servers take turns in each round. The sender is a Normal user, so every message passes the signature check and the policies.
Apache 5.3.3 is fetched with Maven. Data stays below target/bench/acl and is deleted.
"""

import argparse
import contextlib
import functools
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from .apache import Apache, Setup
from .servers import RmqLite, Server
from .system import CACHE, ENVIRONMENT, run

TOPIC = "bench"
ADMIN, SENDER = "admin:admin-secret", "sender:sender-secret"
APACHE_KEYS = {
    "authenticationEnabled": "true",
    "authorizationEnabled": "true",
    "authenticationMetadataProvider": "org.apache.rocketmq.auth.authentication.provider.LocalAuthenticationMetadataProvider",
    "authorizationMetadataProvider": "org.apache.rocketmq.auth.authorization.provider.LocalAuthorizationMetadataProvider",
    "initAuthenticationUser": '{"username":"admin","password":"admin-secret"}',
}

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


def resources(count: int) -> list[str]:
    """Returns literals and prefixes that do not match the topic, and last the one that does."""
    others = [f"Topic:{TOPIC}-{number}{'*' if number % 2 else ''}" for number in range(count - 1)]
    return [*others, f"Topic:{TOPIC}"]


def rmq_lite(binary: Path, policies: int, work: Path) -> RmqLite:
    """Returns a server with an empty store; with access control if there are policies."""
    if not policies:
        return RmqLite(work, binary, ephemeral=True)
    name, password = SENDER.split(":")
    user = {"name": name, "password": password, "policies": [{"resources": resources(policies), "actions": ["Pub"]}]}
    (work / "acl.json").write_text(json.dumps({"users": [user]}))
    return RmqLite(work, binary, ephemeral=True, flags=["--acl", work / "acl.json"])


@contextlib.contextmanager
def apache(binary: Path, work: Path) -> Iterator[Server]:
    with Apache(work, "5.3.3", Setup("acl", APACHE_KEYS)) as server:
        name, password = SENDER.split(":")
        for words in (
            ["createUser", "-u", name, "-p", password, "-t", "Normal"],
            ["createAcl", "-s", f"User:{name}", "-r", ",".join(resources(10)), "-a", "Pub", "-d", "Allow"],
        ):
            run([binary, "mqadmin", *words, "-b", server.address, "--user", ADMIN])
        yield server


def cpu_us(binary: Path, broker: Server, is_secured: bool, messages: int, seconds: int) -> float:
    """Returns the server's CPU time per message, of 4 connections with 32 sends in flight each."""
    command = [str(binary), "bench", "producer", "--json", "--quiet", "--broker", broker.address, "--topic", TOPIC]
    command += ["--messages", str(messages), "--duration", str(seconds), "--server-pid", ",".join(map(str, broker.pids))]
    command += ["--user", SENDER] if is_secured else []
    report = json.loads(subprocess.check_output(command, env=ENVIRONMENT))
    if report["errors"]:
        print(f"{broker.address} rejected {report['errors']} sends: {report['remarks']}", file=sys.stderr)
    return float(report["server_cpu_us"])


def measure(args: argparse.Namespace, work: Path) -> dict[str, list[float]]:
    with contextlib.ExitStack() as stack:
        servers: dict[str, Callable[[], contextlib.AbstractContextManager[Server]]] = {}
        for row, binary, policies in (
            (BASELINE, args.baseline, 0),
            (OFF, args.binary, 0),
            (TEN, args.binary, 10),
            (THOUSAND, args.binary, 1_000),
        ):
            if binary:
                servers[row] = functools.partial(rmq_lite, binary, policies, work)
        if not args.no_apache:
            java = stack.enter_context(apache(args.binary, work))
            print("warming Apache up", file=sys.stderr)
            cpu_us(args.binary, java, True, args.messages, 6 * args.seconds)
            servers[APACHE] = lambda: contextlib.nullcontext(java)
        results: dict[str, list[float]] = {row: [] for row in servers}
        for number in range(args.rounds):
            # Every other round runs backwards, so that no server always follows the same one.
            for row in list(servers)[:: -1 if number % 2 else 1]:
                is_secured = row not in (BASELINE, OFF)
                with servers[row]() as broker:
                    # Creates the topic and the store's first files.
                    cpu_us(args.binary, broker, is_secured, args.messages // 50 + 1, args.seconds)
                    results[row].append(cpu_us(args.binary, broker, is_secured, args.messages, args.seconds))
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
    parser.add_argument("binary", type=lambda text: Path(text).absolute())
    parser.add_argument(
        "--baseline",
        type=lambda text: Path(text).absolute(),
        default=os.environ.get("BASELINE") or None,
        help="an rmq-lite without access control, to compare ACL off with [env: BASELINE]",
    )
    parser.add_argument("--no-apache", action="store_true")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--messages", type=int, default=500_000, help="most messages of one load")
    parser.add_argument("--seconds", type=int, default=5, help="longest time of one load")
    args = parser.parse_args()
    parent = CACHE / "acl"
    parent.mkdir(parents=True, exist_ok=True)
    work = Path(tempfile.mkdtemp(dir=parent))
    try:
        print_table(measure(args, work))
    finally:
        shutil.rmtree(work, ignore_errors=True)


if __name__ == "__main__":
    main()
