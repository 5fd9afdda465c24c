"""Formats results as text tables. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from garrison.bench.result import Result, ResultFigure


def number(value: float) -> str:
    """Return at least three digits of a value, never as 1e+05: 0.00123, 1.23, 12.3, 123, 12,300."""
    if value == 0:
        return "0"
    size = abs(value)
    if size >= 100 or value == int(value):
        return f"{value:,.0f}"
    digits = 1 if size >= 10 else 2 if size >= 1 else 3 if size >= 0.1 else 4 if size >= 0.01 else 6
    return f"{value:.{digits}f}"


def shown(figure: ResultFigure) -> str:
    """Return a value with its unit; short times are in milliseconds."""
    if figure.value is None:
        return "unknown"
    if figure.unit == "s" and 0 < abs(figure.value) < 1:
        return f"{number(figure.value * 1000)} ms"
    return f"{number(figure.value)} {figure.unit}".rstrip()


def grid(rows: Sequence[Sequence[str]]) -> list[str]:
    """Return rows as lines: the first column aligned to the left, the others to the right."""
    if not rows:
        return []
    widths = [max(len(row[place]) for row in rows) for place in range(len(rows[0]))]
    return [
        "  ".join(
            cell.ljust(width) if place == 0 else cell.rjust(width)
            for place, (cell, width) in enumerate(zip(row, widths, strict=True))
        ).rstrip()
        for row in rows
    ]


def _cell(value: float | str) -> str:
    return value if isinstance(value, str) else number(value)


def text_of(result: Result) -> str:
    """Return the complete result: figures, steps, processes, problems."""
    parts = [[f"{result.scenario}"], grid([[name, shown(each)] for name, each in result.figures.items()])]
    if result.steps:
        names = list(result.steps[0])
        parts.append(
            grid([names, *([_cell(step.get(name, 0.0)) for name in names] for step in result.steps)])
        )
    if result.processes:
        head = ["process", "pid", "CPU s", "cores", "PSS MB"]
        rows = [
            [
                str(each["name"]),
                str(each["pid"]),
                number(each["cpu_s"]),
                number(each["cores"]),
                number(each["pss_bytes"] / 1e6),
            ]
            for each in result.processes
        ]
        parts.append(grid([head, *rows]))
    parts.append([f"PROBLEM: {problem}" for problem in result.problems])
    return "\n\n".join("\n".join(part) for part in parts if part)
