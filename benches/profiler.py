"""Samples processes with `perf`, and says how their CPU time divides between the kernel, the executable and the C library."""

import collections
import contextlib
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from .system import Failure, run_to_end, words

KERNEL, EXECUTABLE, LIBC = PARTS = ("kernel", "executable", "libc")
OTHER = "other"
# Not a multiple of the loads' fixed rates, or the samples would always hit the same step of a request.
SAMPLES_PER_SECOND = 9_973
KERNEL_ADDRESSES_FROM = 1 << 63
# An address, a function and, in parentheses, a file. The names of Rust functions and files can contain parentheses too.
SAMPLE = re.compile(r"\s*(?P<address>[0-9a-f]+) (?P<function>\S+) .*\)")
LOSS = re.compile(r"lost \d[^!\n]*")
LIBC_FILE = re.compile(r"/(libc\.so|libc-|ld-musl-)[^/]*$")


@dataclass
class Profile:
    """Counts of samples. A stripped executable has no function names, so only the kernel's are counted."""

    parts: dict[str, int] = field(default_factory=dict)
    kernel_functions: dict[str, int] = field(default_factory=dict)

    @property
    def samples(self) -> int:
        return sum(self.parts.values())

    def add(self, script: str, warnings: str, executable: Path) -> None:
        """Counts the lines of `perf script --fields ip,sym,dso`. Counts none if their shares would be wrong."""
        if loss := LOSS.search(warnings):
            raise Failure(f"perf {loss[0]}")
        samples = [(parse(line), count) for line, count in collections.Counter(script.splitlines()).items()]
        in_user_space = [(sample, count) for sample, count in samples if part_of(sample, executable) != KERNEL]
        without_file = sum(count for sample, count in in_user_space if sample.string.endswith(" ([unknown])"))
        if 2 * without_file > sum(count for _, count in in_user_space):
            raise Failure(f"perf found no file for most samples; use a path of ASCII characters instead of {str(executable)!r}")
        for sample, count in samples:
            part, function = part_of(sample, executable), sample["function"]
            self.parts[part] = self.parts.get(part, 0) + count
            if part == KERNEL and function != "[unknown]":
                self.kernel_functions[function] = self.kernel_functions.get(function, 0) + count


def parse(line: str) -> re.Match[str]:
    if sample := SAMPLE.fullmatch(line):
        return sample
    raise Failure(f"perf printed a line that is not a sample: {line!r}")


def part_of(sample: re.Match[str], executable: Path) -> str:
    if int(sample["address"], 16) >= KERNEL_ADDRESSES_FROM:
        return KERNEL
    if sample.string.endswith(f" ({executable})"):
        return EXECUTABLE
    return LIBC if LIBC_FILE.search(sample.string) else OTHER


def check() -> None:
    """Fails if perf cannot record here."""
    with sampling([os.getpid()], Profile()):
        pass


@contextlib.contextmanager
def sampling(pids: Sequence[int], profile: Profile) -> Iterator[None]:
    """Adds the samples of these processes to the profile. They must all run the same executable."""
    if not shutil.which("perf"):
        raise Failure("perf is missing; install linux-perf")
    executable = Path(f"/proc/{pids[0]}/exe").readlink()
    with tempfile.TemporaryDirectory() as directory:
        data, errors = Path(directory, "perf.data"), Path(directory, "errors")
        # On all cores, because a timer per process is reprogrammed at each context switch, which would count as kernel time.
        options = ["--all-cpus", "--event=cpu-clock", f"--freq={SAMPLES_PER_SECOND}", "--no-buildid", "--no-buildid-cache"]
        # A buffer for about ten seconds, in case the load keeps the disk busy. A larger one than the default needs root.
        options += ["--mmap-pages=4M"] if os.geteuid() == 0 else []
        # perf records for as long as `cat` runs, and its echo shows that the recording has begun.
        command = words(["perf", "record", *options, "--output", data, "--", "cat"])
        with (
            errors.open("wb") as stderr,
            subprocess.Popen(command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=stderr) as perf,
        ):
            assert perf.stdin and perf.stdout
            with contextlib.suppress(BrokenPipeError):
                perf.stdin.write(b"\n")
            if has_begun := perf.stdout.readline() == b"\n":
                yield
        if not has_begun or perf.returncode != 0:
            reason = " ".join(errors.read_text(errors="replace").split())[:300]
            raise Failure(f"perf could not record; it needs root or `sysctl kernel.perf_event_paranoid=0`: {reason}")
        only = ",".join(map(str, pids))
        script = run_to_end(["perf", "script", "--input", data, f"--pid={only}", "--fields=ip,sym,dso"])
        profile.add(script.stdout, script.stderr, executable)
