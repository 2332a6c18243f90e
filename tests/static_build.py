"""Checks that RMQ_LITE_BIN has neither of the two costs that a static Linux build gets by default (ADR 20)."""

import os
import sys
import tempfile
import unittest
from pathlib import Path

from benches.servers import RmqLite

BINARY = Path(os.environ["RMQ_LITE_BIN"]).absolute()
# The binary has no symbols. This is `rep movsq` and the loop of single `movsb` after it.
MUSL_MEMCPY = bytes.fromhex("f348a5 83e207 7405 a4")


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
