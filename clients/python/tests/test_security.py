"""A server with access control."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from rmq_lite import Refused, RmqLite

BINARY = os.environ.get("RMQ_LITE_BIN") or "rmq-lite"


def test_secured_server(tmp_path: Path) -> None:
    acl = tmp_path / "acl.yml"
    acl.write_text("users: [{name: app, policies: [{resource: Topic:orders, actions: Pub}]}]")
    with RmqLite.start(users={"app": "env:秘密"}, acl=acl) as rmq:
        assert (rmq.access_key, rmq.secret_key) == ("app", "env:秘密")
        rmq.reset()
        subprocess.run([BINARY, "send", "orders", "x"], env={**os.environ, **rmq.env}, check=True)
        for allow in None, {"Topic:audit": ["Pub"]}:
            rmq.create_user("auditor", "other", allow)
        auditor = RmqLite.attach(rmq.web)
        auditor.access_key, auditor.secret_key = "auditor", "other"
        auditor.send("audit", "x")
        with pytest.raises(Refused):
            auditor.send("orders", "x")

    inner = "from rmq_lite import RmqLite; rmq = RmqLite.join_or_start(); rmq.reset(); assert rmq.secret_key == 's'"
    subprocess.run([BINARY, "run", "--user", "app:s", "--acl", acl, "--", sys.executable, "-c", inner], check=True)


def test_security_flags() -> None:
    with RmqLite.start("--user", "app:pass:s", "--tls", "enforcing") as rmq:
        assert (rmq.access_key, rmq.secret_key, rmq.env["ROCKETMQ_PRODUCER_SECRET_KEY"]) == ("app", "s", "s")
        rmq.reset()
