"""Child processes, their CPU time and memory, free ports and bounded waits. Linux only."""

import contextlib
import http.client
import os
import random
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

Word = str | int | float | Path

ROOT = Path(__file__).resolve().parent.parent
TARGET = ROOT / os.environ.get("CARGO_TARGET_DIR", "target")
CACHE = TARGET / "bench"
LOOPBACK = "127.0.0.1"
# The user's own credentials and server settings must not reach the servers or the load.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith(("RMQ_LITE_", "ROCKETMQ_", "NAMESRV_"))}


class Failure(Exception):
    """A server or a load did not do what the measurement needs."""


# Errors that fail one measurement and let the others continue.
FAILURES = (Failure, OSError, ValueError, LookupError, ArithmeticError, subprocess.SubprocessError, http.client.HTTPException)


def log(text: str) -> None:
    print(text, file=sys.stderr, flush=True)


def words(command: Iterable[Word]) -> list[str]:
    return [str(word) for word in command]


def run(command: Sequence[Word], limit: float = 180, environment: dict[str, str] = ENVIRONMENT) -> str:
    """Runs a command and returns its standard output."""
    return run_to_end(command, limit, environment).stdout


def run_to_end(
    command: Sequence[Word], limit: float = 180, environment: dict[str, str] = ENVIRONMENT
) -> subprocess.CompletedProcess[str]:
    """Runs a command that must succeed, and returns both of its outputs."""
    done = subprocess.run(words(command), env=environment, capture_output=True, text=True, timeout=limit)
    if done.returncode != 0:
        reason = (done.stderr.strip() or done.stdout.strip())[-400:]
        raise Failure(f"{Path(str(command[0])).name} exited with {done.returncode}: {reason}")
    return done


def kill(process: subprocess.Popen[bytes]) -> None:
    process.kill()
    process.wait()


def remove_tree(root: Path) -> None:
    """Deletes a directory on 16 threads. On a disk mounted with `discard`, each queue file takes milliseconds."""
    level = [root] if root.exists() else []
    while 0 < len(level) < 64:
        level = [child for parent in level for child in parent.iterdir() if child.is_dir() and not child.is_symlink()]
    with ThreadPoolExecutor(16) as pool:
        pool.map(shutil.rmtree, level)
    shutil.rmtree(root, ignore_errors=True)


def cpu_us(pids: Iterable[int]) -> float:
    """Returns the user and system time of all threads of these processes, with nanosecond resolution."""
    # The clock ID that clock_getcpuclockid(3) returns; Python has no binding for that function.
    return sum(time.clock_gettime_ns(~pid << 3 | 2) for pid in pids) / 1_000


def compiler_cpu_us(pids: Iterable[int]) -> float:
    """Returns the CPU time of the JVM's just-in-time compiler threads in these processes."""
    total_ns = 0
    for task in (task for pid in pids for task in Path(f"/proc/{pid}/task").iterdir()):
        # A thread may end meanwhile.
        with contextlib.suppress(OSError):
            if "CompilerThre" in (task / "comm").read_text():
                total_ns += int((task / "schedstat").read_text().split()[0])
    return total_ns / 1_000


def anonymous_kib(pids: Iterable[int]) -> int:
    return sum(int(Path(f"/proc/{pid}/status").read_text().split("RssAnon:")[1].split()[0]) for pid in pids)


def await_quiet(pids: Sequence[int], limit: float) -> None:
    """Waits until the processes use less than 15 % of a core for 0.1 s, or for `limit` seconds."""
    deadline = time.monotonic() + limit
    while time.monotonic() < deadline:
        before = cpu_us(pids)
        time.sleep(0.1)
        if cpu_us(pids) - before < 15_000:
            return


def elapsed_ms(work: Callable[[], object]) -> float:
    began = time.perf_counter()
    work()
    return (time.perf_counter() - began) * 1_000


def until[T](what: str, attempt: Callable[[], T | None], limit: float = 90) -> T:
    """Returns the first true result, retrying after an `OSError`. Pauses for 1 ms or 1 % of the time so far."""
    began, reason = time.perf_counter(), ""
    while (spent := time.perf_counter() - began) < limit:
        try:
            if result := attempt():
                return result
        except OSError as error:
            reason = f" ({error})"
        time.sleep(max(0.001, spent / 100))
    raise Failure(f"waited {limit} s for {what}{reason}")


_assigned_ports: set[int] = set()


def free_port() -> int:
    """Returns a port P for which P-2 to P+1 are free, as a broker needs.

    It is below the ephemeral range, so that no outgoing connection takes it while its server is down.
    """
    for _ in range(200):
        port = random.randrange(12_002, 30_000, 4)
        with contextlib.suppress(OSError):
            for neighbor in range(port - 2, port + 2):
                socket.create_server((LOOPBACK, neighbor)).close()
            if port not in _assigned_ports:
                _assigned_ports.add(port)
                return port
    raise Failure("no free port between 12000 and 30000")
