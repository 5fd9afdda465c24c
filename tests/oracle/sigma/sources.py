"""Passes an event to the reader of each log format."""

from __future__ import annotations

from garrison.analysis.event import Event
from tests.oracle.sigma import audit_records, json_records, sensor_records, text_records, windows_records
from tests.oracle.sigma.record import SigmaRecord

READERS = (
    *windows_records.READERS,
    audit_records.READER,
    *text_records.READERS,
    json_records.READER,
    sensor_records.READER,
)
_MODULE_QUEUES = "89dpefG"


def read_records(event: Event) -> list[SigmaRecord]:
    """Return all records of an event. The last one has the sources `decoder/NAME`."""
    readers = [reader for reader in READERS if reader.reads_modules or event.queue not in _MODULE_QUEUES]
    records = [record for reader in readers for record in reader.read(event)]
    if event.decoder is not None:
        names = filter(None, (event.decoder.name, event.decoder.parent))
        sources = tuple(f"decoder/{name.decode()}" for name in names)
        records.append(SigmaRecord(sources, text_records.collect_decoded_fields(event)))
    return records
