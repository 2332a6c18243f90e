"""The headers and the encoded body of a gRPC SendMessage call."""

import struct

SEND = "/apache.rocketmq.v2.MessagingService/SendMessage"
HEADERS = {
    "content-type": "application/grpc",
    "te": "trailers",
    "grpc-timeout": "20S",
    "x-mq-client-id": "bench",
    "x-mq-language": "JAVA",
    "x-mq-client-version": "5.0.7",
    "x-mq-protocol": "GRPC_V2",
}


def varint(number: int) -> bytes:
    return bytes([number]) if number < 0x80 else bytes([number & 0x7F | 0x80]) + varint(number >> 7)


def field(number: int, value: bytes | int) -> bytes:
    if isinstance(value, int):
        return varint(number << 3) + varint(value)
    return varint(number << 3 | 2) + varint(len(value)) + value


def framed(message: bytes) -> bytes:
    return struct.pack(">BI", 0, len(message)) + message


def send_request(topic: str) -> bytes:
    """Encodes a SendMessageRequest with one normal 1 KiB message; see proto/apache/rocketmq/v2."""
    message_id, identity_encoding, normal_type, born_host = (
        field(3, b"01" + b"0" * 32),
        field(5, 1),
        field(6, 1),
        field(8, b"bench"),
    )
    system_properties = field(3, message_id + identity_encoding + normal_type + born_host)
    return framed(field(1, field(1, field(2, topic.encode())) + system_properties + field(4, b"x" * 1024)))
