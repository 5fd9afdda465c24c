"""Converts the JSON lines of alerts into the columns of the history. Pure.

A typed decoder reads the few members that have a column, and skips the others. An alert with a member of another type
takes a slower way: that value becomes its JSON text, or NULL. A line without a valid time counts as damaged.
"""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import lru_cache, partial
from io import BytesIO
from itertools import compress, repeat
from operator import is_not
from typing import Annotated, Any

import msgspec

from garrison.alerts.plain_alert import to_plain_line
from garrison.alerts.stored_text import encode_plain_texts, to_duckdb_text
from garrison.history.columns import (
    COALESCED_COLUMNS,
    COPIED_COLUMNS,
    HASHES,
    SHARED_COLUMNS,
    TEXT,
    TEXTS,
    Rows,
    find_hashes,
)
from garrison.history.parquet import Column, DecodedKeys
from garrison.history.segments import MAX_MS

MAX_DEPTH = 100
"""Deeper values of an odd alert are not read."""
MAX_SORTED_BYTES = 28 << 20
"""Alerts are sorted in runs of this size, which wait in memory."""

_LEAF_TYPES: dict[str, Any] = {
    TEXT: str,
    TEXTS: tuple[str, ...],
    "INTEGER": Annotated[int, msgspec.Meta(ge=-(2**31), lt=2**31)],
}


def _encode_values(column: Column, values: list[Any]) -> DecodedKeys:
    if column.name == "related.hash":
        return {column.name: [text and find_hashes(text.encode()) for text in values]}
    if column.type == "texts":
        return {column.name: [texts and list(map(str.encode, texts)) for texts in values]}
    return {column.name: [None if text is None else text.encode() for text in values]}


ALERT_COLUMNS = [
    *(
        column._replace(decode=partial(_encode_values, column))
        if column.type in ("text", "texts")
        else column
        for column in SHARED_COLUMNS
    ),
    Column("record", "long text"),
]
_EPOCH, _MICROSECOND = datetime.fromtimestamp(0, UTC), timedelta(microseconds=1)
_TOKENS = re.compile(rb'"(?:[^"\\]|\\.)*+"?|[\[\]{}]', re.DOTALL)
_find_rule_id = re.compile(rb'"id":"([0-9]{1,9})"').search
_split_object = msgspec.json.Decoder(dict[str, msgspec.Raw]).decode
_split_array = msgspec.json.Decoder(list[msgspec.Raw]).decode


class _Shape:
    """The members of a JSON object that have a column. `types` has their SQL types by their dotted paths."""

    def __init__(self, types: dict[str, str], prefix: str = "") -> None:
        self._prefix = prefix
        self._leaves = {path: type for path, type in types.items() if "." not in path}
        below: dict[str, dict[str, str]] = {}
        for path, type in types.items():
            if path not in self._leaves:
                name, _, rest = path.partition(".")
                below.setdefault(name, {})[rest] = type
        self._objects = {name: _Shape(inner, f"{prefix}{name}.") for name, inner in below.items()}
        fields = [
            *((name, _LEAF_TYPES[type] | None, None) for name, type in self._leaves.items()),
            *((name, shape.type, shape.absent) for name, shape in self._objects.items()),
        ]
        self.type: Any = msgspec.defstruct("Members", fields, frozen=True, eq=False, gc=False)
        self.absent: Any = self.type()

    def collect_members(self, objects: Sequence[Any], members: dict[str, Sequence[Any]]) -> None:
        """Add the values of each member to `members`, unless no object has its parent."""
        columns = zip(*map(msgspec.structs.astuple, objects), strict=True)
        for name, values in zip((*self._leaves, *self._objects), columns, strict=False):
            if name in self._leaves:
                members[self._prefix + name] = values
            elif any(map(is_not, values, repeat(self._objects[name].absent))):
                self._objects[name].collect_members(values, members)

    def decode_leniently(self, text: bytes | msgspec.Raw) -> Any:
        """Return the members of any JSON value. Raises `msgspec.DecodeError` if it is malformed."""
        try:
            members = _split_object(text)
        except msgspec.ValidationError:
            return self.absent
        return self.type(
            **{
                name: _convert_value(members[name], type)
                for name, type in self._leaves.items()
                if name in members
            },
            **{
                name: shape.decode_leniently(members[name])
                for name, shape in self._objects.items()
                if name in members
            },
        )


def _convert_value(text: msgspec.Raw, type: str) -> Any:
    with suppress(msgspec.ValidationError):
        return msgspec.json.decode(text, type=_LEAF_TYPES[type] | None, strict=type != "INTEGER")
    if type == TEXTS and bytes(text).startswith(b"["):
        return tuple(filter(None, (_convert_value(element, TEXT) for element in _split_array(text))))
    return bytes(text).decode() if type == TEXT else None


_DECODED = (*(member for members in COALESCED_COLUMNS.values() for member in members), *HASHES)
_ALERT = _Shape(
    {column.member: column.type for column in COPIED_COLUMNS.values()}
    | dict.fromkeys(("timestamp", "id", *_DECODED), TEXT)
)
_decode_alert = msgspec.json.Decoder(_ALERT.type).decode


def sort_lines_by_rule(blocks: Iterable[bytes], batch_bytes: int) -> Iterator[list[bytes]]:
    """Yield the lines of the blocks in batches, with those of one rule side by side. They then compress far better."""
    lines_by_rule: defaultdict[bytes, list[bytes]] = defaultdict(list)
    held_bytes = 0
    for block in blocks:
        for line in BytesIO(block):
            lines_by_rule[match[1] if (match := _find_rule_id(line)) else b""].append(line)
        held_bytes += len(block)
        if held_bytes >= MAX_SORTED_BYTES:
            yield from _pop_batches(lines_by_rule, batch_bytes)
            held_bytes = 0
    yield from _pop_batches(lines_by_rule, batch_bytes)


def _pop_batches(lines_by_rule: dict[bytes, list[bytes]], batch_bytes: int) -> Iterator[list[bytes]]:
    batch, size_bytes = [], 0
    for rule in sorted(lines_by_rule):
        for line in lines_by_rule.pop(rule):
            batch.append(line)
            size_bytes += len(line)
            if size_bytes >= batch_bytes:
                yield batch
                batch, size_bytes = [], 0
    if batch:
        yield batch


def parse_alerts(lines: Sequence[bytes]) -> Rows:
    """Return the alerts of JSON lines as a batch for ALERT_COLUMNS. Only `record` keeps escaped Windows values."""
    records = [line.strip() if line.isascii() else to_duckdb_text(line.strip()) for line in lines]
    alerts = list(map(_decode_any_alert, map(to_plain_line, records)))
    times = [
        _parse_time_us(text) if (text := alert.timestamp) and len(text) < 64 else None for alert in alerts
    ]
    if None in times:
        has_time = [time is not None for time in times]
        records, alerts = list(compress(records, has_time)), list(compress(alerts, has_time))
        times = list(compress(times, has_time))
    members: dict[str, Sequence[Any]] = {}
    _ALERT.collect_members(alerts, members)
    missing = (None,) * len(alerts)
    batch = {name: members.get(column.member, missing) for name, column in COPIED_COLUMNS.items()}
    if None in batch["agent.id"]:
        batch["agent.id"] = ["000" if agent is None else agent for agent in batch["agent.id"]]
    for name, candidates in COALESCED_COLUMNS.items():
        first, *others = [
            values for member in candidates if (values := members.get(member, missing)) != missing
        ] or [missing]
        for values in others:
            first = [later if value is None else value for value, later in zip(first, values, strict=True)]
        batch[name] = first
    hashes = [members[member] for member in HASHES if member in members]
    batch["related.hash"] = [
        " ".join(filter(None, texts)) or None for texts in zip(*hashes, strict=True)
    ] or missing
    batch |= {
        "@timestamp": times,
        "event.sequence": list(map(_parse_sequence, members.get("id", missing))),
        "record": [encode_plain_texts(records)],
    }
    return Rows(batch, len(lines) - len(records))


def _decode_any_alert(record: bytes) -> Any:
    try:
        return _decode_alert(record)
    except (msgspec.DecodeError, RecursionError):
        pass
    try:
        return _ALERT.decode_leniently(_drop_deep_values(record))
    except msgspec.DecodeError:
        return _ALERT.absent


def _drop_deep_values(record: bytes) -> bytes:
    """Return the JSON text with `null` for each value below MAX_DEPTH, so that such a value hides no other member."""
    if record.count(b"{") + record.count(b"[") <= MAX_DEPTH:
        return record
    pieces, done, depth = list[bytes](), 0, 0
    for token in _TOKENS.finditer(record):
        if token[0] in b"{[":
            depth += 1
            if depth == MAX_DEPTH + 1:
                pieces += (record[done : token.start()], b"null")
                done = len(record)
        elif token[0] in b"}]":
            depth -= 1
            if depth == MAX_DEPTH:
                done = token.end()
    return b"".join([*pieces, record[done:]])


@lru_cache(maxsize=8192)  # the alerts of a batch share their time
def _parse_time_us(text: str) -> int | None:
    try:
        time_us = (datetime.fromisoformat(text).astimezone(UTC) - _EPOCH) // _MICROSECOND
    except (ValueError, OverflowError, OSError):
        return None
    return time_us if 0 <= time_us // 1000 <= MAX_MS else None


def _parse_sequence(alert_id: str | None) -> int:
    """Return the second half of an alert's id, or 0."""
    try:
        sequence = int((alert_id or "").split(".")[1])
    except (ValueError, IndexError):
        return 0
    return sequence if 0 <= sequence < 1 << 63 else 0
