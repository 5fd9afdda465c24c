"""The report of one node for the cluster's status. Pure.

The decoder accepts known members with the right type and size. Members that another version lacks are 0 or empty, and
its additional members are ignored.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Annotated, Any, Literal

from msgspec import Meta, to_builtins

from garrison.config.outputs.model import MAX_OUTPUTS
from garrison.core.rpc import Count

MAX_PROBLEMS = 20
"""Problems of another node in the status. The last one gives the number of the others."""

MAX_TEXT = 400
"""Characters of a text. A longer one ends with `...`."""


_Text = Annotated[str, Meta(max_length=MAX_TEXT)]


OutputState = Literal["ok", "waiting", "behind", "failing"]


@dataclass(frozen=True, slots=True, kw_only=True)
class OutputStatus:
    """One output of one node. Counts begin at the start of the output. No text holds a secret."""

    name: _Text
    kind: _Text
    target: _Text
    state: OutputState
    """`waiting`: the output holds alerts back on purpose, to group them or to keep a limit."""
    delivered: Count = 0
    refused: Count = 0
    failures: Count = 0
    """Tries that failed and were repeated."""
    lag_s: Annotated[float, Meta(ge=0, le=1e11)] = 0.0
    """The age of the oldest alert that is not delivered."""
    lag_bytes: Count = 0
    """The bytes of the alert files from that alert on, before the filter."""
    problem: _Text = ""
    hint: _Text = ""
    """Names a field of the output's query that no alert has had. It is no problem, because a field may be rare."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeReport:
    """Counters since the node's start, present rates, bytes and seconds. `at` is the node's own wall clock."""

    name: Annotated[str, Meta(min_length=1, max_length=MAX_TEXT)]
    at: float
    version: _Text = ""
    uptime_s: float = 0.0
    connected_agents: Count = 0
    events: Count = 0
    alerts: Count = 0
    events_per_s: float = 0.0
    alerts_per_s: float = 0.0
    unfinished: Count = 0
    waiting_bytes: Count = 0
    logs_free: Count = 0
    logs_size: Count = 0
    engine_free: Count = 0
    engine_size: Count = 0
    rules: Count = 0
    config_digest: _Text = ""
    engine: _Text = ""
    """`connected`, `no majority` or `away`."""
    closed: _Text = ""
    problems: tuple[str, ...] = ()
    alarms: tuple[str, ...] = ()
    """The problems that are critical."""
    notices: tuple[str, ...] = ()
    """Facts that an operator should know, and that are no problems."""
    alerts_since: Count = 0
    events_since: Count = 0
    """The times of the oldest records in the history; 0 without one."""
    open_enroll_port: Count = 0
    """The port where everyone can enroll an agent; 0 when enrollment needs a password or a certificate."""
    outputs: Annotated[tuple[OutputStatus, ...], Meta(max_length=MAX_OUTPUTS)] = ()


def truncate_report(report: NodeReport) -> NodeReport:
    """Return another node's report with at most MAX_PROBLEMS problems of MAX_TEXT characters.

    Control characters in its texts become blanks, because tools print them on a terminal.
    """
    problems, alarms, notices = (
        tuple(_to_single_line(text) for text in texts[:MAX_PROBLEMS])
        for texts in (report.problems, report.alarms, report.notices)
    )
    if len(report.problems) > MAX_PROBLEMS:
        hidden = len(report.problems) - MAX_PROBLEMS + 1
        problems = (*problems[:-1], f"it has {hidden} more problems: correct the others first")
    outputs = tuple(replace(output, **_clean_texts(output)) for output in report.outputs)
    return replace(
        report, problems=problems, alarms=alarms, notices=notices, outputs=outputs, **_clean_texts(report)
    )


def _clean_texts(part: NodeReport | OutputStatus) -> dict[str, Any]:
    return {
        name: _to_single_line(value) for name, value in to_builtins(part).items() if isinstance(value, str)
    }


def _to_single_line(text: str) -> str:
    shown = text if len(text) <= MAX_TEXT else f"{text[: MAX_TEXT - 3]}..."
    return "".join(character if character.isprintable() else " " for character in shown)
