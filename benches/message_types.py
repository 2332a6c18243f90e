"""Measures the server's CPU time for plain, priority and lite messages of 1 KiB, and prints a Markdown table.

    python3 -m benches.message_types target/dist/rmq-lite

Sends are pipelined. A receive takes up to 32 messages and acknowledges each. Both servers get the same remoting requests, those
that Apache's proxy sends to its broker, so Apache's figures leave out its proxy. Apache is fetched with Maven.
Takes about five minutes. Data stays below target/bench and is deleted.
"""

import argparse
import contextlib
import json
import re
import shutil
import statistics
import struct
import sys
import tempfile
from pathlib import Path

from .apache import Apache, Setup
from .remoting import ACK, BATCH, PIPELINE, POP, Connection, frame, now_ms, records, send_frame
from .servers import RmqLite, Server
from .system import CACHE, cpu_us, run

POP_LITE, SUBSCRIBE_LITE = 200070, 200071
ATTRIBUTES = {"plain": "NORMAL", "priority": "PRIORITY", "lite": "LITE"}
QUEUES, LITE_TOPICS = 8, 1_000
APACHE_VERSION = "5.5.0"
OURS, APACHE = "rmq-lite", f"Apache {APACHE_VERSION}"
APACHE_KEYS = {
    "enableLmq": "true",
    "enableMultiDispatch": "true",
    "brokerFastFailureEnable": "false",
    "maxClientEventCount": 2000,
}
LITE_FIELDS = re.compile(rb"(__LITE_TOPIC|INNER_MULTI_QUEUE_OFFSET)\x01([^\x02]*)")

Fields = dict[str, object]
# Microseconds per message in each round, by server, operation and kind of message.
Results = dict[tuple[str, str, str], list[float]]


def send(connection: Connection, kind: str, topic: str, messages: int) -> None:
    def request(number: int) -> bytes:
        extra = {"priority": f"_SYS_MSG_PRIORITY_\1{number % QUEUES}\2", "lite": f"__LITE_TOPIC\1session-{number}\2"}
        return send_frame(topic, number, QUEUES, extra.get(kind, ""))

    requests = [request(number) for number in range(LITE_TOPICS)]
    for first in range(0, messages, PIPELINE):
        connection.pipeline(requests[first % LITE_TOPICS :][:PIPELINE])


def receive(connection: Connection, kind: str, topic: str, messages: int) -> None:
    """Receives and acknowledges the topic's messages, as the group of the same name."""
    names: Fields = {"consumerGroup": topic, "topic": topic}
    if kind == "lite":
        lite_topics = [f"session-{number}" for number in range(LITE_TOPICS)]
        entry = {"action": "COMPLETE_ADD", "clientId": topic, "group": topic, "topic": topic, "liteTopicSet": lite_topics}
        connection.pipeline([frame(SUBSCRIBE_LITE, {}, json.dumps({"subscriptionSet": [entry]}).encode())])
    while messages > 0:
        wanted = names | {
            "maxMsgNums": BATCH,
            "maxMsgNum": BATCH,
            "invisibleTime": 60_000,
            "pollTime": 20_000,
            "bornTime": now_ms(),
        }
        wanted |= {"clientId": topic, "attemptId": messages} if kind == "lite" else {"queueId": -1, "initMode": 0}
        ((fields, body),) = connection.pipeline([frame(POP_LITE if kind == "lite" else POP, wanted)])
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
        connection.pipeline(acks)
        messages -= len(acks)


def one_round(binary: Path, broker: Server, kind: str, topic: str, messages: int) -> dict[str, float]:
    binding = ["-o", "true", "--attributes", f"+lite.bind.topic={topic}"] if kind == "lite" else []
    for words in (
        ["updateTopic", "-t", topic, "-r", str(QUEUES), "-w", str(QUEUES), "-a", f"+message.type={ATTRIBUTES[kind]}"],
        ["updateSubGroup", "-g", topic, *binding],
    ):
        run([binary, "mqadmin", *words, "-b", broker.address])
    costs = {}
    with Connection(broker.broker) as connection:
        for operation in (send, receive):
            before = cpu_us(broker.pids)
            operation(connection, kind, topic, messages)
            costs[operation.__name__] = (cpu_us(broker.pids) - before) / messages
    return costs


def measure(args: argparse.Namespace, work: Path) -> Results:
    results: Results = {}
    with contextlib.ExitStack() as stack:
        servers: dict[str, Server] = {OURS: stack.enter_context(RmqLite(work, args.binary, ephemeral=True))}
        if not args.no_apache:
            servers[APACHE] = stack.enter_context(Apache(work, APACHE_VERSION, Setup("lite", APACHE_KEYS)))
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
    parser.add_argument("binary", type=lambda text: Path(text).absolute())
    parser.add_argument("--no-apache", action="store_true")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--thousands", type=int, default=50, help="thousands of messages in one load")
    args = parser.parse_args()
    CACHE.mkdir(parents=True, exist_ok=True)
    work = Path(tempfile.mkdtemp(dir=CACHE))
    try:
        print_table(measure(args, work))
    finally:
        shutil.rmtree(work, ignore_errors=True)


if __name__ == "__main__":
    main()
