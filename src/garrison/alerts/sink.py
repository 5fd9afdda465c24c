"""Formats verdicts as the records of each output. `garrison.alerts.buffer_store` brings them to the disk."""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Iterable
from datetime import tzinfo
from pathlib import Path

from garrison.alerts.buffer_store import Offload, OutputBuffers
from garrison.alerts.event_spool import SpoolLines
from garrison.alerts.line import AlertLines
from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context
from garrison.alerts.render import (
    alert_text,
    archive_text,
    custom_text,
    firewall_text,
    is_archived,
    stamp,
)
from garrison.alerts.rotation import (
    ALERTS_JSON,
    ALERTS_TEXT,
    ARCHIVES_JSON,
    ARCHIVES_TEXT,
    EVENT_SPOOL,
    FIREWALL_TEXT,
)
from garrison.alerts.store import Disk, StreamStore, SystemDisk
from garrison.analysis.event import Arrival, Event, Verdict
from garrison.ground.clock import Clock
from garrison.ground.tasks import Stop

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
        self._context = context
        self._lines = AlertLines(context)
        self._spool_lines = SpoolLines(context, int(clock.now().timestamp() * 1e6))
        self._alerts_json, self._alerts_text = self._stores.get(ALERTS_JSON), self._stores.get(ALERTS_TEXT)
        self._archives = (self._stores.get(ARCHIVES_JSON), self._stores.get(ARCHIVES_TEXT))
        self._is_archiving = self._archives != (None, None)
        self._firewall = self._stores.get(FIREWALL_TEXT)
        self._offset_store = self._alerts_text or self._alerts_json
        self._last_stamp = (-1, b"")

    async def run(self, stop: Stop) -> None:
        """Write the outputs until `stop`."""
        if self._offset_store is None:
            log.warning("alerts.json and alerts.log are both disabled: no alerts are written")
        await super().run(stop)

    def write(self, verdict: Verdict, event_id: bytes = b"") -> bytes | None:
        """Add one verdict to every output that needs it; return the line for alerts.json if there is an alert."""
        if self._clock.monotonic() >= self._rotation_due_s:
            self._rotate(self._clock.now())
        event = verdict.event
        is_alert = verdict.is_alert and verdict.level > 0
        is_kept = self._is_archiving and is_archived(event) and not verdict.is_sigma
        if self._firewall is not None and event.category == "firewall" and not verdict.is_sigma:
            self._write_firewall(self._firewall, event)
        if not (is_alert or is_kept):
            return None
        when, alert_id = self._stamp(event.at), self._next_id(verdict)
        alert: bytes | None = None
        if is_alert:
            alert = self._lines.alert(verdict, alert_id)
            if event_id:
                alert = b'%b,"event_id":"%b"}\n' % (alert[:-2], event_id)
            self._tally.accept(verdict.level, event.at)
            self._write_alert(verdict, alert, alert_id, when)
        if is_kept:
            self._write_archive(verdict, alert_id, when)
        self._has_work.set()
        return alert

    def spool(self, events: Iterable[tuple[Arrival, Verdict]]) -> None:
        """Add events to the spool of the history, after `write` got their verdicts."""
        if self._plan.spool and (lines := self._spool_lines.encode(events)):
            self._stores[EVENT_SPOOL].accept(b"".join(lines))
            self._has_work.set()

    def line_of(self, verdict: Verdict) -> bytes:
        """Return the line that `verdict` would have in alerts.json, without writing it."""
        return self._lines.alert(verdict, self._next_id(verdict))

    def _next_id(self, verdict: Verdict) -> str:
        return f"{int(verdict.event.at)}.{self._offset_store.offset if self._offset_store else 0}"

    def _write_alert(self, verdict: Verdict, alert: bytes, alert_id: str, when: bytes) -> None:
        if self._alerts_json is not None:
            self._alerts_json.accept(alert)
        if self._alerts_text is not None:
            if self._plan.custom_layout is not None:
                self._alerts_text.accept(custom_text(self._plan.custom_layout, verdict, alert_id))
            else:
                agent_id = verdict.event.agent_id.decode("utf-8", "surrogateescape")
                labels = self._context.labels(agent_id) or ()
                self._alerts_text.accept(alert_text(verdict, alert_id, when, labels))

    def _write_firewall(self, store: StreamStore, event: Event) -> None:
        if line := firewall_text(event, self._stamp(event.at)):
            store.accept(line)
            self._has_work.set()

    def _write_archive(self, verdict: Verdict, alert_id: str, when: bytes) -> None:
        as_json, as_text = self._archives
        if as_json is not None:
            as_json.accept(self._lines.archive(verdict, alert_id))
        if as_text is not None:
            as_text.accept(archive_text(verdict.event, when))

    def _stamp(self, at: float) -> bytes:
        second = int(at)
        if self._last_stamp[0] != second:
            self._last_stamp = (second, stamp(second, self._zone))
        return self._last_stamp[1]
