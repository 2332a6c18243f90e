"""The fixtures under `rmq-lite run`, with a real pytest in a subprocess."""

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from rmq_lite import RmqLite

BINARY = os.environ.get("RMQ_LITE_BIN") or "rmq-lite"
PYTEST = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider"]

SUITE = """
import os, pytest

@pytest.mark.parametrize("name", ["a/b", "订单", "passes"])
def test(rmq_lite, worker_id, name):
    with open("servers", "a") as servers:
        print(rmq_lite.web, file=servers)
    assert os.environ["RMQ_LITE_WEB"] == rmq_lite.web
    assert [fault["name"] for fault in rmq_lite.faults.list()] == ["busy"]
    rmq_lite.faults.remove()
    rmq_lite.send("Orders", f"{name} in {worker_id}")
    bodies = sorted(it["body"] for it in rmq_lite.expect("Orders", settle=0.001))
    assert bodies == sorted(["seeded", f"{name} in {worker_id}"])
    assert name == "passes", "fails on purpose"
"""


def run(directory: Path, *command: str) -> subprocess.CompletedProcess[str]:
    """Runs a command under `run` with a seed, a fault and evidence. The file `own` gets the URL of run's server."""
    (directory / "seed.yaml").write_text("- topic: Orders\n  body: seeded\n")
    (directory / "faults.yaml").write_text("- name: busy\n  at: {topic: Other}\n  then: {code: SYSTEM_BUSY}\n")
    flags = ["--seed", "seed.yaml", "--fault", "faults.yaml", "--keep-on-fail", "kept"]
    shell = ["sh", "-c", 'echo "$RMQ_LITE_WEB" > own; exec "$@"', "sh"]
    words = [BINARY, "run", *flags, "--", *shell, *command]
    return subprocess.run(words, cwd=directory, capture_output=True, text=True, timeout=180, check=False)


def test_each_worker_has_the_seed_the_faults_and_its_evidence(tmp_path: Path) -> None:
    (tmp_path / "test_suite.py").write_text(SUITE)
    # Each of the two workers runs all three tests.
    done = run(tmp_path, *PYTEST, "-n", "2", "--dist", "each")
    assert "4 failed, 2 passed" in done.stdout, done.stdout + done.stderr
    assert done.stdout.count("E       AssertionError: fails on purpose") == 4, done.stdout
    assert (tmp_path / "own").read_text().strip() in (tmp_path / "servers").read_text().split()
    kept = {path.parent.name: path.read_text("utf-8") for path in tmp_path.glob("kept/*/tests/*/messages.txt")}
    bodies = sorted(body for text in kept.values() for body in re.findall(r": (.* in gw\d)", text))
    assert bodies == ["a/b in gw0", "a/b in gw1", "订单 in gw0", "订单 in gw1"]
    assert "a/b in" in kept["test_suite.py-test-a-b"]


def test_fixture_requested_by_name_leaves_evidence(tmp_path: Path) -> None:
    (tmp_path / "test_late.py").write_text("def test(request):\n    assert not request.getfixturevalue('rmq_lite')\n")
    done = run(tmp_path, *PYTEST)
    kept = [path.name for path in tmp_path.glob("kept/*/tests/*")]
    assert kept == ["test_late.py-test"], done.stdout + done.stderr


def test_readme_joins_the_server_of_run(tmp_path: Path) -> None:
    readme = Path(__file__).parent.with_name("README.md").read_text("utf-8")
    check = "    assert rmq_lite.web == open('own').read().strip()\n"
    check += "    rmq_lite.await_('Orders', body_contains='seeded')\n"
    shutil.copy(Path(__file__).with_name("conftest.py"), tmp_path)
    (tmp_path / "test_first.py").write_text(re.findall("```python\n(.*?)```", readme, re.DOTALL)[0] + check)
    done = run(tmp_path, *PYTEST)
    assert done.returncode == 0, done.stdout + done.stderr


def test_further_servers_are_seeded_copies(tmp_path: Path) -> None:
    code = """
import os
from rmq_lite import RmqLite
own = os.environ["RMQ_LITE_WEB"]
with RmqLite.start() as separate, RmqLite.join_or_start() as first, RmqLite.join_or_start() as second:
    assert first.web == own and len({own, second.web, separate.web}) == 3
    for server in separate, first, second:
        server.expect("Orders", count=1, settle=0.001)
        server.send("Orders", "more")
    first.close()
    with RmqLite.join_or_start() as third:
        assert third.web == own
        third.expect("Orders", count=1, settle=0.001)
        third.reset(seed=False)
        third.expect("Orders", none=True, settle=0.001)
assert os.environ["RMQ_LITE_WEB"] == own
"""
    done = run(tmp_path, sys.executable, "-c", code)
    assert done.returncode == 0, done.stderr


def test_server_in_the_environment_is_not_joined(rmq_lite: RmqLite, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv("RMQ_LITE_RUN", raising=False)
    for name, value in rmq_lite.env.items():
        monkeypatch.setenv(name, value)
    with RmqLite.join_or_start() as other:
        assert other.web != rmq_lite.web
