"""Writes a node's alert, archive and firewall logs: `record` formats the analysis results as records, and `buffer_store`
writes them to disk.
"""

from __future__ import annotations

import logging
from datetime import tzinfo
from pathlib import Path

from garrison.alerts.buffer_store import Offload, OutputBuffers
from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter, Records, RuleTest
from garrison.alerts.rotation import ALERTS_JSON, ALERTS_TEXT, EVENT_SPOOL
from garrison.alerts.spool_record import format_spool_record
from garrison.alerts.store import Disk, SystemDisk
from garrison.analysis.native import Verdicts
from garrison.core.clock import Clock
from garrison.core.tasks import Stop

__all__ = ["AlertSink", "SinkPlan"]

log = logging.getLogger(__name__)


class AlertSink(OutputBuffers):
    """Formats analysis results and writes them to the node's alert, archive and firewall files.

    `write` may be called before `run` starts.
    """

    def __init__(
        self,
        logs_folder: Path,
        plan: SinkPlan,
        context: Context,
        clock: Clock,
        *,
        zone: tzinfo | None = None,
        disk: Disk | None = None,
        offload: Offload | None = None,
        unwritten_path: Path | None = None,
    ) -> None:
        """Create the sink for the output files below `logs_folder`.

        Records that cannot be written before shutdown are saved in the file `unwritten_path`.

        Without that path, those records are lost.
        """
        super().__init__(logs_folder, plan, clock, zone, disk or SystemDisk(), offload, unwritten_path)
        self._formatter = RecordFormatter(plan, context, zone)
        self.forget_agent = self._formatter.forget_agent
        self._next_sequence = int(clock.now().timestamp() * 1e6) + 1
        self._offset_store = self._stores.get(ALERTS_TEXT) or self._stores.get(ALERTS_JSON)

    async def run(self, stop: Stop) -> None:
        """Flush the buffered records to the output files until `stop` is set."""
        if self._offset_store is None:
            log.warning("alerts.json and alerts.log are both disabled: no alerts are written")
        await super().run(stop)

    def write(self, verdicts: Verdicts, can_respond: RuleTest | None = None) -> Records:
        """Format and buffer all records of a batch, and return them. `can_respond` selects their `responders`."""
        records = self._formatter.format_batch(verdicts, self._find_next_offset(), can_respond)
        for stream, store in self._stores.items():
            if data := records.files.get(stream):
                store.buffer_records(data)
                self._has_work.set()
        self._count_and_spool(records)
        return records

    def _find_next_offset(self) -> int:
        if self._clock.monotonic() >= self._rotation_due_s:
            self._rotate_files_if_due(self._clock.now())
        return self._offset_store.offset if self._offset_store else 0

    def _count_and_spool(self, records: Records) -> None:
        self._tally.record_accepted_alerts(records.levels, records.times)
        for batch in records.spool:
            self._stores[EVENT_SPOOL].buffer_records(format_spool_record(batch, self._next_sequence))
            self._next_sequence += batch.events
            self._has_work.set()
