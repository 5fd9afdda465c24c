"""Runs real processes under real faults and prints the outages: `python -m tests.chaos [--short]`."""

from __future__ import annotations

import argparse
import signal
import sys
import time
from pathlib import Path

from tests.chaos.faults import SHORT
from tests.chaos.play import NAMES, play


def main() -> int:
    words = argparse.ArgumentParser(prog="python -m tests.chaos", description=__doc__)
    words.add_argument("--short", action="store_true", help="only the faults that the tests take")
    words.add_argument("--only", action="append", metavar="WORD", help="faults with this word in their name")
    words.add_argument("--agents", type=int, default=3, help="how many agents (3)")
    words.add_argument(
        "--folder", type=Path, help="where the homes are laid out (the system's temporary folder)"
    )
    words.add_argument(
        "--loopback", action="store_true", help="on loopback, where hosts of their own could be had too"
    )
    given = words.parse_args()
    names = list(SHORT if given.short else NAMES)
    if given.only:
        names = [name for name in NAMES if any(word in name for word in given.only)]
    if not names:
        words.error(f"no fault of that name; there are: {', '.join(NAMES)}")
    signal.signal(signal.SIGTERM, _interrupted)
    began = time.monotonic()
    verdict = play(
        names,
        agents=given.agents,
        folder=given.folder,
        say=_say,
        on_loopback=given.loopback,
        loses_another=not given.short,
    )
    print(f"\n{verdict.text()}\n{time.monotonic() - began:.0f} s")
    return 1 if verdict.wrong else 0


def _say(text: str) -> None:
    print(text, flush=True)


def _interrupted(number: int, frame: object) -> None:
    raise KeyboardInterrupt


if __name__ == "__main__":
    sys.exit(main())
