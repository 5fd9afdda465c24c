"""The table of log sources. Pure.

A source is named by the words of Sigma's `logsource`: `windows/process_creation`, `aws/cloudtrail`, `webserver`.
`decoder/NAME` stands for all events of one decoder, with the decoder's own field names.
"""

from __future__ import annotations

from collections.abc import Collection

from garrison.analysis.event import Event
from garrison.analysis.sigma import audit_records, json_records, text_records, windows_records
from garrison.analysis.sigma.record import WHOLE_TEXT, RecordReader, SigmaRecord, field_key

DECODER_SOURCE = "decoder/"

READERS = (*windows_records.READERS, audit_records.READER, *text_records.READERS, json_records.READER)
SOURCES = frozenset(source for reader in READERS for source in reader.sources)


def is_known_source(source: str) -> bool:
    """Return True if events can have this log source."""
    return source in SOURCES or source.startswith(DECODER_SOURCE)


def fields_of(source: str) -> frozenset[bytes] | None:
    """Return the keys of all fields that events of a source can have; None if they can have any."""
    lists = [reader.sources[source] for reader in READERS if source in reader.sources]
    if not lists or None in lists:
        return None
    names = " ".join(filter(None, lists)).encode().split()
    return frozenset([WHOLE_TEXT, *map(field_key, names)])


def readers_of(sources: Collection[str]) -> list[RecordReader]:
    """Return the readers that these log sources need."""
    readers = [reader for reader in READERS if not reader.sources.keys().isdisjoint(sources)]
    return readers + [_decoder_reader(source) for source in sources if source.startswith(DECODER_SOURCE)]


def _decoder_reader(source: str) -> RecordReader:
    name = source.removeprefix(DECODER_SOURCE).encode()

    def read(event: Event) -> list[SigmaRecord]:
        if event.decoder is None or name not in (event.decoder.name, event.decoder.parent):
            return []
        return [SigmaRecord((source,), text_records.decoded_values(event))]

    return RecordReader(read, {source: None}, reads_modules=True)
