"""Stores the journal of changes in the engine. An entry is written after its change, so that no failed change is
recorded."""

from __future__ import annotations

import logging

from garrison.cluster.audit.changes import (
    BUCKET,
    AuditEntry,
    decode_change,
    encode_change,
    find_excess_keys,
    make_entry_key,
)
from garrison.coordination.link import ClusterLink
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterUnavailable, CoordinationError, KeyTaken, PeerError, Refused
from garrison.core.log import printable

log = logging.getLogger(__name__)


class AuditLog:
    """The journal, as one node writes and reads it."""

    def __init__(self, link: ClusterLink, entropy: Entropy) -> None:
        self._link = link
        self._entropy = entropy

    async def note(self, change: AuditEntry) -> bool:
        """Record the change. When that fails, write it to the log and return False, because the change itself stays."""
        key, value = make_entry_key(change, self._entropy.bytes(4)), encode_change(change)
        try:
            bucket = await self._link.bucket(BUCKET)
            try:
                await bucket.create(key, value)
            except ClusterUnavailable:
                # the answer may be lost and the entry there, so the key stays the same
                await bucket.create(key, value)
        except KeyTaken:
            pass
        except (CoordinationError, Refused) as error:
            log.error("Not in the journal (%s): %s: %s by %s", error, change.kind, change.about, change.who)
            return False
        await self._drop_oldest_entries()
        return True

    async def _drop_oldest_entries(self) -> None:
        try:
            bucket = await self._link.bucket(BUCKET)
            entries = {entry.key: entry.value for entry in await bucket.entries()}
            for key in find_excess_keys(entries):
                log.info(
                    "The journal is full, so it drops its oldest change: %s", printable(entries[key], None)
                )
                await bucket.delete(key)
        except (CoordinationError, Refused) as error:
            log.warning("The journal is longer than it should be, until the next change: %s", error)

    async def read(self) -> list[AuditEntry]:
        """Return the stored changes, the newest first."""
        keyed_changes = []
        for entry in await (await self._link.bucket(BUCKET)).entries():
            try:
                keyed_changes.append((entry.key, decode_change(entry.value)))
            except PeerError as error:
                log.debug("A change in the journal is ignored: %s", error.reason)
        return [change for _, change in sorted(keyed_changes, key=lambda pair: pair[0], reverse=True)]
