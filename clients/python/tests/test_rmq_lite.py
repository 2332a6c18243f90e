"""Tests of the helper with a real server, which RMQ_LITE_BIN or the PATH names, and with Apache's client."""

import os
import re
import subprocess
import sys
from datetime import datetime, timedelta, timezone
from http.client import HTTPConnection
from pathlib import Path

import pytest
from rocketmq import ClientConfiguration, ConsumeResult, Credentials, FilterExpression, MessageListener, PushConsumer

from rmq_lite import Refused, RmqLite, Unmet

pytest_plugins = ["pytester"]
BINARY = os.environ.get("RMQ_LITE_BIN") or "rmq-lite"


class FailsOnce(MessageListener):
    result = ConsumeResult.FAILURE

    def consume(self, message):
        result, self.result = self.result, ConsumeResult.SUCCESS
        return result


def refuses_to_connect(web):
    with pytest.raises(ConnectionError, match=f"cannot reach rmq-lite at {web}"):
        RmqLite({"NAMESRV_ADDR": "", "ROCKETMQ_ENDPOINTS": "", "RMQ_LITE_WEB": web}).request("GET", "/clock")
    return True


def test_consumer_is_followed_until_it_has_finished(rmq_lite):
    server = ClientConfiguration(rmq_lite.grpc, Credentials(), request_timeout=60)
    billing = PushConsumer(server, "billing", FailsOnce(), {"Orders": FilterExpression()})
    billing.startup()
    try:
        sent = rmq_lite.send("Orders", "two books")
        rmq_lite.await_("Orders", key=sent["id"], group="billing", state="retried", timeout="60s")
        [order] = rmq_lite.await_("Orders", group="billing", state="consumed", timeout="60s")
        assert (order["id"], order["body"], order["state"]) == (sent["id"], "two books", "consumed")
        assert rmq_lite.idle(group="billing") == ["billing"]
    finally:
        billing.shutdown()


def test_message_arrives_as_it_was_sent(rmq_lite):
    rmq_lite.send("Orders", "Grüße", tag="new", keys=["41", "42"], properties={"shop": "Köln"})
    [order] = rmq_lite.await_("Orders", tag="new", key="42", property={"shop": "Köln"}, body_contains="Grü")
    assert (order["body"], order["tag"], order["keys"]) == ("Grüße", "new", ["41", "42"])
    rmq_lite.send("Pictures", b"\xff\x00")
    [picture] = rmq_lite.await_("Pictures")
    assert (picture["body"], picture["body_encoding"]) == ("/wA=", "base64")


def test_cursor_leaves_out_what_was_before(rmq_lite):
    rmq_lite.send("Orders", "old")
    old = rmq_lite.await_("Orders")
    rmq_lite.send("Orders", "new")
    assert [message["body"] for message in rmq_lite.await_("Orders", since=old.cursor)] == ["new"]
    assert rmq_lite.await_("Orders").matched == 2


def test_wait_in_vain_tells_what_came_instead(rmq_lite):
    other = rmq_lite.send("Orders", "two books", keys=["41"])
    with pytest.raises(AssertionError, match='latest mismatch: .*"42"') as failure:
        rmq_lite.await_("Orders", key="42", timeout=timedelta(milliseconds=1))
    assert other["id"] in str(failure.value)
    assert failure.value.problem["others"][0]["id"] == other["id"]


def test_violated_expectation_tells_why(rmq_lite):
    for body in "first", "second":
        rmq_lite.send("Orders", body, keys=["42"])
    assert len(rmq_lite.expect("Orders", count=2, unique="body", settle="1ms")) == 2
    with pytest.raises(Unmet, match="have the same key") as failure:
        rmq_lite.expect("Orders", unique="key", settle="1ms")
    assert len(failure.value.problem["violations"]) == 1


def test_mistake_is_no_failed_assertion(rmq_lite):
    with pytest.raises(Refused, match="unknown field `tags`") as mistake:
        rmq_lite.await_("Orders", tags="new")
    assert not isinstance(mistake.value, AssertionError)


def test_time_passes_on_demand(rmq_lite):
    def in_three_hours():
        now = datetime.fromtimestamp(rmq_lite.request("GET", "/clock")["now_ms"] / 1000, timezone.utc)
        return rmq_lite.clock.to(now + timedelta(hours=3))

    with pytest.raises(AssertionError, match="nothing is scheduled"):
        rmq_lite.clock.advance_to_next("delayed")
    for journey in lambda: rmq_lite.clock.advance(timedelta(hours=2)), rmq_lite.clock.advance_to_next, in_three_hours:
        sent = rmq_lite.send("Reminders", "pay", delay=timedelta(hours=2))
        rmq_lite.expect("Reminders", key=sent["id"], none=True, settle="1ms")
        assert journey()["deliveries"] == 1
        rmq_lite.await_("Reminders", key=sent["id"])


def test_clock_stands_still(rmq_lite):
    frozen = rmq_lite.clock.freeze()
    assert rmq_lite.request("GET", "/clock")["now_ms"] == frozen["now_ms"]
    rmq_lite.clock.freeze(False)


def test_reset_empties_the_server(rmq_lite):
    rmq_lite.send("Orders", "two books")
    rmq_lite.reset(keep=["topics"])
    rmq_lite.expect("Orders", none=True, settle="1ms")


def test_snapshot_is_restored(rmq_lite):
    rmq_lite.send("Orders", "kept")
    rmq_lite.snapshot("one order")
    rmq_lite.send("Orders", "forgotten")
    rmq_lite.restore("one order")
    assert [order["body"] for order in rmq_lite.expect("Orders", settle="1ms")] == ["kept"]


def test_export_can_be_seeded(rmq_lite):
    rmq_lite.send("Orders", "two books", keys=["42"])
    lines = rmq_lite.export()
    rmq_lite.reset()
    rmq_lite.seed(lines)
    assert [order["keys"] for order in rmq_lite.expect("Orders", settle="1ms")] == [["42"]]


def test_faults_are_listed_until_they_are_removed(rmq_lite):
    for name in "busy", "slow / lame":
        rmq_lite.faults.add(name, at={"topic": "Orders"}, when={"times": 1}, then={"delay": timedelta(seconds=1)})
    rules = {rule["name"]: rule for rule in rmq_lite.faults.list()}
    assert (rules["busy"]["at"]["topic"], rules["busy"]["hits"]) == ("Orders", 0)
    rmq_lite.faults.remove("slow / lame")
    assert [rule["name"] for rule in rmq_lite.faults.list()] == ["busy"]
    rmq_lite.faults.remove()
    assert rmq_lite.faults.list() == []


def test_doctor_finds_a_client_at_the_wrong_port(rmq_lite):
    lost = HTTPConnection(rmq_lite.namesrv)
    lost.request("GET", "/")
    lost.getresponse()
    lost.close()
    assert any("HTTP" in finding["detail"] and finding["remedy"] for finding in rmq_lite.doctor())


def test_server_of_ones_own_ends_with_its_block():
    with RmqLite.start("--slave") as rmq:
        assert rmq.request("GET", "/clock")["skew_ms"] == 0
        assert rmq.env["NAMESRV_ADDR"] == rmq.namesrv
    assert refuses_to_connect(rmq.web)
    rmq.close()


@pytest.mark.parametrize("end", ["", "os._exit(1)", "os.kill(os.getpid(), 9)"])
def test_server_ends_with_the_test_process(end):
    code = f"import os, rmq_lite; rmq = rmq_lite.RmqLite.start(); print(rmq.web, flush=True); {end}"
    # The server has the same standard error, so this waits for the end of both.
    ended = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=120)
    assert refuses_to_connect(ended.stdout.strip())


def test_server_that_cannot_start_says_so(monkeypatch, capfd):
    with pytest.raises(RuntimeError, match="exited with code 2 during startup"):
        RmqLite.start("--no-such-flag")
    assert "--no-such-flag" in capfd.readouterr().err
    monkeypatch.setenv("RMQ_LITE_BIN", "")
    monkeypatch.setenv("PATH", "/nowhere")
    monkeypatch.setattr("rmq_lite._process._bundled_binary", lambda: None)
    with pytest.raises(FileNotFoundError, match="^cannot run rmq-lite: add rmq-lite to your PATH, or"):
        RmqLite.start()


def test_server_around_the_tests_is_used(monkeypatch):
    code = "import rmq_lite; rmq = rmq_lite.RmqLite.connect(); rmq.send('Orders', 'x'); rmq.close(); rmq.await_('Orders')"
    subprocess.run([BINARY, "run", "--", sys.executable, "-c", code], check=True, timeout=120)
    monkeypatch.delenv("RMQ_LITE_WEB", raising=False)
    with pytest.raises(RuntimeError, match="rmq-lite run"):
        RmqLite.connect()


def test_readme(pytester):
    """The first test passes as it stands there, and one that fails ends in its own line."""
    readme = Path(__file__).parent.with_name("README.md").read_text("utf-8")
    pytester.makeconftest(Path(__file__).with_name("conftest.py").read_text())
    pytester.makepyfile(test_first=re.search("```python\n(.*?)```", readme, re.DOTALL).group(1))
    pytester.makepyfile(test_second="def test(rmq_lite):\n    rmq_lite.await_('Orders', timeout='1ms')")
    result = pytester.runpytest_subprocess()
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["test_second.py:2: Unmet"])
