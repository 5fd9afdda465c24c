"""Chooses the first groups of an agent: `default`, or the groups whose files it already has
(`remoted.guess_agent_group`).

An agent that returns to a new registry still has the files of its former groups, and reports their checksum.
Source: docs/protocol/agent-channel.md 6.1, 6.2.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from garrison.filesync.merge import DEFAULT_GROUP, FileBundle

Groups = tuple[str, ...]


def choose_initial_groups(
    merged_sum: str | None, candidates: Iterable[Groups], get_bundle: Callable[[Groups], FileBundle | None]
) -> Groups:
    """Guess an agent's groups from `merged_sum`, the MD5 checksum of the shared files that it already has.

    Return the first group combination in `candidates` whose files have that checksum. If none matches, return the
    `default` group.
    """
    if merged_sum is not None:
        for groups in dict.fromkeys(candidates):
            bundle = get_bundle(groups)
            if groups and bundle is not None and bundle.md5 == merged_sum:
                return groups
    return (DEFAULT_GROUP,)
