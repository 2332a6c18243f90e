"""Makes every server pay the same for a fresh page. Linux only.

A hypervisor may take back large blocks of free memory, and a page from such a block costs several times as much as one from
the small blocks that it leaves. Those are few, so whichever server came first would look faster than it is under a lasting load.
"""

import contextlib
import mmap
import os
from collections.abc import Callable, Iterator
from pathlib import Path

# Linux reports free blocks of 2⁹ pages and more to the hypervisor.
REPORTED_ORDER = 9


def small_blocks_bytes() -> int:
    zones = (line.split()[4:] for line in Path("/proc/buddyinfo").read_text().splitlines())
    return mmap.PAGESIZE * sum(int(count) << order for zone in zones for order, count in enumerate(zone[:REPORTED_ORDER]))


@contextlib.contextmanager
def ballast() -> Iterator[Callable[[], None]]:
    """Yields a function that occupies the small free blocks until the context ends, up to a quarter of all memory."""
    room = os.sysconf("SC_PHYS_PAGES") * mmap.PAGESIZE // 4
    with contextlib.ExitStack() as stack:

        def occupy() -> None:
            nonlocal room
            if size := min(small_blocks_bytes(), room):
                stack.enter_context(mmap.mmap(-1, size, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | mmap.MAP_POPULATE))
                room -= size

        yield occupy
