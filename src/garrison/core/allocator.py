"""Makes the C library return freed memory to the system. With another library than glibc, the functions do nothing.

After it has freed one large block, glibc keeps up to twice that size in each thread's arena. One password hash thus
cost a node 16 MB for good. And `malloc_trim` leaves the free end of each arena but the first, so a node's memory rose
whenever one of its many threads had a larger task than before.
"""

from __future__ import annotations

import ctypes
import sys
from contextlib import suppress

MAX_HEAP_BLOCK_BYTES = 2 << 20
"""A larger block is mapped alone, and unmapped when it is freed. Batches of events and records are smaller."""

MAX_KEPT_BYTES = 4 << 20
"""The most free memory that stays at the end of the arena."""

_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD, _M_ARENA_MAX = -1, -3, -8


def limit_kept_memory() -> None:
    """Set fixed limits for the freed memory that this process keeps. Call this before it starts a thread."""
    with suppress(AttributeError):
        set_option = ctypes.CDLL(None).mallopt
        set_option(_M_MMAP_THRESHOLD, MAX_HEAP_BLOCK_BYTES)
        set_option(_M_TRIM_THRESHOLD, MAX_KEPT_BYTES)
        # One arena is enough, because Python's threads share the GIL, and the core has its own allocator.
        set_option(_M_ARENA_MAX, 1)


def release_free_memory() -> None:
    """Return the free pages between used blocks too. Call this after work that made many temporary blocks."""
    with suppress(AttributeError):
        ctypes.CDLL(None).malloc_trim(ctypes.c_size_t(0))
    if (
        core := sys.modules.get("garrison_core")
    ) is not None:  # it has its own allocator, and an agent lacks it
        core.release_free_memory()
