"""A whole RocketMQ server for tests, which is asked what has happened instead of slept for.

Every method is one call of the server's HTTP interface and takes its fields by their names there. What is answered is
described in :mod:`rmq_lite.types`. A duration is a number of seconds, a ``timedelta``, or text such as ``"2h 30m"``.
"""

import base64
import http.client
import json
import logging
import os
import ssl
import subprocess
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any, Self, Unpack
from urllib.parse import SplitResult, quote, urlsplit

from . import _process, _run, _security, types

__all__ = ["Clock", "Faults", "Messages", "Refused", "RmqLite", "Unmet"]

# Most pieces of evidence of one kind that an exception shows, and most characters of each.
_SHOWN_MAX, _WIDTH_MAX = 5, 500

# In pytest tracebacks end in the test's own line.
__tracebackhide__ = True


class Refused(Exception):
    """The server refused a call. ``problem`` is its answer."""

    def __init__(self, problem: dict[str, Any]) -> None:
        lines = [problem["detail"]]
        for name, evidence in problem.items():
            # The sentence already has the violations and the doctor's findings.
            if isinstance(evidence, list) and name not in ("violations", "findings"):
                lines += [f"  {name}: {_in_short(it)}"[:_WIDTH_MAX] for it in evidence[:_SHOWN_MAX]]
        super().__init__("\n".join(lines))
        self.problem = problem


class Unmet(Refused, AssertionError):
    """What a test waited for or expected is not so."""


class Messages(list[types.Message]):
    """Messages that were found."""

    def __init__(self, answer: dict[str, Any]) -> None:
        super().__init__(answer["messages"])
        #: How many there are by now, which may be more than asked for.
        self.matched: int = answer["matched"]
        #: With this as ``since`` a later call looks only at newer messages.
        self.cursor: str = answer["cursor"]
        #: Whether messages are left out because the response reached its size limit.
        self.truncated: bool = answer.get("truncated", False)


class RmqLite:
    """A running server, from :meth:`join_or_start`, :meth:`start`, :meth:`attach` or :meth:`connect`; ``with`` closes it."""

    def __init__(self, env: Mapping[str, str], process: subprocess.Popen[bytes] | None = None) -> None:
        #: Environment variables by which clients find the server.
        self.env = dict(env)
        #: NameServer for clients of the remoting protocol, ``host:port``.
        self.namesrv = env.get("NAMESRV_ADDR", "")
        #: Endpoint for 5.x clients, which speak gRPC, ``host:port``.
        self.grpc = env.get("ROCKETMQ_ENDPOINTS", "")
        #: Console and HTTP interface, a URL.
        self.web = env.get("RMQ_LITE_WEB", "")
        #: The server's ``--web-token``, which it requires for changes from other machines.
        self.token = env.get("RMQ_LITE_WEB_TOKEN") or os.environ.get("RMQ_LITE_WEB_TOKEN")
        #: The name of a secured server's first user, for the clients under test.
        self.access_key = env.get("ROCKETMQ_ACCESS_KEY")
        #: That user's secret.
        self.secret_key = env.get("ROCKETMQ_SECRET_KEY")
        #: The server's time.
        self.clock = Clock(self)
        #: Failures on demand.
        self.faults = Faults(self)
        self._process = process
        self._lease: _run.Lease | None = None

    @classmethod
    def join_or_start(cls) -> Self:
        """Returns the server of ``rmq-lite run``, or starts one if this process does not run under it.

        While another worker has that server, this one gets a copy with the same seed and faults. ``os.environ`` has the
        copy's addresses until :meth:`close`.
        """
        lease = _run.lease("join")
        if not lease:
            return cls.start()
        lease.export()
        return cls._leased(lease)

    @classmethod
    def _leased(cls, lease: _run.Lease) -> Self:
        server = cls(lease.env)
        server._lease = lease
        return server

    @classmethod
    def start(
        cls, *flags: str, users: Mapping[str, str] | None = None, acl: str | os.PathLike[str] | None = None
    ) -> Self:
        """Starts a server on free ports that keeps nothing; ``rmq-lite start --help`` explains the flags.

        ``users`` (secrets by name) and ``acl`` (an ACL file) turn on access control. The first user is a Super user, unless
        the file defines it.

        Without arguments, under ``rmq-lite run`` with ``--seed``, ``--fault``, ``--keep-on-fail`` or access control, it is a
        copy of the server of ``run``.
        """
        variables = _security.server_variables(flags, users or {}, acl)
        lease = None if flags or variables else _run.lease("separate")
        if lease:
            return cls._leased(lease)
        env, process = _process.start(flags, variables)
        if "RMQ_LITE_WEB_TOKEN" in variables:
            env["RMQ_LITE_WEB_TOKEN"] = variables["RMQ_LITE_WEB_TOKEN"]
        return cls(env, process)

    @classmethod
    def attach(cls, web: str, *, namesrv: str = "", grpc: str = "", token: str | None = None) -> Self:
        """Uses a server that runs elsewhere, such as a service container; :meth:`close` leaves it running.

        ``web`` is the console's URL. ``token`` is the server's ``--web-token`` and defaults to ``RMQ_LITE_WEB_TOKEN``.
        """
        _console_url(web)
        env = dict.fromkeys(("NAMESRV_ADDR", "ROCKETMQ_NAMESRV_ADDR", "ROCKETMQ_NAME_SERVER"), namesrv)
        env.update(SPRING_CLOUD_STREAM_ROCKETMQ_BINDER_NAME_SERVER=namesrv)
        env.update(ROCKETMQ_PRODUCER_ENDPOINTS=grpc, ROCKETMQ_PUSH_CONSUMER_ENDPOINTS=grpc)
        env.update(ROCKETMQ_ENDPOINTS=grpc, RMQ_LITE_WEB=web.rstrip("/"))
        server = cls({name: value for name, value in env.items() if value})
        server.token = token or server.token
        return server

    @classmethod
    def connect(cls) -> Self:
        """Uses the server that ``RMQ_LITE_WEB`` names: that of ``rmq-lite run``, or one that runs elsewhere."""
        if not os.environ.get("RMQ_LITE_WEB"):
            raise RuntimeError("RMQ_LITE_WEB is not set: set it, or start the tests with `rmq-lite run -- ...`")
        return cls(os.environ)

    def close(self) -> None:
        """Ends the server and removes its data, if it was started here. A server of ``run`` is returned to it."""
        if self._lease:
            self._lease.release()
        if self._process:
            _process.stop(self._process)

    def report_failure(self, test: str) -> None:
        """Makes ``rmq-lite run`` keep the server's state as the evidence of a failed test. The pytest plugin calls this."""
        _run.report_failed(test, self.web)

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def await_(self, topic: str, **wanted: Unpack[types.AwaitRequest]) -> Messages:
        """Waits until messages are there, or have got as far as ``state`` says with the consumer group."""
        return Messages(self.request("POST", "/await", _fields({"topic": topic, **wanted})))

    def expect(self, topic: str, **expected: Unpack[types.ExpectRequest]) -> Messages:
        """Checks the messages of a topic: those that are there, and those that come until it is quiet."""
        return Messages(self.request("POST", "/expect", _fields({"topic": topic, **expected})))

    def idle(self, **what: Unpack[types.IdleRequest]) -> list[str]:
        """Waits until a consumer group, or every one, has finished all its messages; returns the groups."""
        return self.request("POST", "/idle", _fields(what))["groups"]

    def send(self, topic: str, body: types.Body, **more: Unpack[types.NewMessage]) -> types.SentMessage:
        """Sends a message. A dict or a list becomes a JSON body."""
        message = _fields({"topic": topic, "body": body, **more})
        if isinstance(body, (bytes, bytearray)):
            message.update(body=base64.b64encode(body).decode(), body_encoding="base64")
        return self.request("POST", "/messages", message)["messages"][0]

    def reset(self, **but: Unpack[types.ResetRequest]) -> None:
        """Returns the server to its seed and its start-up faults; with ``seed=False`` it is empty. Clients stay connected."""
        self.request("POST", "/reset", but)

    def snapshot(self, name: str) -> None:
        """Keeps the state of the whole server under a name."""
        self.request("POST", "/snapshot", {"name": name})

    def restore(self, name: str) -> None:
        """Brings the state of a snapshot back; connected clients go on."""
        self.request("POST", "/restore", {"name": name})

    def seed(self, lines: str | bytes | os.PathLike[str] | Mapping[str, Any] | Sequence[Mapping[str, Any]]) -> None:
        """Replaces the server's data with a seed: a file, its YAML or JSON text, or the same as a list or a dict.

        The server's warnings about it go to the logger ``rmq_lite``.
        """
        if isinstance(lines, os.PathLike) or (isinstance(lines, str) and _names_seed_file(lines)):
            lines = Path(lines).read_bytes()
        for warning in self.request("POST", "/seed", lines).get("warnings", []):
            logging.getLogger(__name__).warning("rmq-lite seed: %s", warning)

    def export(self) -> str:
        """Returns topics, groups, messages and progress, a JSON object a line."""
        return self.request("GET", "/export")

    def doctor(self) -> list[types.Finding]:
        """Returns what looks wrong with clients, topics and groups, each with its remedy."""
        return self.request("GET", "/doctor")["findings"]

    def create_user(self, name: str, secret: str, allow: Mapping[str, Sequence[str]] | None = None) -> None:
        """Creates or replaces a Normal user with the actions in ``allow``, such as ``{"Topic:orders": ["Pub"]}``.

        The user survives :meth:`reset`, unless the seed has users.
        """
        path = f"/acl/users/{quote(name, safe='')}"
        # If the user exists and cannot be deleted, the next call fails.
        with suppress(Refused):
            self.request("DELETE", path)
        self.request("POST", "/acl/users", {"name": name, "password": secret})
        if allow:
            policies = [{"resource": resource, "actions": actions} for resource, actions in allow.items()]
            self.request("POST", f"{path}/policies", {"policies": policies})

    def request(self, method: str, path: str, body: object = None) -> Any:
        """Makes any call of the HTTP interface, such as ``request("GET", "/topics")``; text and bytes are sent as they are."""
        if not self.web:
            raise RuntimeError("this server has no HTTP API: start it without --headless")
        url = _console_url(self.web)
        # Unlike urllib, this asks no proxy that the environment names.
        connection = http.client.HTTPConnection(url.netloc)
        if url.scheme == "https":
            ca = self.env.get("RMQ_LITE_TLS_CA") or os.environ.get("RMQ_LITE_TLS_CA")
            context = ssl.create_default_context(cafile=ca) if ca else None
            connection = http.client.HTTPSConnection(url.netloc, context=context)
        headers = {"Content-Type": b"application/json"}
        if self.token:
            headers["Authorization"] = f"Bearer {self.token}".encode()
        elif self.access_key and self.secret_key:
            headers["Authorization"] = b"Basic " + base64.b64encode(f"{self.access_key}:{self.secret_key}".encode())
        if body is not None and not isinstance(body, (str, bytes)):
            body = json.dumps(body, default=_as_json)
        # http.client would encode text as Latin-1.
        content = body.encode() if isinstance(body, str) else body
        try:
            connection.request(method, url.path.rstrip("/") + "/api/v1" + path, content, headers)
            response = connection.getresponse()
            answer: Any = response.read().decode()
        except (OSError, http.client.HTTPException) as cause:
            raise ConnectionError(f"cannot reach rmq-lite at {self.web}: {cause}") from cause
        finally:
            connection.close()
        if response.getheader("Content-Type") != "application/jsonl":
            try:
                answer = json.loads(answer)
            except ValueError:
                raise ConnectionError(f"{self.web} is not an rmq-lite server: status {response.status} without JSON") from None
        if response.status == 200:
            return answer
        raise (Unmet if response.status in (408, 409) else Refused)(answer)


class Clock:
    """The server's time. What is due when it moves happens before the call returns."""

    def __init__(self, server: RmqLite) -> None:
        self._server = server

    def advance(self, span: types.Span, *, wait: bool = True) -> types.ClockState:
        """Advances the clock. With ``wait=False`` it does not wait for clients to respond on the way."""
        return self._set({"advance": span}, wait)

    def advance_to_next(self, what: types.Next = "any", *, wait: bool = True) -> types.ClockState:
        """Lets time pass until the next delayed message, retry or transaction check is due."""
        return self._set({"advance_to_next": what}, wait)

    def to(self, time: str | datetime, *, wait: bool = True) -> types.ClockState:
        """Lets time pass until the clock shows this, such as ``"2027-01-01T00:00:00Z"``."""
        return self._set({"to": time}, wait)

    def freeze(self, frozen: bool = True) -> types.ClockState:
        """Stops the clock, or lets it go on."""
        return self._set({"freeze": frozen})

    def reset(self) -> types.ClockState:
        """Sets the clock back to the machine's time. Messages stay."""
        return self._set({"reset": True})

    def _set(self, change: dict[str, object], wait: bool = True) -> types.ClockState:
        return self._server.request("POST", "/clock", _fields(change if wait else {**change, "wait": False}))


class Faults:
    """Rules by which the server fails on purpose."""

    def __init__(self, server: RmqLite) -> None:
        self._server = server

    def add(self, name: str, **rule: Unpack[types.Rule]) -> types.Fault:
        """Adds a rule: what happens ``then``, ``at`` which requests, and ``when`` among those."""
        fault: dict[str, Any] = {"name": name, **rule}
        if isinstance(fault.get("then"), Mapping):
            fault["then"] = _fields(fault["then"])
        return self._server.request("POST", "/faults", fault)

    def remove(self, name: str | None = None) -> None:
        """Removes a rule, or all of them."""
        self._server.request("DELETE", "/faults" if name is None else f"/faults/{quote(name, safe='')}")

    def list(self) -> types.Faults:
        """Returns the rules, each with its hits."""
        return self._server.request("GET", "/faults")["faults"]


def _console_url(web: str) -> SplitResult:
    url = urlsplit(web)
    if url.scheme not in ("http", "https") or not url.hostname:
        raise ValueError(f"the console's URL must look like http://localhost:8082, not {web!r}")
    return url


def _in_short(evidence: Any) -> str:
    if isinstance(evidence, dict) and "body" in evidence:
        evidence = {name: evidence.get(name) for name in ("id", "tag", "keys", "body", "state")}
    return json.dumps(evidence, ensure_ascii=False)


def _fields(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Returns the fields of a request as the server reads them: seconds get a unit, and other numbers become text."""
    converted = dict(fields)
    for name, value in fields.items():
        if isinstance(value, (int, float)) and not isinstance(value, bool):
            if name in ("timeout", "settle", "delay", "advance"):
                converted[name] = timedelta(seconds=value)
            elif name in ("key", "tag", "body_contains"):
                converted[name] = str(value)
        elif name == "property" and isinstance(value, Mapping):
            # As `send` writes them.
            converted[name] = {key: json.dumps(it) if isinstance(it, (int, float)) else it for key, it in value.items()}
    return converted


def _names_seed_file(text: str) -> bool:
    """Tells a file name from a seed, which has a colon or several lines unless it is empty."""
    return "\n" not in text and ": " not in text and text.lower().endswith((".yaml", ".yml", ".json", ".jsonl"))


def _as_json(value: object) -> object:
    """Converts values that JSON has no form for to what the server reads."""
    if isinstance(value, Mapping):
        return dict(value)
    if isinstance(value, timedelta):
        return f"{value // timedelta(milliseconds=1)}ms"
    if isinstance(value, datetime):
        return value.astimezone().isoformat()
    raise TypeError(f"{value!r} cannot be written as JSON")
