"""Encodes batches of analyzed events for the history spool, which is later sealed into Parquet and deleted. Pure.

`spool_record` describes the bytes.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, Final

import msgspec
import orjson

from garrison.alerts import record
from garrison.alerts.json_text import encode_json, encode_json_fallback
from garrison.alerts.line import MAX_AGENT_BYTES, MAX_CACHE_ENTRIES
from garrison.alerts.plain_alert import replace_values
from garrison.alerts.render import should_archive
from garrison.alerts.spool_record import (
    AGE_FIELD,
    FIELD_COLUMNS,
    MAX_RECORD_EVENTS,
    SpoolBatch,
    SpoolColumns,
    encode_spool_batch,
    pick_column_values,
    pick_json_column_values,
)
from garrison.alerts.stored_text import PlainTexts, encode_plain_texts, pack_length, to_duckdb_text
from garrison.analysis.event import FROM_WINDOWS, LOCAL_AGENT, Arrival, Event, RuleInfo, Verdict

FULL_RECORD_BYTES: Final = 512 << 10
"""A record ends when its long texts have this size. So its line stays below the limit of the history's readers."""
MAX_FIELDS_BYTES: Final = 512 << 10
"""Maximum size of an event's fields as JSON. A log of 50 KB can give 12 MB, because nested fields repeat a long name."""
OMITTED_FIELD: Final = "garrison.omitted_fields"
"""The field that counts the largest fields of an event, which were left out because of MAX_FIELDS_BYTES."""
MAX_CACHED_NAME_BYTES: Final = 128
"""Longer names of fields are not cached, because they are rare or hostile."""

_NO_VALUES: Final = (None,) * (len(FIELD_COLUMNS) + 1)
_ABSENT, _PRESENT = b"01"

_pack: Final = msgspec.msgpack.Encoder().encode
_dumps: Final = orjson.dumps
_decode_text: Final = bytes.decode


class SpoolEncoder:
    """Encodes batches of analyzed events for the history spool."""

    def __init__(self, context: record.Context) -> None:
        self._context = context
        self._sources: dict[bytes, bytes] = {}
        self._rules: dict[RuleInfo, msgspec.Raw] = {}
        self._names: dict[bytes, str] = {}

    def encode(self, events: Iterable[tuple[Arrival, Verdict]]) -> list[SpoolBatch]:
        """Return the events as one batch, or as several if they are too many. Agent keepalives are skipped."""
        batches, remaining = [], iter(events)
        while (columns := self._take_columns(remaining)).times_us:
            batches.append(encode_spool_batch(columns))
        return batches

    def _take_columns(self, events: Iterator[tuple[Arrival, Verdict]]) -> SpoolColumns:
        """Take events until a record is full."""
        sources, rules = self._sources, self._rules
        if len(sources) + len(rules) > MAX_CACHE_ENTRIES:
            sources.clear()
            rules.clear()
        times_us: list[int] = []
        texts: list[Any] = []
        messages: list[bytes] = []
        field_levels, field_data = bytearray(), bytearray()
        last_at, at_us, size_bytes = -1.0, 0, 0
        for arrival, verdict in events:
            origin, message, event, rule = arrival.location, arrival.message, verdict.event, verdict.rule
            source = sources.get(origin) or self._encode_source(origin, event)
            if not source:
                continue
            if arrival.at != last_at:
                last_at, at_us = arrival.at, int(arrival.at * 1000 + 0.0005) * 1000
            times_us.append(at_us)
            if not message.isascii():
                message = to_duckdb_text(message)
            messages.append(message)
            decoder = event.decoder
            packed_verdict = _pack(
                (
                    None if rule is None else rules.get(rule) or self._encode_rule(verdict, rule),
                    None if rule is None else make_description_plain(verdict),
                    arrival.queue.encode(),
                    event.program_name,
                    None if decoder is None else decoder.name,
                    None if decoder is None else decoder.parent,
                )
            )
            texts += (source, packed_verdict, event.header_host)
            if event.extra is not None:
                members = {f"syscheck.{name}": value for name, value in event.extra.items()}
                if arrival.age_s:
                    members[AGE_FIELD] = str(round(arrival.age_s * 1000))
                texts += pick_json_column_values(members)
                encoded = to_duckdb_text(encode_json(members))
            elif event.dynamic or arrival.age_s:
                fields = self._merge_fields(event, arrival.age_s)
                texts += pick_column_values(fields)
                encoded = _encode_fields(fields)
            elif event.static:
                get = event.static.get
                texts += (get("srcip"), get("dstip"), get("srcuser"), get("dstuser"), None, None)
                encoded = _encode_fields(event.static)
            else:
                texts += _NO_VALUES
                encoded = b""
            field_levels.append(_PRESENT if encoded else _ABSENT)
            if encoded:
                field_data += pack_length(len(encoded))
                field_data += encoded
            size_bytes += len(message) + len(encoded) + len(source) + len(packed_verdict)
            if size_bytes >= FULL_RECORD_BYTES or len(times_us) == MAX_RECORD_EVENTS:
                break
        plain_fields = PlainTexts(bytes(field_levels), bytes(field_data))
        return SpoolColumns(times_us, texts, encode_plain_texts(messages), plain_fields)

    def _merge_fields(self, event: Event, age_s: float) -> dict[str, bytes]:
        """Return all decoded fields. The first value of a name counts, as in an alert. Windows values are plain."""
        fields, names = event.static.copy(), self._names
        for name, value in event.list_plain_fields():
            fields.setdefault(names.get(name) or self._decode_name(name), value)
        fields.pop(AGE_FIELD, None)  # a log cannot make itself late
        if age_s:
            fields[AGE_FIELD] = b"%d" % round(age_s * 1000)
        return fields

    def _decode_name(self, name: bytes) -> str:
        text = name.decode("utf-8", "replace")
        if len(name) <= MAX_CACHED_NAME_BYTES:
            if len(self._names) >= MAX_CACHE_ENTRIES:
                self._names.clear()
            self._names[name] = text
        return text

    def _encode_source(self, origin: bytes, event: Event) -> bytes:
        if not should_archive(event):
            return b""
        manager = self._context.manager_name.encode("utf-8", "surrogateescape")
        name = manager if event.agent_id == LOCAL_AGENT else event.hostname
        source = _pack((origin, event.agent_id, name, record.location_without_agent(event)))
        if len(origin) <= MAX_AGENT_BYTES and event.forwarded is None:
            self._sources[origin] = source
        return source

    def _encode_rule(self, verdict: Verdict, rule: RuleInfo) -> msgspec.Raw:
        shown = record.build_rule_object(verdict, rule, self._context)
        techniques = shown.get("mitre", {}).get("id")
        names = _encode_names(shown["groups"]), None if techniques is None else _encode_names(techniques)
        self._rules[rule] = msgspec.Raw(_pack((b"%d" % rule.id, rule.level, *names)))
        return self._rules[rule]


def make_description_plain(verdict: Verdict) -> bytes:
    """Return the verdict's description without the escapes of Windows values."""
    event, description = verdict.event, verdict.description
    if event.queue != FROM_WINDOWS or (b"\\" not in description and b"&" not in description):
        return description
    decode, pairs = record.decode_log_text, zip(event.dynamic, event.list_plain_fields(), strict=True)
    changed = {decode(own[1]): decode(plain[1]) for own, plain in pairs if own != plain}
    return replace_values(decode(description), changed).encode("utf-8", "surrogateescape")


def _encode_names(names: list[str]) -> list[bytes]:
    return [name.encode("utf-8", "surrogateescape") for name in names]


def _encode_fields(fields: dict[str, bytes]) -> bytes:
    try:
        encoded = _dumps(fields, _decode_text)
        if 0xF4 in encoded:
            encoded = to_duckdb_text(encoded)
    except TypeError:  # invalid UTF-8
        encoded = to_duckdb_text(encode_json_fallback(fields))
    return encoded if len(encoded) <= MAX_FIELDS_BYTES else _encode_fields(_omit_largest_fields(fields))


def _omit_largest_fields(fields: dict[str, bytes]) -> dict[str, bytes]:
    """Return the smallest fields that surely fit into MAX_FIELDS_BYTES, and OMITTED_FIELD."""
    room = MAX_FIELDS_BYTES // 6 - len(OMITTED_FIELD) - 10  # a byte takes up to 6, and a character up to 16
    kept = set()
    for size, name in sorted([(3 * len(name) + len(value) + 1, name) for name, value in fields.items()]):
        room -= size
        if room >= 0:
            kept.add(name)
    omitted = b"%d" % (len(fields) - len(kept))
    return {name: value for name, value in fields.items() if name in kept} | {OMITTED_FIELD: omitted}
