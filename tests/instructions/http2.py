"""Just enough HTTP/2 to repeat one unary gRPC call, with each request in a single write."""

import contextlib
import socket
import struct

from benches import grpc
from benches.system import LOOPBACK, Failure

PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
DATA, HEADERS, RST_STREAM, SETTINGS, PING, GOAWAY, WINDOW_UPDATE = 0, 1, 3, 4, 6, 7, 8
END_STREAM = ACK = 1
END_HEADERS = 4
FIRST_DYNAMIC_INDEX = 62


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return len(payload).to_bytes(3, "big") + struct.pack(">BBI", kind, flags, stream) + payload


def short_string(text: str) -> bytes:
    return bytes([len(text)]) + text.encode()


class GrpcConnection(contextlib.AbstractContextManager["GrpcConnection"]):
    def __init__(self, port: int, method: str) -> None:
        self.socket = socket.create_connection((LOOPBACK, port), timeout=30)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.input = self.socket.makefile("rb")
        self.socket.sendall(PREFACE + frame(SETTINGS, 0, 0) + frame(WINDOW_UPDATE, 0, 0, struct.pack(">I", 1 << 30)))
        self.stream = 1
        headers = {":method": "POST", ":scheme": "http", ":path": method, ":authority": f"{LOOPBACK}:{port}", **grpc.HEADERS}
        # As with real clients, the first call adds the headers to the HPACK table, and later calls refer to them.
        self.literals = b"".join(b"\x40" + short_string(name) + short_string(value) for name, value in headers.items())
        self.indexes = bytes(0x80 | FIRST_DYNAMIC_INDEX + age for age in reversed(range(len(headers))))

    def __exit__(self, *_: object) -> None:
        self.input.close()
        self.socket.close()

    def call(self, request: bytes) -> bytes:
        """Returns the response's body. With one small request in flight, the server's flow-control window never runs out."""
        headers = frame(HEADERS, END_HEADERS, self.stream, self.literals if self.stream == 1 else self.indexes)
        self.socket.sendall(headers + frame(DATA, END_STREAM, self.stream, request))
        self.stream += 2
        body = b""
        while len(head := self.input.read(9)) == 9:
            kind, flags, payload = head[3], head[4], self.input.read(int.from_bytes(head[:3], "big"))
            if kind in (SETTINGS, PING) and not flags & ACK:
                self.socket.sendall(frame(kind, ACK, 0, payload if kind == PING else b""))
            elif kind in (RST_STREAM, GOAWAY):
                break
            elif kind == DATA:
                body += payload
            elif kind == HEADERS and flags & END_STREAM:
                return body
        raise Failure("the server ended the gRPC call without a response")
