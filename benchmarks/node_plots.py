"""Draws what a node costs by agents and by events, from files that `garrison bench --json` wrote.

    python -m benchmarks.node_plots --folder plots steady-1k.json steady-5k.json throughput.json ...

Steady runs become `agents-cpu.svg` and `agents-memory.svg`, a point a run; throughput runs `events-cpu.svg` and
`events-latency.svg`, a line a run. The pictures are plain SVG, the same for the same files.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from html import escape
from pathlib import Path

from garrison.bench.result import Result, parse_result
from garrison.bench.table import format_number
from garrison.core.errors import Refused

WIDTH, HEIGHT = 640, 320
LEFT, RIGHT, TOP, BOTTOM = 70, 36, 40, 50
COLORS = ("#1f6feb", "#d1570b", "#1a7f37", "#8250df")


@dataclass(frozen=True, slots=True)
class Series:
    """A line: its name, and points with growing x."""

    name: str
    points: tuple[tuple[float, float], ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Chart:
    """A picture. Both axes begin at nothing, so that a straight line through the corner is cost that grows linearly."""

    title: str
    x: str
    y: str
    series: tuple[Series, ...]


def ticks(maximum: float, count: int = 5) -> list[float]:
    """Round values from 0 to at least `maximum`, some `count` of them."""
    if maximum <= 0:
        return [0.0, 1.0]
    rough = maximum / count
    power = 10.0 ** (len(f"{int(rough)}") - 1) if rough >= 1 else _power_below(rough)
    step = next(power * factor for factor in (1, 2, 2.5, 5, 10) if power * factor >= rough)
    values = [0.0]
    while values[-1] < maximum:
        values.append(round(values[-1] + step, 12))
    return values


def _power_below(value: float) -> float:
    power = 1.0
    while power > value:
        power /= 10
    return power


def svg(chart: Chart) -> str:
    """The picture as text."""
    points = [point for each in chart.series for point in each.points]
    xs, ys = ticks(max((x for x, _ in points), default=0)), ticks(max((y for _, y in points), default=0))
    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{HEIGHT}" font-family="sans-serif" '
        'font-size="12">',
        f'<rect width="{WIDTH}" height="{HEIGHT}" fill="white"/>',
        f'<text x="{WIDTH / 2}" y="20" text-anchor="middle" font-size="14">{escape(chart.title)}</text>',
        *(_x_tick(value, xs[-1]) for value in xs),
        *(_y_tick(value, ys[-1]) for value in ys),
        f'<text x="{WIDTH / 2}" y="{HEIGHT - 8}" text-anchor="middle">{escape(chart.x)}</text>',
        f'<text x="14" y="{HEIGHT / 2}" text-anchor="middle" transform="rotate(-90 14 {HEIGHT / 2})">'
        f"{escape(chart.y)}</text>",
    ]
    for place, each in enumerate(chart.series):
        parts += _line(each, COLORS[place % len(COLORS)], place, xs[-1], ys[-1])
    return "\n".join([*parts, "</svg>"]) + "\n"


def _at_x(value: float, maximum: float) -> float:
    return round(LEFT + value / maximum * (WIDTH - LEFT - RIGHT), 1)


def _at_y(value: float, maximum: float) -> float:
    return round(HEIGHT - BOTTOM - value / maximum * (HEIGHT - TOP - BOTTOM), 1)


def _x_tick(value: float, maximum: float) -> str:
    x, bottom = _at_x(value, maximum), HEIGHT - BOTTOM
    return (
        f'<line x1="{x}" y1="{bottom}" x2="{x}" y2="{bottom + 5}" stroke="black"/>'
        f'<text x="{x}" y="{bottom + 18}" text-anchor="middle">{format_number(value)}</text>'
    )


def _y_tick(value: float, maximum: float) -> str:
    y = _at_y(value, maximum)
    return (
        f'<line x1="{LEFT}" y1="{y}" x2="{WIDTH - RIGHT}" y2="{y}" stroke="#dddddd"/>'
        f'<text x="{LEFT - 6}" y="{y + 4}" text-anchor="end">{format_number(value)}</text>'
    )


def _line(series: Series, color: str, place: int, max_x: float, max_y: float) -> list[str]:
    spots = [(_at_x(x, max_x), _at_y(y, max_y)) for x, y in series.points]
    path = " ".join(f"{x},{y}" for x, y in spots)
    return [
        f'<polyline points="{path}" fill="none" stroke="{color}" stroke-width="2"/>',
        *(f'<circle cx="{x}" cy="{y}" r="3" fill="{color}"/>' for x, y in spots),
        f'<text x="{LEFT + 10}" y="{TOP + 12 + 16 * place}" fill="{color}">{escape(series.name)}</text>',
    ]


def charts(results: Sequence[tuple[str, Result]]) -> dict[str, Chart]:
    """File name -> picture, of those that there are results for."""
    steady = sorted((result.wish["agents"], result) for _, result in results if result.scenario == "steady")
    steps = [(name, result) for name, result in results if result.scenario == "throughput" and result.steps]
    found: dict[str, Chart] = {}
    if steady:
        for name, figure, title, y in (
            ("agents-cpu.svg", "steady: cores used", "CPU of all processes of a node", "cores"),
            (
                "agents-memory.svg",
                "memory: of all processes",
                "Memory of all processes of a node",
                "MB (PSS)",
            ),
        ):
            points = tuple(
                (float(agents), result.figures[figure].value)
                for agents, result in steady
                if figure in result.figures
            )
            series = (Series("keepalive every 10 s, no events", points),)
            found[name] = Chart(title=title, x="agents", y=y, series=series)
    for file, column, title, y in (
        ("events-cpu.svg", "CPU us/event", "CPU of an event, all processes of a node", "microseconds"),
        ("events-latency.svg", "p99 ms", "From the line sent to the alert written, 99 %", "milliseconds"),
    ):
        lines = tuple(
            Series(name, tuple(sorted((step["analyzed/s"], step[column]) for step in result.steps)))
            for name, result in steps
        )
        if lines:
            found[file] = Chart(title=title, x="events a second", y=y, series=lines)
    return found


def main(arguments: Sequence[str] | None = None) -> int:
    """0 when the pictures are written; 2 for files that are none of `garrison bench`."""
    parser = argparse.ArgumentParser(prog="benchmarks.node_plots", description=__doc__.partition("\n")[0])
    parser.add_argument("files", nargs="+", type=Path, metavar="FILE")
    parser.add_argument("--folder", type=Path, default=Path("plots"), help="where the pictures go")
    wanted = parser.parse_args(arguments)
    try:
        results = [(path.stem, parse_result(path.read_text("utf-8"), str(path))) for path in wanted.files]
    except (OSError, Refused) as error:
        print(f"benchmarks.node_plots: {error}", file=sys.stderr)
        return 2
    wanted.folder.mkdir(parents=True, exist_ok=True)
    for name, chart in charts(results).items():
        (wanted.folder / name).write_text(svg(chart), "utf-8")
        print(wanted.folder / name)
    return 0


if __name__ == "__main__":
    sys.exit(main())
