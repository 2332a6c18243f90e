"""Servers that run elsewhere. The real one wants no token from loopback, so a mock shows the header."""

import json
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from rmq_lite import RmqLite


class EchoAuthorization(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(200)
        self.end_headers()
        self.wfile.write(json.dumps(self.headers.get("Authorization", "").encode("latin-1").decode()).encode())


@pytest.fixture
def echo(monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    for name in "RMQ_LITE_WEB_TOKEN", "NAMESRV_ADDR", "ROCKETMQ_ENDPOINTS":
        monkeypatch.delenv(name, raising=False)
    with HTTPServer(("127.0.0.1", 0), EchoAuthorization) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,)).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def test_token_comes_from_the_argument_or_else_the_environment(echo: str, monkeypatch: pytest.MonkeyPatch) -> None:
    assert RmqLite.attach(echo).request("GET", "/") == ""
    monkeypatch.setenv("RMQ_LITE_WEB", echo)
    monkeypatch.setenv("RMQ_LITE_WEB_TOKEN", "secret")
    assert RmqLite.connect().request("GET", "/") == "Bearer secret"
    assert RmqLite.attach(echo).request("GET", "/") == "Bearer secret"
    assert RmqLite.attach(echo, token="口令").request("GET", "/") == "Bearer 口令"


def test_https_never_falls_back_to_plain_text(echo: str) -> None:
    with pytest.raises(ConnectionError, match="SSL"):
        RmqLite.attach(echo.replace("http:", "https:"), token="secret").request("GET", "/")


def test_response_of_another_program_is_named(echo: str) -> None:
    with pytest.raises(ConnectionError, match="status 501 without JSON"):
        RmqLite.attach(echo).request("DELETE", "/faults")


def test_attached_server_outlives_close(rmq_lite: RmqLite) -> None:
    with RmqLite.attach(rmq_lite.web + "/", namesrv=rmq_lite.namesrv, grpc=rmq_lite.grpc) as attached:
        assert attached.env == {name: value for name, value in rmq_lite.env.items() if name != "RMQ_LITE_BROKER"}
        attached.send("Orders", "two books")
    rmq_lite.await_("Orders")


@pytest.mark.parametrize("web", ["", "localhost:8082", "http://", "ftp://localhost"])
def test_attach_needs_a_url(web: str) -> None:
    with pytest.raises(ValueError, match="must look like http://localhost:8082"):
        RmqLite.attach(web)
