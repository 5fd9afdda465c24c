"""Runs simulations: `python -m tests.simulation --runs 1000`. `--seed N` repeats one run and prints its steps."""

from __future__ import annotations

import argparse
import asyncio
import logging
import os
import sys
import time
from typing import Any

from tests.simulation.checks import Violation
from tests.simulation.loop import OWNER
from tests.simulation.many import quiet, run_many
from tests.simulation.world import simulate


def main() -> int:
    words = argparse.ArgumentParser(prog="python -m tests.simulation", description=__doc__)
    words.add_argument("--seed", type=int, help="one run with this seed, told step by step")
    words.add_argument("--log", action="store_true", help="with --seed: the product's own log as well")
    words.add_argument("--runs", type=int, default=200, help="how many runs (200)")
    words.add_argument("--first", type=int, default=1, help="the first seed (1)")
    words.add_argument(
        "--jobs", type=int, default=os.cpu_count() or 1, help="how many at a time (one a core)"
    )
    words.add_argument("--kinds", help="only these faults, separated by commas: see faults.py")
    words.add_argument("--aftermaths", help="only worlds with these faults: see aftermath_world.py")
    given = words.parse_args()
    named = {"kinds": given.kinds, "aftermaths": given.aftermaths}
    fixed = {name: tuple(text.split(",")) for name, text in named.items() if text}
    quiet()
    if given.seed is not None:
        return _tell(given.seed, given.log, fixed)
    began = time.monotonic()
    told, steps = run_many(given.first, given.runs, jobs=given.jobs, **fixed)
    print("\n".join(told))
    took_s = time.monotonic() - began
    print(f"{given.runs} worlds, {len(told)} of them wrong, {steps} steps, {took_s:.1f} s")
    return 1 if told else 0


def _tell(seed: int, with_log: bool, fixed: dict[str, Any]) -> int:
    if with_log:
        logging.disable(logging.NOTSET)
        logging.getLogger("garrison").setLevel(logging.DEBUG)
        logging.getLogger("garrison").addHandler(_Told())
    try:
        world = simulate(seed, say=_say, **fixed)
    except Violation as violation:
        print(violation)
        return 1
    print(f"seed {seed}: all well after {world.now():.1f} s, {world.loop.steps} steps")
    return 0


def _say(text: str) -> None:
    try:
        now = asyncio.get_running_loop().time()
    except RuntimeError:
        now = 0.0
    print(f"{now:9.3f}  {text}", flush=True)


class _Told(logging.Handler):
    """Prints the product's log lines with the name of their node."""

    def emit(self, record: logging.LogRecord) -> None:
        owner = OWNER.get(None)
        _say(f"    {owner.name if owner else '-'}: {record.levelname} {record.getMessage()}")


if __name__ == "__main__":
    sys.exit(main())
