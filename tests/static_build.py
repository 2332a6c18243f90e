"""Checks that RMQ_LITE_BIN has none of the costs that a static Linux build gets by default (ADR 20 and ADR 21)."""

import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

from benches.servers import RmqLite

BINARY = Path(os.environ["RMQ_LITE_BIN"]).absolute()
# The binary has no symbols. This is `rep movsq` and the loop of single `movsb` after it.
MUSL_MEMCPY = bytes.fromhex("f348a5 83e207 7405 a4")


def readelf(flag):
    return subprocess.check_output(["readelf", "--wide", flag, BINARY], text=True)


class StaticBuild(unittest.TestCase):
    def test_musls_memcpy_is_not_linked(self):
        self.assertEqual(BINARY.read_bytes().find(MUSL_MEMCPY), -1)

    @unittest.skipUnless(sys.platform == "linux", "reads /proc")
    def test_the_allocator_asks_for_no_huge_pages(self):
        with tempfile.TemporaryDirectory() as work, RmqLite(Path(work), BINARY, ephemeral=True) as server:
            lines = Path(f"/proc/{server.pids[0]}/smaps").read_text().splitlines()
        flags = {flag for line in lines if line.startswith("VmFlags:") for flag in line.split()}
        self.assertIn("rd", flags)
        self.assertNotIn("hg", flags)

    @unittest.skipUnless(sys.platform == "linux", "reads /proc")
    def test_a_command_under_run_may_still_use_huge_pages(self):
        command = ["grep", "THP_enabled", "/proc/self/status"]
        self.assertEqual(subprocess.check_output([BINARY, "run", "--", *command]), subprocess.check_output(command))

    @unittest.skipUnless(sys.platform == "linux", "reads an ELF file")
    def test_calls_between_crates_are_direct(self):
        # An indirect call needs 8 bytes there for its function, and there are tens of thousands.
        size = re.search(r" \.got +PROGBITS +\w+ \w+ (\w+)", readelf("--sections"))[1]
        self.assertLess(int(size, 16), 64 << 10, "was it built with RUSTFLAGS, which override .cargo/config.toml?")

    @unittest.skipUnless(sys.platform == "linux", "reads an ELF file")
    def test_it_has_no_symbol_table(self):
        self.assertNotIn(".symtab", readelf("--sections"))

    @unittest.skipUnless(sys.platform == "linux", "reads an ELF file")
    def test_relocated_addresses_are_read_only(self):
        self.assertIn("GNU_RELRO", readelf("--segments"))
        self.assertRegex(readelf("--dynamic"), "BIND_NOW|no dynamic section")
