"""Texts for the node's status about shared files that are not written, not shared or not sent. Pure.

Each text has the form "problem: remedy". `cluster.status.health` splits it at the first colon.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from garrison.core.log import printable

MAX_NAMED = 3
"""Paths in one text."""


def problem_texts(
    unwritten: Mapping[str, str], left_out: Mapping[str, str], unsent: Mapping[str, str]
) -> list[str]:
    """One text for each reason. All three arguments map a path to a reason.

    `unwritten` are files that this node cannot write. `left_out` are files on its disk that cannot be shared.
    `unsent` are shared between nodes but cannot be sent to agents.
    """
    texts = []
    for found, what, remedy in (
        (unwritten, "shared files are not up to date on this node", "make their folder writable"),
        (left_out, "files in the shared folders are not shared", "fix them or move them away"),
        (unsent, "group files are not sent to agents", "fix them or move them away"),
    ):
        for reason, paths in _by_reason(found).items():
            texts.append(f"{what} ({_named(paths)}; {_clause(reason)}): {remedy}")
    return texts


def _by_reason(found: Mapping[str, str]) -> dict[str, list[str]]:
    reasons: dict[str, list[str]] = {}
    for path, reason in sorted(found.items()):
        reasons.setdefault(reason, []).append(path)
    return reasons


def _named(paths: Sequence[str]) -> str:
    named = ", ".join(printable(path, 80).replace(":", "_") for path in paths[:MAX_NAMED])
    more = len(paths) - MAX_NAMED
    return f"{named} and {more} more" if more > 0 else named


def _clause(reason: str) -> str:
    return printable(reason, 120).replace(":", ",")
