"""Compares a benchmark result with an earlier one. Pure."""

from __future__ import annotations

from garrison.bench.result import Result, ResultFigure, Step
from garrison.bench.table import format_measurement, format_table

MIN_RELATIVE_CHANGE = 0.05
"""A measurement must change by at least this fraction to be marked as better or worse."""


def classify_as_better_or_worse(before: ResultFigure, after: ResultFigure) -> str:
    """Return whether a benchmark measurement got `better` or `worse`.

    Return an empty string if the change is small, or if the measurement has no preferred direction.
    """
    if not after.better or before.value is None or after.value is None or before.value == after.value:
        return ""
    if before.value and abs(after.value / before.value - 1) < MIN_RELATIVE_CHANGE:
        return ""
    is_more = after.value > before.value
    return "better" if is_more == (after.better == "more") else "worse"


def format_ratio(before: ResultFigure, after: ResultFigure) -> str:
    """Format the new measurement divided by the old one, such as `1.25`.

    Return `-` if the old value is 0 or a value is unknown.
    """
    return f"{after.value / before.value:.2f}" if before.value and after.value is not None else "-"


def format_comparison(before: Result, after: Result) -> str:
    """Format a text table that compares two benchmark results.

    It shows only the measurements and the result rows that both results have.
    """
    rows = [["", "before", "now", "now / before", ""]]
    for name, current in after.figures.items():
        earlier = before.figures.get(name)
        if earlier is not None:
            rows.append(
                [
                    name,
                    format_measurement(earlier),
                    format_measurement(current),
                    format_ratio(earlier, current),
                    classify_as_better_or_worse(earlier, current),
                ]
            )
    lines = format_table(rows)
    if before.scenario != after.scenario:
        lines.insert(0, f"(the earlier run was of another scenario: {before.scenario})")
    lines += _format_result_row_comparison(before, after)
    lines += _describe_option_differences(before, after)
    return "\n".join(lines)


def _format_result_row_comparison(before: Result, after: Result) -> list[str]:
    earlier = {_format_result_row_label(step): step for step in before.steps}
    rows = [
        [f"{subject}: {name}", f"{earlier_value:,.4g}", f"{value:,.4g}", f"{value / earlier_value:.2f}"]
        for step in after.steps
        if (earlier_step := earlier.get(subject := _format_result_row_label(step))) is not None
        for name, value in list(step.items())[1:]
        if isinstance(value, int | float)
        and isinstance(earlier_value := earlier_step.get(name), int | float)
        and earlier_value
    ]
    return ["", *format_table(rows)] if rows else []


def _format_result_row_label(result_row: Step) -> str:
    """Return the label of a row in a benchmark's result table: the row's name, or its event rate, such as `at
    1,000/s`.
    """
    first = next(iter(result_row.values()))
    return first if isinstance(first, str) else f"at {first:,.0f}/s"


def _describe_option_differences(before: Result, after: Result) -> list[str]:
    """Return text lines that list the options in which two benchmark runs differ.

    Such differences make the results less comparable.
    """
    differences = [
        f"{name} was {before.wish[name]}, is {value}"
        for name, value in after.wish.items()
        if name in before.wish
        and before.wish[name] != value
        and name in ("agents", "seconds", "rate", "keepalive_s", "log")
    ]
    return ["", "The runs differ: " + "; ".join(differences)] if differences else []
