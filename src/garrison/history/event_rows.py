"""Converts the records of the event spool into the columns of the history. Pure.

`alerts.spool_record` describes a record.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from functools import partial
from io import BytesIO
from typing import Any

import msgspec

from garrison.alerts.spool_record import (
    RULE_COLUMNS,
    SHORT_TEXTS,
    SOURCE_COLUMNS,
    VERDICT_COLUMNS,
    DamagedRecordError,
    parse_spool_record,
)
from garrison.alerts.stored_text import PlainTexts, to_duckdb_text
from garrison.history.columns import SHARED_COLUMNS, Rows, find_hashes
from garrison.history.parquet import Column, DecodedKeys
from garrison.history.segments import MAX_MS

_SEARCHED_KEYS = ("verdict", "source.ip", "destination.ip", "source.user.name", "user.name")
_NO_RULE = (None,) * len(RULE_COLUMNS)
_unpack = msgspec.msgpack.Decoder().decode


def _to_valid_texts(texts: Iterable[bytes | None]) -> list[bytes | None]:
    return [text if text is None or text.isascii() else to_duckdb_text(text) for text in texts]


def _decode_sources(sources: list[bytes]) -> DecodedKeys:
    return dict(
        zip(SOURCE_COLUMNS, map(_to_valid_texts, zip(*map(_unpack, sources), strict=True)), strict=True)
    )


def _decode_verdicts(verdicts: list[bytes]) -> DecodedKeys:
    rules, *texts = zip(*map(_unpack, verdicts), strict=True)
    ids, levels, *lists = zip(*[rule or _NO_RULE for rule in rules], strict=True)
    valid_lists = [[names and _to_valid_texts(names) for names in column] for column in lists]
    columns = (_to_valid_texts(ids), levels, *valid_lists, *map(_to_valid_texts, texts))
    return dict(zip((*RULE_COLUMNS, *VERDICT_COLUMNS[1:]), columns, strict=True))


def _decode_texts(name: str, texts: list[bytes | None]) -> DecodedKeys:
    if name == "related.hash":
        return {name: [find_hashes(text) if text else None for text in texts]}
    return {name: _to_valid_texts(texts)}


def _bind_to_spool(column: Column) -> Column:
    if column.name in SOURCE_COLUMNS:
        return column._replace(key="source", decode=_decode_sources)
    if column.name in (*RULE_COLUMNS, *VERDICT_COLUMNS):
        return column._replace(key="verdict", decode=_decode_verdicts)
    return column._replace(decode=partial(_decode_texts, column.name))


EVENT_COLUMNS = [
    _bind_to_spool(column)
    for column in (
        *SHARED_COLUMNS,
        Column("event.queue", "text"),
        Column("event.origin", "text"),
        Column("event.original", "long text"),
        Column("fields", "long text"),
    )
]


def parse_events(block: bytes) -> Rows:
    """Return the events of whole spool records, in their order, as a batch for EVENT_COLUMNS."""
    times_us: list[int] = []
    sequences: list[int] = []
    texts: list[Any] = []
    messages: list[PlainTexts] = []
    fields: list[PlainTexts] = []
    damaged = 0
    for line in BytesIO(block):
        try:
            sequence, columns = parse_spool_record(line)
        except DamagedRecordError as error:
            damaged += error.events
            continue
        if min(columns.times_us) < 0 or max(columns.times_us) > MAX_MS * 1000:
            damaged += len(columns.times_us)
            continue
        times_us += columns.times_us
        sequences += range(sequence, sequence + len(columns.times_us))
        texts += columns.texts
        messages.append(columns.messages)
        fields.append(columns.fields)
    batch = {name: texts[place :: len(SHORT_TEXTS)] for place, name in enumerate(SHORT_TEXTS)}
    batch |= {
        "@timestamp": times_us,
        "event.sequence": sequences,
        "event.original": messages,
        "fields": fields,
    }
    return Rows(batch, damaged)


def join_messages(events: Rows) -> bytes:
    """Return a text that contains the events' messages. Between them stand their lengths, which end with a zero byte."""
    return b"".join([messages.data for messages in events.batch["event.original"]])


def join_searched_values(keys: Mapping[str, Sequence[Any]]) -> bytes:
    """Return a text with all else that the filters for an address, a user or a rule look at, from the keys of a batch."""
    return b"\n".join({text for key in _SEARCHED_KEYS for text in filter(None, keys[key])})
