"""Defines the report that each node contributes to `garrison cluster status`: counters, disk space, problems and the
state of its outputs. Pure.

Decoding checks the type and size of each known field. In a report from another Garrison version, missing fields default
to 0 or empty, and unknown fields are ignored.
"""

from __future__ import annotations

from dataclasses import dataclass, replace
from typing import Annotated, Any, Literal

from msgspec import Meta, to_builtins

from garrison.config.outputs.model import MAX_OUTPUTS
from garrison.core.rpc import Count

MAX_PROBLEMS = 20
"""Maximum number of problems shown for another node.

If it has more, the last entry gives the number of omitted problems.
"""

MAX_TEXT = 400
"""Maximum length of a text in a node's report. A longer text is truncated with `...`."""


_Text = Annotated[str, Meta(max_length=MAX_TEXT)]


OutputState = Literal["ok", "waiting", "behind", "failing"]


@dataclass(frozen=True, slots=True, kw_only=True)
class OutputStatus:
    """The delivery status of one alert output on one node, counted since the output started.

    No text contains a secret.
    """

    name: _Text
    kind: _Text
    target: _Text
    state: OutputState
    """The output's delivery state.

    `waiting` means that it holds alerts back on purpose, to batch them or to respect a limit.
    """
    delivered: Count = 0
    refused: Count = 0
    failures: Count = 0
    """The number of delivery attempts that failed and were retried."""
    lag_s: Annotated[float, Meta(ge=0, le=1e11)] = 0.0
    """The age of the oldest alert that is not delivered."""
    lag_bytes: Count = 0
    """The size of the alert files from the oldest undelivered alert onward, before filtering."""
    problem: _Text = ""
    hint: _Text = ""
    """A hint that the output's query uses a field that no alert has had so far.

    It is not an error, because the field may be rare.
    """
    sends_incidents: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeReport:
    """One node's contribution to the cluster status: counters since startup, current rates, disk space and problems.

    `at` is the node's wall-clock time.
    """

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
    loads_rule_sets: bool = False
    """False for a node whose `<ruleset>` does not name the folder of the sets."""
    config_digest: _Text = ""
    engine: _Text = ""
    """The state of the node's cluster engine connection: `connected`, `no majority` or `away` (unreachable)."""
    cannot_store: bool = False
    """True if the node's engine member has met a write error. `problems` has the remedy."""
    closed: _Text = ""
    problems: tuple[str, ...] = ()
    alarms: tuple[str, ...] = ()
    """The problems that are critical."""
    notices: tuple[str, ...] = ()
    """Informational messages for the operator that are not problems."""
    alerts_since: Count = 0
    events_since: Count = 0
    """The time of the oldest event in the node's history, or 0 if there is none.

    `alerts_since` is the same for alerts.
    """
    open_enroll_port: Count = 0
    """The port where everyone can enroll an agent; 0 when enrollment needs a password or a certificate."""
    outputs: Annotated[tuple[OutputStatus, ...], Meta(max_length=MAX_OUTPUTS)] = ()


def truncate_and_sanitize_node_report(report: NodeReport) -> NodeReport:
    """Return a copy of another node's report that is limited to MAX_PROBLEMS problems, each with at most MAX_TEXT
    characters.

    Control characters in its texts become blanks, because tools print them on a terminal.
    """
    problems, alarms, notices = (
        tuple(_to_single_line(text) for text in texts[:MAX_PROBLEMS])
        for texts in (report.problems, report.alarms, report.notices)
    )
    if len(report.problems) > MAX_PROBLEMS:
        hidden = len(report.problems) - MAX_PROBLEMS + 1
        problems = (*problems[:-1], f"it has {hidden} more problems: correct the others first")
    outputs = tuple(replace(output, **_sanitize_text_fields(output)) for output in report.outputs)
    return replace(
        report,
        problems=problems,
        alarms=alarms,
        notices=notices,
        outputs=outputs,
        **_sanitize_text_fields(report),
    )


def _sanitize_text_fields(record: NodeReport | OutputStatus) -> dict[str, Any]:
    return {
        name: _to_single_line(value) for name, value in to_builtins(record).items() if isinstance(value, str)
    }


def _to_single_line(text: str) -> str:
    shown = text if len(text) <= MAX_TEXT else f"{text[: MAX_TEXT - 3]}..."
    return "".join(character if character.isprintable() else " " for character in shown)
