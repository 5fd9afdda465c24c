"""The outputs of a node: `batch` formats verdicts as records, and `buffer_store` brings them to the disk."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from datetime import tzinfo
from pathlib import Path

from garrison.alerts.batch import RecordBatch
from garrison.alerts.buffer_store import Offload, OutputBuffers
from garrison.alerts.event_spool import SpoolLines
from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context
from garrison.alerts.rotation import ALERTS_JSON, ALERTS_TEXT, EVENT_SPOOL
from garrison.alerts.store import Disk, SystemDisk
from garrison.analysis.event import Arrival, Verdict
from garrison.core.clock import Clock
from garrison.core.tasks import Stop

__all__ = ["AlertSink", "SinkPlan"]

log = logging.getLogger(__name__)


class AlertSink(OutputBuffers):
    """Writes the outputs of one node below `logs` while `run` runs. `write` may be called before it."""

    def __init__(
        self,
        logs: Path,
        plan: SinkPlan,
        context: Context,
        clock: Clock,
        *,
        zone: tzinfo | None = None,
        disk: Disk | None = None,
        offload: Offload = asyncio.to_thread,
        unwritten: Path | None = None,
    ) -> None:
        """`unwritten` is the file for records that cannot be written before the end; without it they are lost."""
        super().__init__(logs, plan, clock, zone, disk or SystemDisk(), offload, unwritten)
        self.failed = 0
        """Number of verdicts whose records could not be formatted."""
        self._batch = RecordBatch(plan, context, zone, self._tally)
        self._spool_lines = SpoolLines(context, int(clock.now().timestamp() * 1e6))
        self._offset_store = self._stores.get(ALERTS_TEXT) or self._stores.get(ALERTS_JSON)

    async def run(self, stop: Stop) -> None:
        """Write the outputs until `stop`."""
        if self._offset_store is None:
            log.warning("alerts.json and alerts.log are both disabled: no alerts are written")
        await super().run(stop)

    def write(self, verdicts: Iterable[tuple[Verdict, bytes]]) -> list[bytes | None]:
        """Return the line in alerts.json for each pair of verdict and event id; None where there is no alert.

        Every output gets the records that it needs.
        """
        if self._clock.monotonic() >= self._rotation_due_s:
            self._rotate(self._clock.now())
        batch = self._batch
        batch.begin(self._offset_store.offset if self._offset_store else 0)
        lines: list[bytes | None] = []
        try:
            for verdict, event_id in verdicts:
                try:
                    lines.append(batch.add(verdict, event_id))
                except Exception:  # a bug that one event triggers must not cost the others their alerts
                    self.failed += 1
                    lines.append(None)
                    log.exception("The records of an event could not be formatted.")
            return lines
        finally:
            for stream, records in batch.records.items():
                if records:
                    self._stores[stream].accept(*records)
                    records.clear()
                    self._has_work.set()

    def spool(self, events: Iterable[tuple[Arrival, Verdict]]) -> None:
        """Add events to the spool of the history, after `write` got their verdicts."""
        if self._plan.spool and (lines := self._spool_lines.encode(events)):
            self._stores[EVENT_SPOOL].accept(b"".join(lines))
            self._has_work.set()

    def line_of(self, verdict: Verdict) -> bytes:
        """Return the line that a verdict of the last `write` would have in alerts.json, without writing it."""
        return self._batch.line_of(verdict)
