"""A minimal client for RocketMQ's remoting protocol: setup requests, probes and POP."""

import contextlib
import json
import re
import socket
import struct
import time
from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from .system import LOOPBACK

PULL, QUERY_MESSAGE, UPDATE_OFFSET, CREATE_TOPIC, MAX_OFFSET, HEARTBEAT = 11, 12, 15, 17, 30, 34
SEND_BACK, ROUTE, CREATE_GROUP, SEND, POP, ACK = 36, 105, 200, 310, 200050, 200051
BATCH = 32
PIPELINE = 100

Fields = Mapping[str, object]


class Rejected(OSError):
    """The server responded with a code other than SUCCESS."""


class Response(NamedTuple):
    fields: dict[str, str]
    body: bytes


def now_ms() -> int:
    return time.time_ns() // 1_000_000


def frame(code: int, fields: Fields, body: bytes = b"") -> bytes:
    texts = {name: str(value) for name, value in fields.items()}
    header = {"code": code, "extFields": texts, "flag": 0, "language": "JAVA", "opaque": 1, "version": 513}
    encoded = json.dumps(header, separators=(",", ":")).encode()
    return struct.pack(">II", 4 + len(encoded) + len(body), len(encoded)) + encoded + body


def send_frame(topic: str, number: int = 0, queues: int = 1, properties: str = "") -> bytes:
    """Builds the request that a Java producer sends for a 1 KiB message. `number` selects the queue and the unique key."""
    properties = f"UNIQ_KEY\1{number:032X}\2WAIT\1true\2{properties}"
    fields = {"a": "bench", "b": topic, "c": "TBW102", "d": queues, "e": number % queues, "f": 0, "g": now_ms(), "h": 0}
    return frame(SEND, fields | {"i": properties, "j": 0, "k": "false", "m": "false"}, b"x" * 1024)


def records(body: bytes) -> Iterator[bytes]:
    at = 0
    while at < len(body):
        length = int.from_bytes(body[at : at + 4], "big")
        yield body[at : at + length]
        at += length


class Connection(contextlib.AbstractContextManager["Connection"]):
    def __init__(self, port: int, timeout: float = 30) -> None:
        self.socket = socket.create_connection((LOOPBACK, port), timeout)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")

    def __exit__(self, *_: object) -> None:
        self.input.close()
        self.socket.close()

    def call(self, request: bytes) -> Response:
        self.socket.sendall(request)
        return self._response()

    def pipeline(self, requests: Sequence[bytes]) -> list[Response]:
        responses = []
        for first in range(0, len(requests), PIPELINE):
            batch = requests[first : first + PIPELINE]
            self.socket.sendall(b"".join(batch))
            responses += [self._response() for _ in batch]
        return responses

    def _response(self) -> Response:
        """Reads the next response, skipping the server's own requests."""
        while len(prefix := self.input.read(8)) == 8:
            length, header_length = struct.unpack(">II", prefix)
            rest = self.input.read(length - 4)
            header = json.loads(rest[:header_length])
            if header["flag"] & 1 == 0:
                continue
            if header["code"] != 0:
                raise Rejected(f"the server responded with code {header['code']}: {header.get('remark')}")
            return Response(header.get("extFields", {}), rest[header_length:])
        raise ConnectionError("the server closed the connection")


def call(port: int, request: bytes) -> Response:
    with Connection(port, timeout=5) as connection:
        return connection.call(request)


def route(namesrv: int, topic: str) -> dict[int, int]:
    """Returns the brokers' ports by broker ID. Apache writes the IDs as bare numbers, which is not JSON."""
    body = call(namesrv, frame(ROUTE, {"topic": topic})).body.decode()
    return {int(key): int(port) for key, port in re.findall(r'[{,]"?(\d+)"?:"127\.0\.0\.1:(\d+)"', body)}


def max_offset(broker: int, topic: str, queue: int = 0) -> int:
    return int(call(broker, frame(MAX_OFFSET, {"topic": topic, "queueId": queue})).fields["offset"])


def create_topic(broker: int, topic: str, queues: int) -> None:
    """Creates a topic with a message type, which Apache's proxy requires."""
    fields = {"topic": topic, "defaultTopic": "TBW102", "readQueueNums": queues, "writeQueueNums": queues, "perm": 6}
    fields |= {"topicFilterType": "SINGLE_TAG", "topicSysFlag": 0, "order": "false", "attributes": "+message.type=NORMAL"}
    call(broker, frame(CREATE_TOPIC, fields))


def create_group(broker: int, group: str) -> None:
    call(broker, frame(CREATE_GROUP, {}, json.dumps({"groupName": group}).encode()))


def subscribe(connection: Connection, topics_by_group: Mapping[str, Sequence[str]]) -> None:
    """Joins the groups as one push consumer. The membership lasts for two minutes, or until the connection closes."""
    groups = [
        {
            "groupName": group,
            "consumeType": "CONSUME_PASSIVELY",
            "messageModel": "CLUSTERING",
            "consumeFromWhere": "CONSUME_FROM_FIRST_OFFSET",
            "subscriptionDataSet": [
                {"topic": topic, "subString": "*", "expressionType": "TAG", "subVersion": 1} for topic in topics
            ],
        }
        for group, topics in topics_by_group.items()
    ]
    connection.call(frame(HEARTBEAT, {}, json.dumps({"clientID": "bench", "consumerDataSet": groups}).encode()))


def pop_and_acknowledge(connection: Connection, topic: str, group: str, messages: int) -> None:
    """Pops 32 messages at a time, from the start of the topic, and pipelines an acknowledgement for each."""
    names = {"consumerGroup": group, "topic": topic}
    while messages > 0:
        wanted = {"maxMsgNums": min(BATCH, messages), "invisibleTime": 60_000, "pollTime": 20_000, "bornTime": now_ms()}
        fields, body = connection.call(frame(POP, {**names, **wanted, "queueId": -1, "initMode": 0}))
        receipt = f"{fields['popTime']} {fields['invisibleTime']} {fields['reviveQid']} 0 broker-a"
        starts = dict(entry.split()[1:] for entry in fields["startOffsetInfo"].split(";"))
        acks = []
        for record in records(body):
            queue, _, offset = struct.unpack_from(">iiq", record, 12)
            handle = f"{starts[str(queue)]} {receipt} {queue} {offset}"
            acks.append(frame(ACK, {**names, "queueId": queue, "offset": offset, "extraInfo": handle}))
        messages -= len(connection.pipeline(acks))
