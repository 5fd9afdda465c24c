"""`garrison` with a wall clock that is shifted by the seconds in the file `clock-shift` of its home folder.

    shift_clock(nodes["w1"], 25 * 86_400)     # before the start; a running shifted node follows within a second
    stop_clock(nodes["m1"])                   # all events have one time, however slow the machine is

Only the main process is shifted, and the times of files stay true.
"""

from __future__ import annotations

import sys
import time
from datetime import UTC, datetime
from functools import lru_cache
from pathlib import Path
from typing import Any

PROGRAM = (sys.executable, str(Path(__file__).resolve()))
_read_time = time.time


def shift_clock(node: Any, seconds: float) -> None:
    """Set the clock of a `NodeProcess` so far ahead of the true time."""
    write_shift(node.home, seconds)
    node.program = PROGRAM


def stop_clock(node: Any) -> None:
    """Keep the wall clock of a `NodeProcess` at the time of its start."""
    (node.home / "clock-stopped").touch()
    shift_clock(node, 0)


def write_shift(home: Path, seconds: float) -> None:
    """Set the shift of a node that runs as `PROGRAM`."""
    (home / "clock-shift.new").write_text(str(seconds))
    (home / "clock-shift.new").replace(home / "clock-shift")


@lru_cache(maxsize=1)
def _read_shift(second: int) -> float:
    return float((_find_home() / "clock-shift").read_text())


def _find_home() -> Path:
    return Path(sys.argv[sys.argv.index("--home") + 1])


if __name__ == "__main__":
    del sys.path[0]  # its modules would hide those of the standard library
    time.time = lambda: _read_time() + _read_shift(int(_read_time()))
    if "--home" in sys.argv and (_find_home() / "clock-stopped").exists():
        started_at = time.time()
        time.time = lambda: started_at
    from garrison.cli.main import main
    from garrison.core.clock import SystemClock

    SystemClock.now = lambda self: datetime.fromtimestamp(time.time(), UTC)  # type: ignore[method-assign]
    sys.exit(main())
