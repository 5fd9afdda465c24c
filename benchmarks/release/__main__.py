"""Prints the costs of this checkout beside those of the baseline commit.

    python -m benchmarks.release [--rows event,start] [--streams fleet] [--rates 4000] [--scale 0.2]

The exit status is 2 if a measurement could not be made. A missed goal does not change it. Use an idle machine.
"""

from __future__ import annotations

import argparse
import signal
import sys
import tempfile
from collections.abc import Callable, Collection, Sequence
from functools import cache, partial
from pathlib import Path

import uvloop

from benchmarks.release import rows
from benchmarks.release.builds import prepare_builds
from benchmarks.release.searches import measure_searches
from benchmarks.release.streams import STREAMS, require_reference_data, write_stream
from benchmarks.release.table import HEADER, Line
from benchmarks.release.threads import measure_threads
from garrison.core.errors import GarrisonError

ROWS = {
    "event": rows.measure_events,
    "sigma": rows.measure_sigma,
    "history": rows.measure_history,
    "search": measure_searches,
    "rate": rows.measure_highest_rates,
    "threads": measure_threads,
    "agent": rows.measure_agent,
    "rehearsal": rows.measure_rehearsal,
    "start": rows.measure_start,
    "idle": rows.measure_idle,
    "size": rows.measure_size,
}
FLEET_EVENTS, MIN_FLEET_EVENTS = 200_000, 60_000
"""Different events of `fleet`. The agents repeat them, but no Parquet file is large enough to gain much from that."""


def make_list_parser(choices: Collection[str]) -> Callable[[str], list[str]]:
    """Return a parser for some of `choices` with commas between them."""

    def parse(text: str) -> list[str]:
        if unknown := set(text.split(",")).difference(choices):
            raise argparse.ArgumentTypeError(f"{min(unknown)!r} is none of {', '.join(choices)}")
        return text.split(",")

    return parse


async def print_table(options: argparse.Namespace, folder: Path) -> int:
    """Print each line as soon as it is measured, and return the exit status. A failed row does not stop the others."""
    fleet_events = max(MIN_FLEET_EVENTS, round(FLEET_EVENTS * options.scale))
    get_stream = cache(partial(write_stream, folder=folder, fleet_events=fleet_events))
    setup = rows.Setup(prepare_builds(), options.streams, get_stream, options.rates, options.scale)
    print(HEADER, flush=True)
    status = 0
    for name in options.rows:
        try:
            async for line in ROWS[name](setup):
                print(line, flush=True)
        except GarrisonError as error:
            print(Line(name, note=str(error)), flush=True)
            status = 2
    return status


def main(arguments: Sequence[str] | None = None) -> int:
    """Measure and print."""
    parser = argparse.ArgumentParser(
        prog="python -m benchmarks.release", description=__doc__.partition("\n")[0]
    )
    for name, choices in {
        "rows": ROWS,
        "streams": STREAMS,
    }.items():
        parser.add_argument(
            f"--{name}", type=make_list_parser(choices), default=list(choices), help=",".join(choices)
        )
    parser.add_argument(
        "--rates",
        type=lambda text: [int(word) for word in text.split(",")],
        default=[rows.LATENCY_RATE, rows.MEMORY_RATE],
        help="events a second of the row `event`",
    )
    parser.add_argument("--scale", type=float, default=1.0, help="multiplies all durations")
    options = parser.parse_args(arguments)
    signal.signal(signal.SIGINT, signal.default_int_handler)
    signal.signal(
        signal.SIGTERM, lambda *_: signal.raise_signal(signal.SIGINT)
    )  # so that the nodes are stopped
    try:
        require_reference_data()
        with tempfile.TemporaryDirectory(prefix="garrison-streams-") as folder:
            return uvloop.run(print_table(options, Path(folder)))
    except GarrisonError as error:
        print(f"bench-release: {error}", file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130


if __name__ == "__main__":
    sys.exit(main())
