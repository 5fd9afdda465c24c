"""Chooses the first groups of an agent: `default`, or the groups whose files it already has
(`remoted.guess_agent_group`).

An agent that returns to a new registry still has the files of its former groups, and reports their sum.
Source: docs/protocol/agent-channel.md 6.1, 6.2.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from garrison.filesync.merge import DEFAULT_GROUP, FileBundle

Groups = tuple[str, ...]


def choose_initial_groups(
    merged_sum: str | None, known: Iterable[Groups], bundle_of: Callable[[Groups], FileBundle | None]
) -> Groups:
    """Return the first of the `known` lists of groups whose files have this MD5 sum; `default` when there is none."""
    if merged_sum is not None:
        for groups in dict.fromkeys(known):
            bundle = bundle_of(groups)
            if groups and bundle is not None and bundle.md5 == merged_sum:
                return groups
    return (DEFAULT_GROUP,)
