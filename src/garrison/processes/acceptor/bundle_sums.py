"""Tracks which checksums of group configuration bundles were sent to the acceptor processes, and detects changed
checksums.
"""

from __future__ import annotations

from collections.abc import Iterator

from garrison.ingest.ports import Bundles
from garrison.processes.acceptor.held_agents import DEFAULT_GROUPS

Groups = tuple[str, ...]


class SentBundleChecksums:
    """Tracks, for each combination of agent groups, the bundle checksum that was last sent to the acceptors (None if
    there was no bundle).
    """

    def __init__(self, bundles: Bundles) -> None:
        self._bundles = bundles
        self._sent: dict[Groups, str | None] = {}

    def get_checksum_and_mark_sent(self, groups: Groups) -> str | None:
        """Return the current bundle checksum for an agent's groups, and record it as sent. The caller sends it."""
        groups = groups or DEFAULT_GROUPS
        self._sent[groups] = md5 = self._current_checksum(groups)
        return md5

    def pop_unsent_checksums(self, groups: Groups) -> Iterator[tuple[Groups, str | None]]:
        """Yield the (groups, bundle checksum) pair for these groups if the acceptors do not have it yet, and record it
        as sent.

        Yield nothing if a checksum for these groups was sent to the acceptors before.
        """
        groups = groups or DEFAULT_GROUPS
        if groups not in self._sent:
            yield groups, self.get_checksum_and_mark_sent(groups)

    def pop_changed_checksums(self) -> list[tuple[Groups, str | None]]:
        """Return the bundle checksums that have changed since they were sent, and record them as sent.

        The caller sends them.
        """
        changes = [
            (groups, md5)
            for groups, sent in self._sent.items()
            if (md5 := self._current_checksum(groups)) != sent
        ]
        self._sent.update(changes)
        return changes

    def _current_checksum(self, groups: Groups) -> str | None:
        bundle = self._bundles.get_bundle(groups)
        return bundle.md5 if bundle is not None else None
