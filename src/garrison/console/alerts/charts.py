"""Charts as SVG paths in a box of 1000 by 100. Pure.

`templates/charts.html` draws them. Labels are HTML around the SVG, so that only the SVG is stretched. An unknown value
(None) is a gap, not a zero.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass

WIDTH, HEIGHT = 1000.0, 100.0

Series = Sequence[float | None]


@dataclass(frozen=True, slots=True, kw_only=True)
class ChartSeries:
    """The SVG paths of one series, and its values."""

    name: str
    area: str
    line: str
    values: Series

    @property
    def last(self) -> float | None:
        """The last known value."""
        return next((value for value in reversed(self.values) if value is not None), None)

    @property
    def mean(self) -> float | None:
        """The mean of the known values."""
        known = [value for value in self.values if value is not None]
        return sum(known) / len(known) if known else None

    @property
    def has_gaps(self) -> bool:
        """True when a value is unknown, so that a total is only a lower bound."""
        return None in self.values


@dataclass(frozen=True, slots=True, kw_only=True)
class Chart:
    """The series from bottom to top. `top` is the value at the upper edge."""

    layers: tuple[ChartSeries, ...]
    top: float
    is_empty: bool


def stacked(series: Mapping[str, Series]) -> Chart:
    """Return stacked areas, the first at the bottom. If one part is unknown, there is a gap."""
    count = max((len(values) for values in series.values()), default=0)
    floor = [0.0] * count
    gaps = {
        place
        for place in range(count)
        if any(place >= len(values) or values[place] is None for values in series.values())
    }
    tops: list[tuple[str, Series, list[float], list[float | None]]] = []
    for name, values in series.items():
        upper: list[float | None] = []
        before = list(floor)
        for place in range(count):
            value = values[place] if place < len(values) else None
            is_known = value is not None and place not in gaps
            upper.append(floor[place] + (value or 0.0) if is_known else None)
            floor[place] += (value or 0.0) if is_known else 0.0
        tops.append((name, values, before, upper))
    top = nice_top(max(floor, default=0.0))
    return Chart(
        layers=tuple(
            ChartSeries(name=name, area=_area(before, upper, top), line=_line(upper, top), values=values)
            for name, values, before, upper in tops
        ),
        top=top,
        is_empty=all(value is None for values in series.values() for value in values),
    )


def lines(series: Mapping[str, Series]) -> Chart:
    """Return separate lines for comparison."""
    known = [value for values in series.values() for value in values if value is not None]
    top = nice_top(max(known, default=0.0))
    return Chart(
        layers=tuple(
            ChartSeries(
                name=name,
                area=_area([0.0] * len(values), values, top),
                line=_line(values, top),
                values=values,
            )
            for name, values in series.items()
        ),
        top=top,
        is_empty=not known,
    )


def nice_top(value: float) -> float:
    """Return the smallest of 1, 2 or 5 times a power of ten that is not below `value`, and at least 1."""
    if value <= 1:
        return 1.0
    step = 1.0
    while step * 10 < value:
        step *= 10
    return next(step * factor for factor in (1, 2, 5, 10) if step * factor >= value)


def short(value: float | None) -> str:
    """Return `1.2k` for the edge of a chart, or a dash for an unknown value."""
    if value is None:
        return "–"
    for limit, unit in ((1e9, "G"), (1e6, "M"), (1e3, "k")):
        if value >= limit:
            return f"{value / limit:.3g}{unit}"
    return f"{value:.3g}"


def _runs(values: Series) -> list[list[int]]:
    """Return the positions of known values, separated at unknown ones."""
    found: list[list[int]] = [[]]
    for place, value in enumerate(values):
        if value is not None:
            found[-1].append(place)
        elif found[-1]:
            found.append([])
    return [run for run in found if run]


def _x(place: int, count: int) -> float:
    return WIDTH * place / max(1, count - 1)


def _y(value: float, top: float) -> float:
    return HEIGHT - HEIGHT * min(1.0, value / top)


def _line(values: Series, top: float) -> str:
    found = []
    for run in _runs(values):
        points = [f"{_x(place, len(values)):.1f},{_y(values[place] or 0.0, top):.1f}" for place in run]
        found.append("M" + "L".join(points if len(points) > 1 else points * 2))
    return "".join(found)


def _area(lower: Sequence[float], upper: Series, top: float) -> str:
    found, count = [], len(upper)
    for run in _runs(upper):
        there = [f"{_x(place, count):.1f},{_y(upper[place] or 0.0, top):.1f}" for place in run]
        back = [f"{_x(place, count):.1f},{_y(lower[place], top):.1f}" for place in reversed(run)]
        found.append("M" + "L".join([*there, *back]) + "Z")
    return "".join(found)
