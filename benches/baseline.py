"""Builds the earlier release that startup and topic creation are compared with."""

import shutil
import subprocess
import tempfile
from pathlib import Path

from .system import CACHE, ROOT, log, run

COMMIT = "321436508cc32f1a20b33b867b51107b0ea6fb3d"


def build() -> Path:
    """Returns the cached executable, building it from the git history if it is missing."""
    binary = CACHE / f"rmq-lite-{COMMIT[:7]}"
    if not binary.exists():
        log(f"building release {COMMIT[:7]} as the baseline; this happens once")
        # Outside the checkout, where Cargo would take the sources for a part of this workspace.
        with tempfile.TemporaryDirectory() as directory:
            source = Path(directory)
            run(["git", "-C", ROOT, "archive", "--output", source / "source.tar", COMMIT])
            run(["tar", "-C", source, "-xf", source / "source.tar"])
            # That release's `release` profile is fully optimized, like today's `dist`.
            command = ["cargo", "build", "--release", "--locked", "--bin", "rmq-lite", "--target-dir", "target"]
            subprocess.run(command, cwd=source, check=True)
            shutil.copy(source / "target/release/rmq-lite", binary.with_suffix(".tmp"))
        binary.with_suffix(".tmp").replace(binary)
    return binary
