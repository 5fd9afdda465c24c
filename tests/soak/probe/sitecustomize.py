"""Reports the heaps of a Python process to the soak run and the leak run, which put this folder on PYTHONPATH.

A thread listens at the abstract socket `heap-probe-PID`. It answers the word `totals` or `holders` with a JSON object.
"""

from __future__ import annotations

import ctypes
import functools
import gc
import json
import os
import re
import signal
import socket
import struct
import subprocess
import sys
import threading
from collections import Counter, deque
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from types import FunctionType, ModuleType

_UNITS = {"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30}
_ARENA_BYTES, _ARENA_STATE_BYTES, _ARENA_HEADER_BYTES = 64 << 20, 2200, 48
_OUTPUT = ctypes.CFUNCTYPE(None, ctypes.c_char_p, ctypes.c_void_p)


class _MallocInfo(ctypes.Structure):
    """glibc's `struct mallinfo2`."""

    _fields_ = [
        (name, ctypes.c_size_t)
        for name in "arena ordblks smblks hblks hblkhd usmblks fsmblks uordblks fordblks keepcost".split()
    ]


def read_totals() -> dict[str, int]:
    """Return the bytes in use of each allocator, after a full collection of garbage."""
    gc.collect()
    info = _read_malloc_info()
    totals = {
        "Python": _read_small_objects().total() + info.uordblks + info.hblkhd,
        "free in glibc": info.fordblks,
    }
    if core_bytes := _read_mimalloc().get("core"):
        totals["core"] = core_bytes
    if asyncio := sys.modules.get("asyncio.tasks"):
        totals["tasks"] = len(asyncio._all_tasks if sys.version_info < (3, 12) else asyncio._scheduled_tasks)
    return totals


def _read_malloc_info() -> _MallocInfo:
    libc = ctypes.PyDLL(None)
    libc.mallinfo2.restype = _MallocInfo
    info: _MallocInfo = libc.mallinfo2()
    return info


def _read_small_objects() -> Counter[str]:
    """Return the bytes in use of each size of blocks in Python's own allocator."""
    libc, text = ctypes.PyDLL(None), ctypes.create_string_buffer(1 << 14)
    libc.fmemopen.restype = ctypes.c_void_p
    file = ctypes.c_void_p(libc.fmemopen(text, len(text), b"w"))
    libc._PyObject_DebugMallocStats(file)
    libc.fclose(file)
    rows = re.findall(r"^ *\d+ +(\d+) +\d+ +(\d+) +\d+$", text.value.decode(), re.MULTILINE)
    return Counter({f"blocks of {size} bytes in Python": int(size) * int(count) for size, count in rows})


def _read_glibc() -> Counter[str]:
    """Return the bytes in use of each size of blocks in glibc. No object leads to those of a C library."""
    sizes = Counter({"large blocks in glibc": _read_malloc_info().hblkhd})
    for heap in list(_copy_glibc_heaps()):
        place = 0
        while (size := struct.unpack_from("8xQ", heap, place)[0] & ~7) and place + size + 16 <= len(heap):
            place += size
            if heap[place + 8] & 1:  # the next block says whether this one is in use
                shown = size if size <= 8192 else f"up to {1 << (size - 1).bit_length()}"
                sizes[f"blocks of {shown} bytes in glibc"] += size
    return sizes


def _copy_glibc_heaps() -> Iterator[bytes]:
    """Yield each heap from its first block on. Source: `heap_info` and `malloc_state` of glibc 2.36."""
    maps = Path("/proc/self/maps").read_text()
    main = [
        int(end, 16) for span in re.findall(r"^(\w+)-(\w+) .*\[heap]$", maps, re.MULTILINE) for end in span
    ]
    yield ctypes.string_at(main[0], main[-1] - main[0])
    for span in re.findall(r"^(\w+)-(\w+) rw-p \w+ 00:00 0 *$", maps, re.MULTILINE):
        start, end = (int(address, 16) for address in span)
        if start % _ARENA_BYTES == 0:
            arena, _, size, mapped = struct.unpack("4Q", ctypes.string_at(start, 32))
            if arena % _ARENA_BYTES == _ARENA_HEADER_BYTES and size <= mapped <= end - start:
                is_first = arena == start + _ARENA_HEADER_BYTES
                first = -(-(_ARENA_HEADER_BYTES + is_first * _ARENA_STATE_BYTES) // 16) * 16
                yield ctypes.string_at(start + first, size - first)


def _read_mimalloc() -> dict[str, int]:
    """Return the bytes in use of each size of blocks in the core. The figures of a thread lag by up to 30 s."""
    if not (core := sys.modules.get("garrison_core.garrison_core")):
        return {}
    parts: list[bytes] = []
    _find_mimalloc_printer(str(core.__file__))(_OUTPUT(lambda text, _: parts.append(text)))
    sizes, text = {}, b"".join(parts).decode()
    for name, line in re.findall(r"^ *(allocated|bin \w)[ \d]*:(.*)", text, re.MULTILINE):
        figures = re.findall(r"(-?[\d.]+) ?(\wiB|)", line)
        _, _, in_use, *block = (round(float(number) * _UNITS[unit]) for number, unit in figures)
        kind = f"blocks of {block[0]} bytes" if block and name != "bin H" else "large blocks"
        sizes["core" if name == "allocated" else f"{kind} in the core"] = in_use
    return sizes


@functools.cache
def _find_mimalloc_printer(library: str) -> Callable[[object], None]:
    """The core does not export mimalloc's functions, so their addresses come from its symbol table."""
    rows = map(str.split, subprocess.check_output(["nm", "--defined-only", library], text=True).splitlines())
    offsets = {name: int(offset, 16) for offset, _, name in rows}
    entry = ctypes.cast(ctypes.CDLL(library).PyInit_garrison_core, ctypes.c_void_p).value or 0
    base, pointer = entry - offsets["PyInit_garrison_core"], ctypes.c_void_p
    heaps = ctypes.PYFUNCTYPE(pointer)(base + offsets["_mi_subproc"])()
    printer = ctypes.PYFUNCTYPE(None, pointer, _OUTPUT, pointer)(base + offsets["mi_subproc_stats_print_out"])
    return lambda output: printer(heaps, output, None)


def count_holders() -> Counter[str]:
    """Return the bytes of all objects by their holder: the nearest attribute of a class or module that leads to them.

    The result also has the blocks of each allocator by their size, so an object counts twice.
    """
    sizes = _read_small_objects() + _read_glibc() + Counter(_read_mimalloc())
    del sizes["core"]
    gc.unfreeze()
    roots = gc.get_objects()
    seen = {id(roots), id(sizes)}
    queue: deque[tuple[object, str]] = deque()
    named = (root for root in roots if type(root) is ModuleType or _is_ours(root))
    for group in (named, roots):
        queue.extend((root, type(root).__qualname__) for root in group)
        while queue:
            value, holder = queue.popleft()
            if id(value) in seen:
                continue
            seen.add(id(value))
            if (size := sys.getsizeof(value, 0)) < 1 << 32:  # a few objects report terabytes
                sizes[holder] += size
            if type(value) is ModuleType or _is_ours(value):
                owner = getattr(value, "__name__", "") if type(value) is ModuleType else type(value).__name__
                queue.extend((member, f"{owner}.{name}") for name, member in _list_members(value))
            elif not issubclass(type(value), type | FunctionType):
                queue.extend((member, holder) for member in gc.get_referents(value))
                if issubclass(type(value), dict):  # the collector skips keys that are strings
                    queue.extend((key, holder) for key in dict.keys(value))
    return sizes


def _is_ours(value: object) -> bool:
    """Structs and other records with slots count for the table that holds them."""
    return str(type(value).__module__).startswith("garrison.") and type(value).__dictoffset__ != 0


def _list_members(value: object) -> list[tuple[str, object]]:
    return list(object.__getattribute__(value, "__dict__").items())


def _answer(connection: socket.socket) -> None:
    if connection.recv(16) == b"totals":
        connection.sendall(json.dumps(read_totals()).encode())
    elif child := os.fork():  # the walk takes much memory, so a copy of the process does it
        os.waitpid(child, 0)
    else:
        try:
            gc.disable()
            # Else the copy would hold the locks of the process, and keep its closed connections open.
            os.closerange(3, connection.fileno())
            os.closerange(connection.fileno() + 1, os.sysconf("SC_OPEN_MAX"))
            connection.sendall(json.dumps(count_holders()).encode())
        except Exception:  # noqa: BLE001  the copy must never return into the product
            sys.excepthook(*sys.exc_info())
        finally:
            os._exit(0)


def _serve() -> None:
    signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(f"\0heap-probe-{os.getpid()}")
        listener.listen()
        while True:
            with suppress(OSError), listener.accept()[0] as connection:
                _answer(connection)


if __name__ == "sitecustomize":
    threading.Thread(target=_serve, name="heap probe", daemon=True).start()
