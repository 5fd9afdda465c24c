"""Alerts over time as bars in a box of 1000 by 100. Each bar links to its alerts. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from garrison.console.alerts.charts import HEIGHT, WIDTH, round_up_axis_max

BANDS = ("low", "medium", "high")
"""From the bottom to the top."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BarPart:
    """The part of a bar that is one band of levels."""

    band: str
    y: float
    height: float


@dataclass(frozen=True, slots=True, kw_only=True)
class HistogramBar:
    """The alerts of one period."""

    x: float
    width: float
    pieces: tuple[BarPart, ...]
    begin: float
    end: float
    counts: Mapping[str, int]

    @property
    def count(self) -> int:
        """Number of alerts in this period."""
        return sum(self.counts.values())

    @property
    def since(self) -> str:
        """Begin of the period, in the form of a search."""
        return format_iso_time(self.begin)

    @property
    def until(self) -> str:
        """End of the period, in the form of a search."""
        return format_iso_time(self.end)


@dataclass(frozen=True, slots=True, kw_only=True)
class HistogramBars:
    """All bars. `top` is the value at the upper edge.

    The search goes back in time and ended at `searched_from`. The first `unsearched` units of the width are older.
    """

    bars: tuple[HistogramBar, ...]
    top: float
    totals: Mapping[str, int]
    searched_from: float
    unsearched: float

    @property
    def total(self) -> int:
        """Number of all alerts."""
        return sum(self.totals.values())


def build_histogram_bars(found: Mapping[str, Any]) -> HistogramBars:
    """Return the bars for the answer of `/x/v1/alerts/histogram`."""
    begin, step_s, count = float(found["from"]), float(found["step_s"]), len(found["low"])
    every = [{band: int(found[band][place]) for band in BANDS} for place in range(count)]
    top = round_up_axis_max(max((sum(counts.values()) for counts in every), default=0))
    width = WIDTH / max(1, count)
    searched_from = float(found["searched_from"])
    return HistogramBars(
        bars=tuple(
            HistogramBar(
                x=place * width,
                width=width * 0.86,
                pieces=_stack_bar_parts(counts, top),
                begin=begin + place * step_s,
                end=begin + (place + 1) * step_s,
                counts=counts,
            )
            for place, counts in enumerate(every)
        ),
        top=top,
        totals={band: sum(counts[band] for counts in every) for band in BANDS},
        searched_from=searched_from,
        unsearched=min(WIDTH, max(0.0, width * (searched_from - begin) / step_s)),
    )


def _stack_bar_parts(counts: Mapping[str, int], top: float) -> tuple[BarPart, ...]:
    parts, floor = [], HEIGHT
    for band in BANDS:
        if counts[band]:
            height = HEIGHT * counts[band] / top
            floor -= height
            parts.append(BarPart(band=band, y=floor, height=height))
    return tuple(parts)


def format_iso_time(at: float) -> str:
    """`2026-12-17T08:15:09Z`."""
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
