"""Formats single verdicts with the node's own code."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from datetime import UTC
from typing import Any

from garrison.alerts.json_text import decode_json
from garrison.alerts.plan import SinkPlan
from garrison.alerts.record import Context, RecordFormatter
from garrison.alerts.rotation import ARCHIVES_JSON, OutputStream
from garrison.alerts.spool_record import SpoolBatch
from garrison.analysis.event import Arrival, Event, Verdict
from garrison.analysis.native import Verdicts

CONTEXT = Context(manager_name="gate")
ALL_FILES = SinkPlan(archives_json=True, archives_text=True)


def to_batch(*verdicts: Verdict) -> Verdicts:
    """Return verdicts without arrivals as the core holds them."""
    return Verdicts([(None, verdict) for verdict in verdicts])


def format_record(
    stream: OutputStream,
    verdict: Verdict,
    offset: int = 0,
    context: Context = CONTEXT,
    plan: SinkPlan = ALL_FILES,
) -> bytes:
    """Return the text that a verdict adds to one file, with times in UTC."""
    records = RecordFormatter(plan, context, UTC).format_batch(to_batch(verdict), offset)
    assert not records.failures
    return records.files[stream]


def encode_alert(verdict: Verdict, context: Context, alert_id: str) -> bytes:
    """Return the JSON line of any verdict."""
    return RecordFormatter(SinkPlan(), context).format_alert(verdict, alert_id)


def build_alert_object(verdict: Verdict, context: Context, alert_id: str) -> dict[str, Any]:
    """Return the parsed JSON line of any verdict."""
    return dict(decode_json(encode_alert(verdict, context, alert_id)))


def build_archive_object(verdict: Verdict, context: Context, alert_id: str) -> dict[str, Any]:
    """Return the parsed line of archives.json; it is empty for a keepalive."""
    line = format_record(ARCHIVES_JSON, replace(verdict, is_added=False), 0, context)
    return {**decode_json(line), "id": alert_id} if line else {}


def build_data_object(event: Event) -> dict[str, Any]:
    """Return the member `data` of an event's alert; it may be empty."""
    return dict(build_alert_object(Verdict(event=event), CONTEXT, "1.0").get("data", {}))


def build_predecoder_object(event: Event) -> dict[str, str]:
    """Return the member `predecoder` of an event's alert; it may be empty."""
    return dict(build_alert_object(Verdict(event=event), CONTEXT, "1.0").get("predecoder", {}))


def encode_spool(events: Iterable[tuple[Arrival, Verdict]], context: Context) -> list[SpoolBatch]:
    """Return the spool's batches for some events."""
    records = RecordFormatter(SinkPlan(alerts_text=False, spool=True), context).format_batch(
        Verdicts(list(events)), 0
    )
    assert not records.failures
    return records.spool
