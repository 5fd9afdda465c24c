"""Judges whether the memory of a process is flat, although faults restart it. Pure.

The run is cut into periods with one fault each. A period's floor is its lowest sample, so a search or a sealing does
not count. A rise is the amount by which a floor exceeds all earlier floors of the same process id, so a cache that
fills and empties in turn does not count either. The median rise after the warm-up decides. A leak raises most floors,
while a new role or a late import raises one.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from itertools import accumulate, pairwise
from statistics import mean, median

MAX_MB_PER_HOUR = 12.0
MIN_LEAK_MB = 1.0
"""A smaller rise in one period is noise, because Python takes memory in steps of 1 MiB."""
MIN_RISES = 4
WARM_UP_S = 2700.0
"""With a third of the load, a node's filter of repeated events and an engine's open block take this long to fill."""
COLUMNS = 12


@dataclass(frozen=True, slots=True)
class Sample:
    """The anonymous memory of a process, `at` seconds after the start of the load."""

    at: float
    pid: int
    megabytes: float


@dataclass(frozen=True, slots=True)
class Trend:
    """`mb_per_hour` is None if the process never lived long enough for a verdict.

    `steps_mb` is the sum of the rises if their mean exceeds the limit, else 0. It fails no run.
    """

    lives: int
    mb_per_hour: float | None = None
    is_growing: bool = False
    steps_mb: float = 0.0

    @property
    def verdict(self) -> str:
        if self.mb_per_hour is None:
            return "not judged"
        if self.is_growing:
            return "GROWS"
        return f"+{self.steps_mb:.0f} MB in steps" if self.steps_mb else "flat"


def compute_trend(samples: Sequence[Sample], period_s: float) -> Trend:
    """Return the trend of all processes of one name. `samples` are in the order of time."""
    born: dict[int, float] = {}
    floors: dict[int, dict[int, float]] = defaultdict(dict)
    for sample in samples:
        born.setdefault(sample.pid, sample.at)
        life, period = floors[sample.pid], int(sample.at // period_s)
        life[period] = min(life.get(period, sample.megabytes), sample.megabytes)
    rises = [
        later - earlier
        for pid, life in floors.items()
        for period, (earlier, later) in zip(life, pairwise(accumulate(life.values(), max)), strict=False)
        if period * period_s - born[pid] >= WARM_UP_S
    ]
    if len(rises) < MIN_RISES:
        return Trend(len(born))
    mb_per_hour = median(rises) * 3600 / period_s
    is_growing = mb_per_hour > MAX_MB_PER_HOUR and median(rises) > MIN_LEAK_MB
    has_steps = mean(rises) * 3600 / period_s > MAX_MB_PER_HOUR
    return Trend(len(born), mb_per_hour, is_growing, sum(rises) if has_steps else 0.0)


def list_levels(samples: Sequence[Sample], duration_s: float) -> list[str]:
    """Return the median megabytes in each of COLUMNS parts of the run."""
    parts = defaultdict(list)
    for sample in samples:
        parts[int(sample.at / duration_s * COLUMNS)].append(sample.megabytes)
    return [f"{median(parts[part]):.0f}" if part in parts else "-" for part in range(COLUMNS)]
