"""Describes gaps in detection for the status and the log. Pure."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

from garrison.analysis import memory_table
from garrison.analysis.memory_table import STORED, Cut
from garrison.ground.log import printable

CUT_SHOWN_FOR_S = 3_600.0
"""A cut is a problem in the status for this long. `garrison_forgotten_total` keeps counting."""
MAX_SENDERS, MAX_TOPICS = 10, 5
"""Senders that are named, and topics for each. The text counts the others."""

_NOUNS = {
    memory_table.WINDOWS: "counts of",
    memory_table.SIGMA_GROUPS: "groups of Sigma rule",
    memory_table.THROTTLES: "series of throttle",
    memory_table.FIRST_SEEN: "first-seen lines",
    memory_table.DIFFERENCES: "logs for check_diff",
    memory_table.ACCUMULATED: "accumulated fields",
}
_REMEDY = "its rules can miss or repeat alerts; look for a flood, or raise garrison.detection_memory_mb"


def cut_problems(cuts: Iterable[Cut], at: float) -> Iterator[str]:
    """Yield a problem for each sender that lost entries of the memory within the last hour, the largest loss first."""
    by_sender: dict[bytes, list[Cut]] = defaultdict(list)
    for cut in cuts:
        if at - cut.at < CUT_SHOWN_FOR_S:
            by_sender[cut.sender].append(cut)
    losses = sorted(by_sender.values(), key=lambda own: -sum(cut.entries for cut in own))
    for own in losses[:MAX_SENDERS]:
        own.sort(key=lambda cut: -cut.entries)
        topics = [f"{cut.entries} {_NOUNS[cut.kind]} {printable(cut.subject, 60)}".strip() for cut in own]
        if len(topics) > MAX_TOPICS:
            topics[MAX_TOPICS:] = [f"{sum(cut.entries for cut in own[MAX_TOPICS:])} more"]
        lost = ", ".join(topics).replace(": ", " ")  # this separator begins the remedy
        yield f"the memory of detection is full, and {_sender_name(own[0].sender)} lost {lost}: {_REMEDY}"
    if len(losses) > MAX_SENDERS:
        others = len(losses) - MAX_SENDERS
        yield f"the memory of detection is full, and at least {others} more senders lost entries: {_REMEDY}"


def _sender_name(sender: bytes) -> str:
    if sender == STORED:
        return "the memory from before the start"
    return f"{'agent' if sender.isdigit() else 'sender'} {printable(sender, 100)}"
