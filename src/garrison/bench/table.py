"""Formats results as text tables. Pure."""

from __future__ import annotations

from collections.abc import Sequence

from garrison.bench.result import Result, ResultFigure


def format_number(value: float) -> str:
    """Format a number with about three significant digits and no exponent: 0.00123, 1.23, 12.3, 123, 12,300."""
    if value == 0:
        return "0"
    size = abs(value)
    if size >= 100 or value == int(value):
        return f"{value:,.0f}"
    digits = 1 if size >= 10 else 2 if size >= 1 else 3 if size >= 0.1 else 4 if size >= 0.01 else 6
    return f"{value:.{digits}f}"


def format_measurement(measurement: ResultFigure) -> str:
    """Format a benchmark measurement with its unit. Times below one second are shown in milliseconds."""
    if measurement.value is None:
        return "unknown"
    if measurement.unit == "s" and 0 < abs(measurement.value) < 1:
        return f"{format_number(measurement.value * 1000)} ms"
    return f"{format_number(measurement.value)} {measurement.unit}".rstrip()


def format_table(rows: Sequence[Sequence[str]]) -> list[str]:
    """Format the rows as aligned text lines. The first column is left-aligned, and the others are right-aligned."""
    if not rows:
        return []
    widths = [max(len(row[column]) for row in rows) for column in range(len(rows[0]))]
    return [
        "  ".join(
            cell.ljust(width) if column == 0 else cell.rjust(width)
            for column, (cell, width) in enumerate(zip(row, widths, strict=True))
        ).rstrip()
        for row in rows
    ]


def _format_cell(value: float | str) -> str:
    return value if isinstance(value, str) else format_number(value)


def format_result(result: Result) -> str:
    """Format a benchmark result as text: its measurements, its result table, the resource use of each process, and its
    problems.
    """
    parts = [
        [f"{result.scenario}"],
        format_table([[name, format_measurement(figure)] for name, figure in result.figures.items()]),
    ]
    if result.steps:
        names = list(result.steps[0])
        parts.append(
            format_table(
                [names, *([_format_cell(step.get(name, 0.0)) for name in names] for step in result.steps)]
            )
        )
    if result.processes:
        head = ["process", "pid", "CPU s", "cores", "PSS MB"]
        rows = [
            [
                str(process["name"]),
                str(process["pid"]),
                format_number(process["cpu_s"]),
                format_number(process["cores"]),
                format_number(process["pss_bytes"] / 1e6),
            ]
            for process in result.processes
        ]
        parts.append(format_table([head, *rows]))
    parts.append([f"PROBLEM: {problem}" for problem in result.problems])
    return "\n\n".join("\n".join(part) for part in parts if part)
