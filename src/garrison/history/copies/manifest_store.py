"""Stores the manifest of histories (see `manifest`): the master writes it, and every trusted node follows it."""

from __future__ import annotations

import logging

from garrison.coordination.link import ClusterLink
from garrison.coordination.mirror import Mirror
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError
from garrison.core.rpc import decode, encode
from garrison.core.tasks import Stop
from garrison.history.copies.manifest import ManifestEntry

log = logging.getLogger(__name__)

BUCKET = "histories"


class ManifestStore:
    """This node's view of the manifest."""

    def __init__(self, link: ClusterLink, clock: Clock) -> None:
        self._mirror = Mirror(link, clock, BUCKET, lambda entry: decode(entry.value, ManifestEntry))

    @property
    def entries(self) -> dict[str, ManifestEntry]:
        """The entries by the key of their history."""
        return self._mirror.items

    @property
    def is_caught_up(self) -> bool:
        """True once the manifest was read from the cluster engine."""
        return self._mirror.caught_up.is_set()

    async def run(self, stop: Stop) -> None:
        """Follow the bucket until `stop` is set."""
        await self._mirror.run(stop)

    async def save(self, planned: dict[str, ManifestEntry]) -> bool:
        """Write the entries that differ from `planned`, and return False after a failure."""
        if not self.is_caught_up or planned == self.entries:
            return self.is_caught_up
        try:
            bucket = await self._mirror.open_bucket()
            for key in self.entries.keys() - planned.keys():
                await bucket.delete(key)
            for key, entry in planned.items():
                if entry != self.entries.get(key):
                    await bucket.put(key, encode(entry))
        except CoordinationError as error:
            log.debug("the manifest of histories is written later: %s", error)
            return False
        return True
