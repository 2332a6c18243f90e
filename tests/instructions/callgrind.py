"""Runs rmq-lite under Callgrind, and reads the instruction count of its Tokio worker."""

import re
import sys
from pathlib import Path

from benches.servers import RmqLite
from benches.system import Failure, run


class ProfiledServer(RmqLite):
    def __init__(self, work: Path, binary: Path) -> None:
        super().__init__(work, binary, ephemeral=False)
        self.environment["TOKIO_WORKER_THREADS"] = "1"
        self.vgdb_prefix = f"--vgdb-prefix={self.home}/vgdb"
        valgrind = ["valgrind", "--tool=callgrind", "--separate-threads=yes", "--callgrind-out-file=counts", self.vgdb_prefix]
        self.command = [sys.executable, Path(__file__).with_name("without_auxv.py"), *valgrind, *self.command]

    def take_count(self) -> int:
        """Returns the instructions of the busiest thread since the previous call."""
        run(["vgdb", self.vgdb_prefix, f"--pid={self.pids[0]}", "dump"], limit=60)
        counts = []
        for dump in self.home.glob("counts.*"):
            counts += re.findall(r"^totals: (\d+)", dump.read_text(errors="replace"), re.MULTILINE)
            dump.unlink()
        if not counts:
            raise Failure("Callgrind wrote no counts")
        return max(map(int, counts))
