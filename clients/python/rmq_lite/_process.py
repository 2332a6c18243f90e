"""Finds the executable, and starts and stops a server's process."""

import importlib.metadata
import json
import os
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from . import _security

# Most characters of unexpected output that an error shows.
_QUOTED_MAX = 200
# Without a reference, the garbage collector would close a server's standard input, which stops it.
_running: set[subprocess.Popen[bytes]] = set()


def start(flags: Sequence[str], variables: Mapping[str, str]) -> tuple[dict[str, str], subprocess.Popen[bytes]]:
    """Starts a server that runs until :func:`stop` or this process ends. Returns its variables and process."""
    named = os.environ.get("RMQ_LITE_BIN")
    binary = named or _bundled_binary() or "rmq-lite"
    label = f"{binary} (from RMQ_LITE_BIN)" if named else binary
    creationflags = 0
    if sys.platform == "win32":
        creationflags = subprocess.CREATE_NEW_PROCESS_GROUP
    try:
        process = subprocess.Popen(
            [binary, "start", *_default_flags(flags), *flags],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            env={"RMQ_LITE_LOG": "error", **os.environ, **variables},
            # Ctrl-C is for the tests, which may still need the server to end well.
            start_new_session=True,
            creationflags=creationflags,
        )
    except OSError as cause:
        if named:
            reason = "it is a directory" if os.path.isdir(named) else cause.strerror
            raise FileNotFoundError(
                f"cannot run {label}: {reason}; set the variable to the rmq-lite executable, or unset it"
            ) from cause
        raise FileNotFoundError(
            f"cannot run {binary}: add rmq-lite to your PATH, or set RMQ_LITE_BIN to the executable; "
            "the wheels that `make dist` builds include it"
        ) from cause
    assert process.stdin and process.stdout
    with process.stdout as output:
        ready = output.readline()
    with suppress(ValueError, KeyError, TypeError):
        printed = json.loads(ready)
        if isinstance(printed["env"], dict):
            env = _security.client_variables(printed)
            _running.add(process)
            return env, process
    process.stdin.close()
    if ready:
        # Another program need not stop when its standard input closes.
        process.kill()
        process.wait()
        line = ready.decode(errors="replace").strip()[:_QUOTED_MAX]
        raise RuntimeError(f"{label} printed {line!r} instead of the server's addresses; check that it is rmq-lite")
    code = process.wait()
    raise RuntimeError(f"{label} exited with code {code} during startup; see its standard error")


def stop(process: subprocess.Popen[bytes]) -> None:
    """Stops a server and waits for its exit."""
    # A forked worker keeps the pipe open, so closing it is not enough. In such a worker `terminate` does nothing,
    # because the server is not its child. On Windows it kills, which would leave the data behind.
    if sys.platform != "win32":
        process.terminate()
        # After the pipe has closed, the signal would be a second request to stop, which skips the draining.
        process.wait()
    if process.stdin:
        process.stdin.close()
    process.wait()
    _running.discard(process)


def _default_flags(flags: Sequence[str]) -> list[str]:
    """Returns the library's flags, except those that the server would reject beside the caller's."""
    given = {str(flag).partition("=")[0] for flag in flags}
    if "--data-dir" in given:
        given.add("--ephemeral")
    # The system closes standard input however the test process ends, also by a signal.
    return [flag for flag in ("--ephemeral", "--free-ports", "--json", "--until-stdin-closes") if flag not in given]


def _bundled_binary() -> str | None:
    """Returns the executable that was installed from the wheel. Its directory need not be in PATH."""
    name = "rmq-lite.exe" if sys.platform == "win32" else "rmq-lite"
    with suppress(importlib.metadata.PackageNotFoundError):
        for file in importlib.metadata.files("rmq-lite") or []:
            if file.name == name and Path(file.locate()).is_file():
                return str(file.locate())
    # `pip install --target` moves the scripts after it has recorded their paths.
    beside = Path(__file__).parent.parent / "bin" / name
    return str(beside) if beside.is_file() else None
