"""The checksums of bundles that were sent to acceptors, and their changes."""

from __future__ import annotations

from collections.abc import Iterator

from garrison.ingest.ports import Bundles
from garrison.processes.acceptor.held_agents import DEFAULT_GROUPS

Groups = tuple[str, ...]


class BundleSums:
    """Groups -> checksum that was sent last; None when there was no bundle."""

    def __init__(self, bundles: Bundles) -> None:
        self._bundles = bundles
        self._sent: dict[Groups, str | None] = {}

    def of(self, groups: Groups) -> str | None:
        """The checksum for an agent's groups. The caller sends it."""
        groups = groups or DEFAULT_GROUPS
        self._sent[groups] = md5 = self._current_checksum(groups)
        return md5

    def unsent_checksums(self, groups: Groups) -> Iterator[tuple[Groups, str | None]]:
        """The checksum to send before an agent gets these groups; nothing when it was sent before."""
        groups = groups or DEFAULT_GROUPS
        if groups not in self._sent:
            yield groups, self.of(groups)

    def changed(self) -> list[tuple[Groups, str | None]]:
        """The checksums that changed since they were sent. The caller sends them."""
        changes = [
            (groups, md5)
            for groups, sent in self._sent.items()
            if (md5 := self._current_checksum(groups)) != sent
        ]
        self._sent.update(changes)
        return changes

    def _current_checksum(self, groups: Groups) -> str | None:
        bundle = self._bundles.bundle(groups)
        return bundle.md5 if bundle is not None else None
