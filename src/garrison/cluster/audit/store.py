"""Stores the audit journal in a NATS key-value bucket.

An entry is written after its change, so failed changes are never recorded. The oldest entries are dropped in the
background. That reads the whole journal, and changes that each waited for it would slow each other down without end.
"""

from __future__ import annotations

import logging

from garrison.cluster.audit.changes import (
    BUCKET,
    AuditEntry,
    decode_audit_entry,
    encode_audit_entry,
    find_oldest_keys_over_limit,
    make_audit_entry_key,
)
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import ClusterUnavailable, CoordinationError, KeyTaken, PeerError, Refused
from garrison.core.log import printable
from garrison.core.tasks import Stop, Wakeup, sleep_or_stop

TRIM_INTERVAL_S = 5.0
"""The shortest pause of a node between two checks of the journal's length."""

log = logging.getLogger(__name__)


class AuditLog:
    """Reads and writes the cluster-wide audit journal in its NATS key-value bucket."""

    def __init__(self, link: ClusterLink, entropy: Entropy, clock: Clock) -> None:
        self._link = link
        self._entropy = entropy
        self._clock = clock
        self._has_grown = Wakeup()

    async def record_change(self, change: AuditEntry) -> bool:
        """Store an audit entry and return True.

        If storing fails, log the entry and return False; the audited change stays in effect.
        """
        key, value = make_audit_entry_key(change, self._entropy.bytes(4)), encode_audit_entry(change)
        try:
            bucket = await self._link.open_bucket(BUCKET)
            try:
                await bucket.create(key, value)
            except ClusterUnavailable:
                # the write may have succeeded although its response was lost, so retry with the same key
                await bucket.create(key, value)
        except KeyTaken:
            pass
        except (CoordinationError, Refused) as error:
            log.error("Not in the journal (%s): %s: %s by %s", error, change.kind, change.about, change.who)
            return False
        self._has_grown.set()
        return True

    async def run(self, stop: Stop) -> None:
        """Drop the oldest entries after this node's changes, until `stop` is set."""
        while await self._has_grown.wait(stop):
            await self._drop_oldest_entries(stop)
            await sleep_or_stop(self._clock, TRIM_INTERVAL_S, stop)

    async def _drop_oldest_entries(self, stop: Stop) -> None:
        try:
            bucket = await self._link.open_bucket(BUCKET)
            entries = {entry.key: entry.value for entry in await bucket.list_entries()}
            for key in find_oldest_keys_over_limit(entries):
                if stop.is_set():
                    return
                log.info(
                    "The journal is full, so it drops its oldest change: %s", printable(entries[key], None)
                )
                await bucket.delete(key)
        except (CoordinationError, Refused) as error:
            log.warning("The journal is longer than it should be, until the next change: %s", error)

    async def read(self) -> list[AuditEntry]:
        """Return all stored audit entries, newest first."""
        keyed_changes = []
        for entry in await (await self._link.open_bucket(BUCKET)).list_entries():
            try:
                keyed_changes.append((entry.key, decode_audit_entry(entry.value)))
            except PeerError as error:
                log.debug("A change in the journal is ignored: %s", error.reason)
        return [change for _, change in sorted(keyed_changes, key=lambda pair: pair[0], reverse=True)]
