"""Starting and stopping the server's process."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from rmq_lite import RmqLite

BINARY = os.environ.get("RMQ_LITE_BIN") or "rmq-lite"
needs_fork = pytest.mark.skipif(not hasattr(os, "fork"), reason="this system has no fork")


@needs_fork
def test_close_stops_the_server_while_a_forked_worker_lives() -> None:
    code = """
import os, rmq_lite
rmq = rmq_lite.RmqLite.start()
reader, writer = os.pipe()
if os.fork() == 0:
    os.close(writer)
    os.read(reader, 1)  # until the parent exits
    os._exit(0)
rmq.close()
print(rmq.web)
"""
    web = subprocess.check_output([sys.executable, "-c", code], text=True, timeout=120).strip()
    with pytest.raises(ConnectionError):
        RmqLite.attach(web).doctor()


@needs_fork
@pytest.mark.parametrize("prefix", [[], [BINARY, "run", "--"]], ids=["started", "leased"])
def test_close_in_a_forked_worker_leaves_the_server_to_its_parent(prefix: list[str]) -> None:
    code = """
import os, rmq_lite
with rmq_lite.RmqLite.join_or_start() as first, rmq_lite.RmqLite.join_or_start() as second:
    if os.fork() == 0:
        second.close()
        os._exit(0)
    os.wait()
    second.send("Orders", "still running")
"""
    subprocess.run([*prefix, sys.executable, "-c", code], check=True, timeout=120)


@pytest.mark.parametrize("prefix", [[], [BINARY, "run", "--"]], ids=["started", "leased"])
def test_garbage_collection_leaves_the_server_running(prefix: list[str]) -> None:
    code = """
import gc, warnings, rmq_lite
# The server would stop some time after its pipe or socket closes, but Python warns about that at once.
with warnings.catch_warnings(record=True) as caught:
    warnings.simplefilter("always", ResourceWarning)
    addresses = [rmq_lite.RmqLite.join_or_start().web for _ in range(2)]
    gc.collect()
assert not caught, [str(warning.message) for warning in caught]
for web in addresses:
    rmq_lite.RmqLite.attach(web).doctor()
"""
    subprocess.run([*prefix, sys.executable, "-c", code], check=True, timeout=120)


@pytest.mark.parametrize("flag", ["--ephemeral", "--free-ports", "--json", "--until-stdin-closes", "--log=warn"])
def test_caller_may_pass_a_flag_that_the_library_sets(flag: str) -> None:
    with RmqLite.start(flag) as rmq:
        assert rmq.doctor() == []


def test_data_dir_keeps_messages_for_the_next_server(tmp_path: Path) -> None:
    with RmqLite.start("--data-dir", str(tmp_path)) as rmq:
        rmq.send("Orders", "kept")
    with RmqLite.start(f"--data-dir={tmp_path}") as rmq:
        assert [order["body"] for order in rmq.await_("Orders")] == ["kept"]


def test_headless_server_says_that_it_has_no_http_api() -> None:
    with RmqLite.start("--headless") as rmq, pytest.raises(RuntimeError, match="--headless"):
        rmq.doctor()


@pytest.mark.parametrize("name", ["missing", "directory", "text"])
def test_unusable_executable_names_the_variable(name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "directory").mkdir()
    (tmp_path / "text").touch()
    monkeypatch.setenv("RMQ_LITE_BIN", str(tmp_path / name))
    with pytest.raises(FileNotFoundError, match=rf"{name} \(from RMQ_LITE_BIN\): .+; set the variable"):
        RmqLite.start("--slave")


@pytest.mark.skipif(sys.platform == "win32", reason="runs a shell script")
@pytest.mark.parametrize("line", ["hello", "{}", "null", '{"env": 1}'])
def test_other_program_is_reported_and_killed(line: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    program = tmp_path / "other"
    program.write_text(f"#!/bin/sh\necho $$ > \"$0.pid\"\necho '{line}'\nexec tail -f /dev/null\n")
    program.chmod(0o755)
    monkeypatch.setenv("RMQ_LITE_BIN", str(program))
    with pytest.raises(RuntimeError, match=r"\(from RMQ_LITE_BIN\) printed .+ instead of"):
        RmqLite.start("--slave")
    with pytest.raises(ProcessLookupError):
        os.kill(int((tmp_path / "other.pid").read_text()), 0)


def test_strict_starts_a_strict_server() -> None:
    with RmqLite.start("--strict") as rmq:
        rmq.request("POST", "/messages", {"topic": "orders", "body": "x"})
        assert "relied on no convenience" in rmq.request("GET", "/doctor?provision=true")["provision"]
