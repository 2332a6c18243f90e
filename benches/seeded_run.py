"""A user's test suite under `rmq-lite run --seed` that resets the server before each test, with and without `--keep-on-fail`."""

import contextlib
import json
import os
import subprocess
import time
from pathlib import Path

from .lab import Lab, Load
from .results import EPHEMERAL, Figures
from .rows import Row
from .servers import Api, Server, port_of
from .system import Failure, Word, kill, words

SEEDED_MESSAGES = 1_000
TOPICS_PER_TEST = 5


def run_tests(lab: Lab, *flags: Word) -> Figures:
    tests = lab.size(500)
    with Server(lab.work) as scratch, contextlib.ExitStack() as stack:
        seed = scratch.home / "seed.jsonl"
        seed.write_text((json.dumps({"topic": "seeded", "body": "x" * 1024}) + "\n") * SEEDED_MESSAGES)
        # The command waits while this process acts as its tests.
        command = words([lab.binary, "run", "--seed", seed, *flags, "--", "sh", "-c", "echo $RMQ_LITE_WEB; cat"])
        pipe = subprocess.PIPE
        process = subprocess.Popen(command, env=scratch.environment, cwd=scratch.home, stdin=pipe, stdout=pipe)
        stack.callback(kill, process)
        address = process.stdout.readline().decode() if process.stdout else ""
        if not address:
            raise Failure("`rmq-lite run` failed")
        began = time.perf_counter()
        with contextlib.closing(Api(port_of(address))) as api:
            for test in range(tests):
                api.call("POST", "reset", {})
                for topic in range(TOPICS_PER_TEST):
                    api.call("POST", "messages", {"topic": f"test-{test}-{topic}", "body": "x"})
        test_ms = (time.perf_counter() - began) * 1e3 / tests
        disk_mb = allocated_bytes(scratch.home) / 1e6
        process.communicate(timeout=60)
        return {"test_ms": test_ms, "disk_mb": disk_mb}


def allocated_bytes(directory: Path) -> int:
    """Leaves out the files that the server deletes meanwhile."""
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += Path(parent, name).stat().st_blocks * 512
    return total


def compare(lab: Lab) -> None:
    def turn() -> Figures:
        kept = run_tests(lab, "--keep-on-fail", "evidence")
        return kept | {"test_ratio": kept["test_ms"] / run_tests(lab)["test_ms"]}

    lab.alternate({EPHEMERAL: turn})


LOAD = Load(
    "keep-on-fail",
    compare,
    [
        Row("Reset to a seed of 1 MB and send to five new topics, with `--keep-on-fail`, ms", "test_ms"),
        Row("The same ÷ without that flag", "test_ratio", at_most=1.5),
        Row("Disk space after 500 such tests, MB", "disk_mb"),
    ],
)
