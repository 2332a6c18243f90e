"""Requests to the ``rmq-lite run`` around this process: one line of JSON each way, on a connection of its own."""

import json
import os
import socket
from contextlib import suppress
from typing import Any, ClassVar

# Most characters of a test's name that `run` keeps.
_NAME_MAX = 1000


class Lease:
    """A server of ``run`` that is this worker's alone until :meth:`release`, or until the process ends."""

    # The lease whose addresses are in os.environ.
    _exported: ClassVar[Lease | None] = None
    # Without a reference, the garbage collector would close a lease's socket, which ends it.
    _open: ClassVar[set[Lease]] = set()

    def __init__(self, connection: socket.socket, env: dict[str, str]) -> None:
        self.env = env
        self._connection = connection
        self._owner = os.getpid()
        self._env_before: dict[str, str | None] = {}
        Lease._open.add(self)

    def export(self) -> None:
        """Points ``os.environ`` at this server until the release, unless an earlier lease has done so."""
        if Lease._exported is None:
            Lease._exported = self
            self._env_before = {name: os.environ.get(name) for name in self.env}
            os.environ.update(self.env)

    def release(self) -> None:
        """Returns the server to ``run``, and waits until it is free or stopped."""
        Lease._open.discard(self)
        if Lease._exported is self:
            Lease._exported = None
            for name, value in self._env_before.items():
                if value is None:
                    os.environ.pop(name, None)
                else:
                    os.environ[name] = value
        with suppress(OSError), self._connection:
            # In a forked worker, a shutdown would end the parent's lease too.
            if os.getpid() == self._owner:
                self._connection.shutdown(socket.SHUT_WR)
                self._connection.recv(1)


def lease(request: str) -> Lease | None:
    """Leases a server by ``"join"`` or ``"separate"``. Returns None if the caller must start one itself."""
    connection, response = _ask(request=request)
    if connection and "server" in response:
        return Lease(connection, response["server"]["env"])
    if connection:
        connection.close()
    return None


def report_failed(test: str, web: str) -> None:
    """Reports a failed test, and returns when its evidence is written."""
    connection, _ = _ask(request="failed", test=test[:_NAME_MAX], web=web)
    if connection:
        connection.close()


def _ask(**request: str) -> tuple[socket.socket | None, dict[str, Any]]:
    address, _, token = os.environ.get("RMQ_LITE_RUN", "").partition("/")
    if not token:
        return None, {}
    host, _, port = address.rpartition(":")
    try:
        connection = socket.create_connection((host, int(port)), timeout=None)
    except OSError as cause:
        message = f"cannot reach `rmq-lite run` at {address}; unset RMQ_LITE_RUN if it has exited"
        raise ConnectionError(message) from cause
    try:
        line = json.dumps({"token": token, **request}, ensure_ascii=False)
        connection.sendall(line.encode(errors="replace") + b"\n")
        with connection.makefile("rb") as lines:
            response = json.loads(lines.readline() or '{"error": "the connection closed without a response"}')
        if "error" in response:
            raise ConnectionError(f"rmq-lite run: {response['error']}")
    except BaseException:
        connection.close()
        raise
    return connection, response
