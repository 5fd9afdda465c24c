"""Formats a batch of analysis results as records for each output: alerts, archives and the firewall log. Pure."""

from __future__ import annotations

import logging
from collections.abc import Iterable
from datetime import tzinfo

from garrison.alerts.line import AlertLineEncoder
from garrison.alerts.plain_alert import ESCAPES_MARK
from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, decode_log_text
from garrison.alerts.render import (
    format_alert_text,
    format_archive_line,
    format_custom_alert,
    format_firewall_line,
    format_timestamp,
    should_archive,
)
from garrison.alerts.rotation import (
    ALERTS_JSON,
    ALERTS_TEXT,
    ARCHIVES_JSON,
    ARCHIVES_TEXT,
    FIREWALL_TEXT,
    OutputStream,
)
from garrison.analysis.event import LOCAL_AGENT, Verdict
from garrison.core.tally import AlertTally

log = logging.getLogger(__name__)


class RecordBatch:
    """Collects the formatted records for each enabled output file in `records`.

    The caller must write out and clear these lists after each batch.
    """

    def __init__(self, plan: SinkPlan, context: Context, zone: tzinfo | None, tally: AlertTally) -> None:
        self._context = context
        self._zone = zone
        self._tally = tally
        self._layout = plan.custom_layout
        self._lines = AlertLineEncoder(context)
        self._second, self._when = -1, b""
        self.records: dict[OutputStream, list[bytes]] = {stream: [] for stream in plan.enabled_streams()}
        self._alerts_json = self.records.get(ALERTS_JSON)
        self._alerts_text = self.records.get(ALERTS_TEXT)
        self._archives_json = self.records.get(ARCHIVES_JSON)
        self._archives_text = self.records.get(ARCHIVES_TEXT)
        self._is_archiving = plan.archives_json or plan.archives_text
        self._firewall = self.records.get(FIREWALL_TEXT)
        self.failures = 0
        """The number of verdicts whose records could not be formatted."""
        self._offset = 0
        self._offsets_without_alert: dict[Verdict, int] = {}

    def start_batch(self, file_offset: int) -> None:
        """Start a batch at this byte offset in alerts.log, or in alerts.json if alerts.log is disabled.

        The offset becomes part of the alert ids.
        """
        self._offset = file_offset
        self._offsets_without_alert.clear()

    def add_verdicts(self, verdicts: Iterable[tuple[Verdict, bytes]]) -> list[bytes | None]:
        """Add the records of each (verdict, event id) pair. Return each alerts.json line, or None without an alert."""
        lines: list[bytes | None] = []
        for verdict, event_id in verdicts:
            try:
                lines.append(self.add_records_for_analyzed_event(verdict, event_id))
            except Exception:  # a bug that one event triggers must not cost the others their alerts
                self.failures += 1
                lines.append(None)
                log.exception("The records of an event could not be formatted.")
        return lines

    def add_records_for_analyzed_event(self, verdict: Verdict, event_id: bytes) -> bytes | None:
        """Add the alert, archive and firewall records of one analyzed event.

        Returns its alerts.json line, or None if it raises no alert.
        """
        event = verdict.event
        if self._firewall is not None and event.category == "firewall" and not verdict.is_added:
            if line := format_firewall_line(event, self._format_time(event.at)):
                self._firewall.append(line)
        if self._is_archiving and should_archive(event) and not verdict.is_added:
            if self._archives_json is not None:
                self._archives_json.append(
                    self._lines.encode_archive_line(verdict, _format_alert_id(verdict, self._offset))
                )
            if self._archives_text is not None:
                self._archives_text.append(format_archive_line(event, self._format_time(event.at)))
        if verdict.is_alert and verdict.level > 0:
            return self._add_alert(verdict, event_id)
        if verdict.is_recorded:  # an active response may ask for its line
            self._offsets_without_alert[verdict] = self._offset
        return None

    def format_alert_line(self, verdict: Verdict) -> bytes:
        """Format an analyzed event as an alerts.json line without adding it to the batch.

        The line has the same alert id as the event's archive record.
        """
        offset = self._offsets_without_alert.get(verdict, self._offset)
        return self._lines.encode_alert(verdict, _format_alert_id(verdict, offset))

    def _add_alert(self, verdict: Verdict, event_id: bytes) -> bytes:
        alert_id = _format_alert_id(verdict, self._offset)
        alert = self._lines.encode_alert(verdict, alert_id)
        if verdict.event.list_plain_fields() != verdict.event.dynamic:
            alert = b'%b,"%b":true}\n' % (alert[:-2], ESCAPES_MARK.encode())
        if event_id:
            alert = b'%b,"event_id":"%b"}\n' % (alert[:-2], event_id)
        if verdict.log_span_s:
            alert = b'%b,"log_span_seconds":%d}\n' % (alert[:-2], verdict.log_span_s)
        if verdict.correlation_key:
            alert = b'%b,"correlation":%b}\n' % (alert[:-2], _encode_correlation(verdict))
        self._tally.record_accepted_alert(verdict.level, verdict.event.at)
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
            return format_custom_alert(self._layout, verdict, alert_id)
        labels = self._context.labels(decode_log_text(verdict.event.agent_id)) or ()
        return format_alert_text(verdict, alert_id, self._format_time(verdict.event.at), labels)

    def _format_time(self, unix_time: float) -> bytes:
        if int(unix_time) != self._second:
            self._second = int(unix_time)
            self._when = format_timestamp(self._second, self._zone)
        return self._when


def _format_alert_id(verdict: Verdict, offset: int) -> str:
    return f"{int(verdict.event.at)}.{offset}"


def _encode_correlation(verdict: Verdict) -> bytes:
    """Return the member `correlation` of an alert across agents: its key, and the agents whose logs it shows.

    Syslog and OTLP senders count as the agent 000.
    """
    senders = {verdict.event.agent_id, *verdict.counted_senders}
    agents = sorted({sender if sender.isdigit() else LOCAL_AGENT for sender in senders})
    return b'{"key":"%b","agents":["%b"]}' % (verdict.correlation_key, b'","'.join(agents))
