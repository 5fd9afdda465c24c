"""Saves the changes of analysts in the bucket that all nodes copy, and repeats those that the ledger lacks.

A change is saved after the ledger has it. So a saved change that the ledger lacks was lost there.
"""

from __future__ import annotations

import asyncio
import logging
from contextlib import suppress
from pathlib import Path

from msgspec.structs import replace

from garrison.coordination.kept_mirror import KeptMirror
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import CoordinationError, KeyTaken
from garrison.core.rpc import encode
from garrison.incidents.live.ledger import Entry, Loss
from garrison.incidents.live.store import IncidentStore
from garrison.incidents.live.work_copy import (
    BUCKET,
    SavedChange,
    decode_saved_change,
    find_incidents,
    list_surplus,
    plan_replay,
    save_change,
)

log = logging.getLogger(__name__)

REPLAY_WAIT_S = 600.0
"""Lost changes wait this long for their alerts, which may first have to return from a copy."""
MAX_REPLAYS = 50
"""Changes that one round repeats, so that analysts need not wait for long."""


def follow_saved_changes(link: ClusterLink, clock: Clock, path: Path | None) -> KeptMirror[SavedChange]:
    """Return a node's copy of the saved changes."""
    return KeptMirror(
        link,
        clock,
        BUCKET,
        lambda entry: decode_saved_change(entry.value),
        path=path,
        title="changes of incidents",
    )


class WorkStore:
    """The master's part. Callers hold the lock of `store`, and its ledger is current."""

    def __init__(
        self, store: IncidentStore, saved: KeptMirror[SavedChange], clock: Clock, entropy: Entropy
    ) -> None:
        self._store, self._saved, self._clock, self._entropy = store, saved, clock, entropy
        self._unsaved: dict[str, SavedChange] = {}
        self._waiting_since: float | None = None

    async def append(self, entry: Entry) -> None:
        """Store an analyst's entry, and save its copy now or in `catch_up`. Raises `CoordinationError`."""
        work_id = self._entropy.bytes(8).hex()
        self._unsaved[work_id] = save_change(self._store.ledger, entry)
        await self._store.append(replace(entry, work_id=work_id))
        with suppress(
            CoordinationError
        ):  # the change has succeeded, and `catch_up` reports a lasting failure
            await self._save()

    async def _save(self) -> None:
        for work_id, saved in list(self._unsaved.items()):
            if work_id in self._store.ledger.work_ids:  # else the write of the entry failed
                with suppress(KeyTaken):
                    await (await self._saved.open_bucket()).create(work_id, encode(saved))
            del self._unsaved[work_id]

    def _list_missing(self) -> list[tuple[str, SavedChange]]:
        applied = self._store.ledger.work_ids
        missing = [item for item in self._saved.items.items() if item[0] not in applied]
        return sorted(missing, key=lambda item: item[1].at)

    async def catch_up(self) -> None:
        """Save the waiting copies, repeat lost changes in their order, and prune. Raises `CoordinationError`."""
        await self._save()
        if not (missing := self._list_missing()):
            self._waiting_since = None
            for work_id in list_surplus(self._saved.items)[:MAX_REPLAYS]:
                await (await self._saved.open_bucket()).delete(work_id)
            return
        if self._waiting_since is None:
            self._waiting_since = self._clock.monotonic()
            log.warning("The incidents lack %d changes of analysts, which are repeated now", len(missing))
        may_wait = self._clock.monotonic() - self._waiting_since < REPLAY_WAIT_S
        ledger, now = self._store.ledger, self._clock.now().timestamp()
        anchors = [anchor for _, saved in missing for anchor in saved.anchors.values()]
        present_ids = await asyncio.to_thread(find_incidents, list(ledger.cases.values()), anchors)
        due = [
            item for item in missing if not may_wait or present_ids.keys() >= set(item[1].anchors.values())
        ]
        for work_id, saved in due[:MAX_REPLAYS]:
            if saved.previous and saved.previous not in ledger.work_ids.keys() | self._saved.items.keys():
                await self._store.append(Entry(at=now, losses=[Loss("early_work", "")]))
            for entry in plan_replay(ledger, work_id, saved, present_ids, now):
                await self._store.append(entry)

    def list_notices(self) -> list[str]:
        """Return a message for the status while lost changes wait for their incidents."""
        if self._waiting_since is None or not (missing := self._list_missing()):
            return []
        return [f"{len(missing)} recovered changes of analysts wait until their alerts are grouped again"]
