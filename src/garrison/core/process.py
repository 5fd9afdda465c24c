"""Child processes: how they start, that they end with their parent, and their end in words."""

from __future__ import annotations

import ctypes
import os
import signal
import sys
from collections.abc import Callable

_PR_SET_PDEATHSIG = 1


def python_command(module: str, *arguments: str) -> tuple[str, ...]:
    """Return the command that runs a module in a new interpreter.

    `-P` keeps the current folder out of the module path, because anybody may have written files there. The variable
    PYTHONSAFEPATH would also reach a site's scripts, which import their neighbors.
    """
    return (sys.executable, "-P", "-m", module, *arguments)


def die_with_parent(by: signal.Signals = signal.SIGTERM) -> Callable[[], None] | None:
    """A `preexec_fn` that lets the kernel end the child when its parent is killed; None outside of Linux."""
    if sys.platform != "linux":
        return None
    prctl = ctypes.CDLL(None).prctl
    parent = os.getpid()

    def in_child() -> None:
        prctl(_PR_SET_PDEATHSIG, by, 0, 0, 0)
        if os.getppid() != parent:
            os._exit(1)

    return in_child


def exit_text(code: int) -> str:
    """Description of a child's return code."""
    return f"killed by signal {-code}" if code < 0 else f"ended with status {code}"
