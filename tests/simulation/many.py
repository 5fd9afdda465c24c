"""Many simulated worlds, on as many cores as are given."""

from __future__ import annotations

import logging
import os
import sys
import warnings
from concurrent.futures import ProcessPoolExecutor
from typing import Any

from tests.simulation.checks import Violation
from tests.simulation.world import simulate

RUNS = int(os.environ.get("GARRISON_SIMULATION_RUNS", "80"))
"""How many worlds the tests run; `make chaos` takes more."""

CHUNK = 10


def quiet() -> None:
    """Silence the product's log, and Python's warnings about the tasks that a simulation leaves unfinished."""
    logging.disable(logging.CRITICAL)
    warnings.simplefilter("ignore", RuntimeWarning)
    sys.unraisablehook = lambda unraisable: None


def run_some(first: int, runs: int, fixed: dict[str, Any]) -> tuple[list[str], int]:
    """The violations of each seed, and the number of steps."""
    told, steps = [], 0
    for seed in range(first, first + runs):
        try:
            steps += simulate(seed, **fixed).loop.steps
        except Violation as violation:
            told.append(str(violation))
    return told, steps


def run_many(first: int, runs: int, *, jobs: int = 2, **fixed: Any) -> tuple[list[str], int]:
    """Run many seeds in several processes."""
    pieces = [(start, min(CHUNK, first + runs - start)) for start in range(first, first + runs, CHUNK)]
    told: list[str] = []
    steps = 0
    with ProcessPoolExecutor(jobs, initializer=quiet) as pool:
        for piece in [pool.submit(run_some, start, count, fixed) for start, count in pieces]:
            found, taken = piece.result()
            told += found
            steps += taken
    return told, steps
