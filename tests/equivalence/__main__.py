"""Prints the missed and extra alerts of simulated clusters: `python -m tests.equivalence --runs 2000`."""

from __future__ import annotations

import argparse
import sys
from concurrent.futures import ProcessPoolExecutor
from functools import partial

from tests.equivalence.cluster import FAULTS
from tests.equivalence.runs import Outcome, format_table, run_seed
from tests.simulation.many import quiet


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.equivalence", description=__doc__)
    parser.add_argument("--runs", type=int, default=200, help="the number of runs (200)")
    parser.add_argument("--first", type=int, default=0, help="the first seed (0)")
    parser.add_argument("--jobs", type=int, help="runs at a time (one for each core)")
    parser.add_argument(
        "--without-sharing", action="store_true", help="as garrison.shared_detection=0: must fail"
    )
    options = parser.parse_args()
    outcomes = {fault: Outcome() for fault in FAULTS}
    run = partial(run_seed, is_sharing=not options.without_sharing)
    with ProcessPoolExecutor(options.jobs, initializer=quiet) as pool:
        for fault, outcome in pool.map(run, range(options.first, options.first + options.runs), chunksize=7):
            outcomes[fault].add(outcome)
    print(format_table(outcomes))
    return 1 if any(outcome.failures for outcome in outcomes.values()) else 0


if __name__ == "__main__":
    sys.exit(main())
