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


def build_stacked_chart(series: Mapping[str, Series]) -> Chart:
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
    top = round_up_axis_max(max(floor, default=0.0))
    return Chart(
        layers=tuple(
            ChartSeries(
                name=name,
                area=_format_area_path(before, upper, top),
                line=_format_line_path(upper, top),
                values=values,
            )
            for name, values, before, upper in tops
        ),
        top=top,
        is_empty=all(value is None for values in series.values() for value in values),
    )


def build_line_chart(series: Mapping[str, Series]) -> Chart:
    """Return separate lines for comparison."""
    known = [value for values in series.values() for value in values if value is not None]
    top = round_up_axis_max(max(known, default=0.0))
    return Chart(
        layers=tuple(
            ChartSeries(
                name=name,
                area=_format_area_path([0.0] * len(values), values, top),
                line=_format_line_path(values, top),
                values=values,
            )
            for name, values in series.items()
        ),
        top=top,
        is_empty=not known,
    )


def round_up_axis_max(value: float) -> float:
    """Return the smallest of 1, 2 or 5 times a power of ten that is not below `value`, and at least 1."""
    if value <= 1:
        return 1.0
    step = 1.0
    while step * 10 < value:
        step *= 10
    return next(step * factor for factor in (1, 2, 5, 10) if step * factor >= value)


def format_axis_value(value: float | None) -> str:
    """Return `1.2k` for the edge of a chart, or a dash for an unknown value."""
    if value is None:
        return "–"
    for limit, unit in ((1e9, "G"), (1e6, "M"), (1e3, "k")):
        if value >= limit:
            return f"{value / limit:.3g}{unit}"
    return f"{value:.3g}"


def _split_at_gaps(values: Series) -> list[list[int]]:
    """Return the positions of known values, separated at unknown ones."""
    runs: list[list[int]] = [[]]
    for place, value in enumerate(values):
        if value is not None:
            runs[-1].append(place)
        elif runs[-1]:
            runs.append([])
    return [run for run in runs if run]


def _scale_x(place: int, count: int) -> float:
    return WIDTH * place / max(1, count - 1)


def _scale_y(value: float, top: float) -> float:
    return HEIGHT - HEIGHT * min(1.0, value / top)


def _format_line_path(values: Series, top: float) -> str:
    subpaths = []
    for run in _split_at_gaps(values):
        points = [
            f"{_scale_x(place, len(values)):.1f},{_scale_y(values[place] or 0.0, top):.1f}" for place in run
        ]
        subpaths.append("M" + "L".join(points if len(points) > 1 else points * 2))
    return "".join(subpaths)


def _format_area_path(lower: Sequence[float], upper: Series, top: float) -> str:
    subpaths, count = [], len(upper)
    for run in _split_at_gaps(upper):
        there = [f"{_scale_x(place, count):.1f},{_scale_y(upper[place] or 0.0, top):.1f}" for place in run]
        back = [f"{_scale_x(place, count):.1f},{_scale_y(lower[place], top):.1f}" for place in reversed(run)]
        subpaths.append("M" + "L".join([*there, *back]) + "Z")
    return "".join(subpaths)
