"""Messages, durations, seeds and states as a Python programmer writes them."""

import json
from pathlib import Path

import pytest
from rocketmq import ClientConfiguration, Credentials, FilterExpression, SimpleConsumer

from rmq_lite import RmqLite, Unmet

SEED = "# 注释\n- topic: Orders\n  body: Grüße 订单\n"


def test_dict_body_and_single_key(rmq_lite: RmqLite) -> None:
    body = {"id": 2**63 + 1, "price": 1.5, "title": "订单", "timeout": 5}
    rmq_lite.send("Orders", body, key=42)
    [order] = rmq_lite.await_("Orders", key=42, body_contains="订单", timeout=5)
    assert (json.loads(order["body"]), order["keys"]) == (body, ["42"])


def test_properties_are_found_as_they_were_sent(rmq_lite: RmqLite) -> None:
    rmq_lite.send("Orders", {"id": 42}, properties={"count": 1, "paid": True, "region": "eu"})
    assert len(rmq_lite.await_("Orders", property={"count": 1, "paid": True, "region": "eu"}, body_contains=42)) == 1


def test_seed_warnings_are_logged(rmq_lite: RmqLite, caplog: pytest.LogCaptureFixture) -> None:
    rmq_lite.seed([{"kind": "message", "topic": "Orders", "body": "PAID"}])
    assert "is read as base64" in caplog.text


def test_numbers_are_seconds(rmq_lite: RmqLite) -> None:
    with pytest.raises(Unmet, match="after 20ms"):
        rmq_lite.await_("Orders", timeout=0.02)
    rmq_lite.send("Orders", "later", delay=3600)
    assert rmq_lite.clock.advance(7200, wait=False)["deliveries"] == 1
    assert rmq_lite.clock.reset()["skew_ms"] == 0
    assert rmq_lite.faults.add("slow", then={"delay": 2})["then"] == {"delay": "2s"}
    rmq_lite.idle(timeout=5)


def test_seed_takes_text_files_and_lists(rmq_lite: RmqLite, tmp_path: Path) -> None:
    file = tmp_path / "seed.yaml"
    file.write_text(SEED)
    for seed in SEED, SEED.encode(), file, str(file), [{"topic": "Orders", "body": "Grüße 订单"}]:
        rmq_lite.reset(seed=False)
        rmq_lite.seed(seed)
        assert [order["body"] for order in rmq_lite.expect("Orders", settle=0.001)] == ["Grüße 订单"]
    with pytest.raises(FileNotFoundError):
        rmq_lite.seed(str(tmp_path / "missing.yaml"))


def test_failure_has_the_doctors_finding(rmq_lite: RmqLite) -> None:
    server = ClientConfiguration(rmq_lite.grpc, Credentials(), request_timeout=60)
    billing = SimpleConsumer(server, "billing", {"Orders": FilterExpression("paid")}, await_duration=1)
    billing.startup()
    try:
        rmq_lite.send("Orders", "two books", tag="PAID")
        assert not billing.receive(1, 15)
        [order] = rmq_lite.await_("Orders", group="billing", state="filtered", timeout=60)
        assert order["groups"] == [{"group": "billing", "state": "filtered"}]
        with pytest.raises(Unmet, match="doctor .*PAID"):
            rmq_lite.await_("Orders", group="billing", state="consumed", timeout=0.001)
    finally:
        billing.shutdown()
