"""Formats a batch of verdicts as the records of each output. Pure."""

from __future__ import annotations

from datetime import tzinfo

from garrison.alerts.line import AlertLines
from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, text_of
from garrison.alerts.render import (
    alert_text,
    archive_text,
    custom_text,
    firewall_text,
    format_timestamp,
    is_archived,
)
from garrison.alerts.rotation import (
    ALERTS_JSON,
    ALERTS_TEXT,
    ARCHIVES_JSON,
    ARCHIVES_TEXT,
    FIREWALL_TEXT,
    OutputStream,
)
from garrison.analysis.event import Verdict
from garrison.core.tally import AlertTally


class RecordBatch:
    """Collects the records of each enabled output in `records`. The caller empties these lists."""

    def __init__(self, plan: SinkPlan, context: Context, zone: tzinfo | None, tally: AlertTally) -> None:
        self._context = context
        self._zone = zone
        self._tally = tally
        self._layout = plan.custom_layout
        self._lines = AlertLines(context)
        self._second, self._when = -1, b""
        self.records: dict[OutputStream, list[bytes]] = {stream: [] for stream in plan.streams()}
        self._alerts_json = self.records.get(ALERTS_JSON)
        self._alerts_text = self.records.get(ALERTS_TEXT)
        self._archives_json = self.records.get(ARCHIVES_JSON)
        self._archives_text = self.records.get(ARCHIVES_TEXT)
        self._is_archiving = plan.archives_json or plan.archives_text
        self._firewall = self.records.get(FIREWALL_TEXT)
        self._offset = 0
        self._offsets_without_alert: dict[Verdict, int] = {}

    def begin(self, offset: int) -> None:
        """Begin a batch at this position in alerts.log, or in alerts.json without that file. It is part of the ids."""
        self._offset = offset
        self._offsets_without_alert.clear()

    def add(self, verdict: Verdict, event_id: bytes) -> bytes | None:
        """Add the records of one verdict; return the line for alerts.json if there is an alert."""
        event = verdict.event
        if self._firewall is not None and event.category == "firewall" and not verdict.is_further:
            if line := firewall_text(event, self._format_time(event.at)):
                self._firewall.append(line)
        if self._is_archiving and is_archived(event) and not verdict.is_further:
            if self._archives_json is not None:
                self._archives_json.append(self._lines.archive(verdict, _alert_id(verdict, self._offset)))
            if self._archives_text is not None:
                self._archives_text.append(archive_text(event, self._format_time(event.at)))
        if verdict.is_alert and verdict.level > 0:
            return self._add_alert(verdict, event_id)
        if verdict.is_recorded:  # an active response may ask for its line
            self._offsets_without_alert[verdict] = self._offset
        return None

    def line_of(self, verdict: Verdict) -> bytes:
        """Return the line that `verdict` would have in alerts.json, with the id that it has in the archive."""
        offset = self._offsets_without_alert.get(verdict, self._offset)
        return self._lines.alert(verdict, _alert_id(verdict, offset))

    def _add_alert(self, verdict: Verdict, event_id: bytes) -> bytes:
        alert_id = _alert_id(verdict, self._offset)
        alert = self._lines.alert(verdict, alert_id)
        if event_id:
            alert = b'%b,"event_id":"%b"}\n' % (alert[:-2], event_id)
        self._tally.accept(verdict.level, verdict.event.at)
        counted = b""
        if self._alerts_json is not None:
            counted = alert
            self._alerts_json.append(alert)
        if self._alerts_text is not None:
            counted = self._format_text_record(verdict, alert_id)
            self._alerts_text.append(counted)
        self._offset += len(counted)
        return alert

    def _format_text_record(self, verdict: Verdict, alert_id: str) -> bytes:
        if self._layout is not None:
            return custom_text(self._layout, verdict, alert_id)
        labels = self._context.labels(text_of(verdict.event.agent_id)) or ()
        return alert_text(verdict, alert_id, self._format_time(verdict.event.at), labels)

    def _format_time(self, at: float) -> bytes:
        if int(at) != self._second:
            self._second = int(at)
            self._when = format_timestamp(self._second, self._zone)
        return self._when


def _alert_id(verdict: Verdict, offset: int) -> str:
    return f"{int(verdict.event.at)}.{offset}"
