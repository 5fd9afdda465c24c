"""Compares a result with an earlier one. Pure."""

from __future__ import annotations

from garrison.bench.result import Result, ResultFigure, Step
from garrison.bench.table import format_figure, format_table

MIN_CHANGE = 0.05
"""Smaller relative changes are not marked."""


def classify_change(before: ResultFigure, after: ResultFigure) -> str:
    """Return `better` or `worse`; empty for a small change or a neutral figure."""
    if not after.better or before.value is None or after.value is None or before.value == after.value:
        return ""
    if before.value and abs(after.value / before.value - 1) < MIN_CHANGE:
        return ""
    is_more = after.value > before.value
    return "better" if is_more == (after.better == "more") else "worse"


def format_ratio(before: ResultFigure, after: ResultFigure) -> str:
    """Return the new value divided by the old one, such as `1.25`; `-` for an old value of 0, or an unknown one."""
    return f"{after.value / before.value:.2f}" if before.value and after.value is not None else "-"


def format_comparison(before: Result, after: Result) -> str:
    """Return a table of the common figures, and of steps at the same rate."""
    rows = [["", "before", "now", "now / before", ""]]
    for name, now in after.figures.items():
        then = before.figures.get(name)
        if then is not None:
            rows.append(
                [
                    name,
                    format_figure(then),
                    format_figure(now),
                    format_ratio(then, now),
                    classify_change(then, now),
                ]
            )
    lines = format_table(rows)
    if before.scenario != after.scenario:
        lines.insert(0, f"(the earlier run was of another scenario: {before.scenario})")
    lines += _compare_steps(before, after)
    lines += _describe_option_differences(before, after)
    return "\n".join(lines)


def _compare_steps(before: Result, after: Result) -> list[str]:
    earlier = {_format_step_label(step): step for step in before.steps}
    rows = [
        [f"{subject}: {name}", f"{was:,.4g}", f"{value:,.4g}", f"{value / was:.2f}"]
        for step in after.steps
        if (then := earlier.get(subject := _format_step_label(step))) is not None
        for name, value in list(step.items())[1:]
        if isinstance(value, int | float) and isinstance(was := then.get(name), int | float) and was
    ]
    return ["", *format_table(rows)] if rows else []


def _format_step_label(step: Step) -> str:
    """Return the subject of a row: a rate or a name."""
    first = next(iter(step.values()))
    return first if isinstance(first, str) else f"at {first:,.0f}/s"


def _describe_option_differences(before: Result, after: Result) -> list[str]:
    """Return the options that differ, because they make the figures less comparable."""
    differences = [
        f"{name} was {before.wish[name]}, is {value}"
        for name, value in after.wish.items()
        if name in before.wish
        and before.wish[name] != value
        and name in ("agents", "seconds", "rate", "keepalive_s", "log")
    ]
    return ["", "The runs differ: " + "; ".join(differences)] if differences else []
