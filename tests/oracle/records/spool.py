"""Builds the columns of a record of the history spool."""

from __future__ import annotations

import binascii
from collections.abc import Sequence
from typing import Any, NamedTuple

from msgspec.msgpack import encode as pack

from garrison.alerts.json_text import encode_json
from garrison.alerts.plain_alert import replace_values
from garrison.alerts.record import Context
from garrison.alerts.spool_record import AGE_FIELD, SpoolBatch, pick_column_values
from garrison.alerts.stored_text import to_duckdb_text
from garrison.analysis.event import FROM_WINDOWS, LOCAL_AGENT, Arrival, Verdict
from garrison.core.decoding import decode_msgpack
from tests.oracle.records import alert_object as record

MAX_FIELDS_BYTES = 512 << 10
OMITTED_FIELD = "garrison.omitted_fields"


class PlainTexts(NamedTuple):
    levels: bytes
    data: bytes


class SpoolColumns(NamedTuple):
    times_us: list[int]
    texts: list[bytes | None]
    messages: PlainTexts
    fields: PlainTexts


def encode_plain_texts(texts: Sequence[bytes]) -> PlainTexts:
    return PlainTexts(b"1" * len(texts), b"".join(len(text).to_bytes(4, "little") + text for text in texts))


def read_columns(batch: SpoolBatch) -> SpoolColumns:
    """Return the columns that the core has encoded."""
    body = (
        batch.body.replace(bytes([batch.stand_in]), b"\n")
        if batch.stand_in
        else binascii.a2b_base64(batch.body)
    )
    return decode_msgpack(body, type=SpoolColumns)


def build_columns(events: Sequence[tuple[Arrival, Verdict]], context: Context) -> SpoolColumns:
    """Return the columns of events that fit into one record."""
    texts: list[bytes | None] = []
    fields = []
    for arrival, verdict in events:
        event = verdict.event
        name = context.manager_name.encode() if event.agent_id == LOCAL_AGENT else event.hostname
        source = pack((arrival.location, event.agent_id, name, record.location_without_agent(event)))
        members = _merge_fields(arrival, verdict)
        texts += (
            source,
            _pack_verdict(arrival, verdict, context),
            event.header_host,
            *pick_column_values(members),
        )
        has_fields = members or event.dynamic or event.extra is not None
        fields.append(_encode_fields(members) if has_fields else b"")
    return SpoolColumns(
        [int(arrival.at * 1000 + 0.0005) * 1000 for arrival, _ in events],
        texts,
        encode_plain_texts([to_duckdb_text(arrival.message) for arrival, _ in events]),
        PlainTexts(
            b"".join(b"1" if text else b"0" for text in fields),
            encode_plain_texts([*filter(None, fields)]).data,
        ),
    )


def _pack_verdict(arrival: Arrival, verdict: Verdict, context: Context) -> bytes:
    rule, event, decoder = verdict.rule, verdict.event, verdict.event.decoder
    shown: tuple[Any, Any] = None, None
    if rule is not None:
        mitre = (rule.mitre and context.mitre(rule.mitre)) or {}
        techniques = _encode_names(mitre["id"]) if "id" in mitre else None
        groups = _encode_names(record.split_groups_and_compliance_tags(rule.groups)["groups"])
        shown = (b"%d" % rule.id, rule.level, groups, techniques), _make_description_plain(verdict)
    return pack(
        (
            *shown,
            arrival.queue.encode(),
            event.program_name,
            decoder and decoder.name,
            decoder and decoder.parent,
        )
    )


def _merge_fields(arrival: Arrival, verdict: Verdict) -> dict[str, Any]:
    event = verdict.event
    fields: dict[str, Any] = event.static.copy()
    for name, value in event.list_plain_fields():
        fields.setdefault(name.decode("utf-8", "replace"), value)
    if event.extra is not None:
        fields = {f"syscheck.{name}": value for name, value in event.extra.items()}
    fields.pop(AGE_FIELD, None)
    return fields | ({AGE_FIELD: b"%d" % round(arrival.age_s * 1000)} if arrival.age_s else {})


def _encode_fields(fields: dict[str, Any]) -> bytes:
    encoded = to_duckdb_text(encode_json(fields))
    return encoded if len(encoded) <= MAX_FIELDS_BYTES else _encode_fields(_omit_largest_fields(fields))


def _make_description_plain(verdict: Verdict) -> bytes:
    event, description = verdict.event, verdict.description
    if event.queue != FROM_WINDOWS or (b"\\" not in description and b"&" not in description):
        return description
    decode, pairs = record.decode_log_text, zip(event.dynamic, event.list_plain_fields(), strict=True)
    changed = {decode(own[1]): decode(plain[1]) for own, plain in pairs if own != plain}
    return replace_values(decode(description), changed).encode("utf-8", "surrogateescape")


def _encode_names(names: list[str]) -> list[bytes]:
    return [name.encode("utf-8", "surrogateescape") for name in names]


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
