"""The reports that agents send about their hosts (rows, deletions, integrity checks), converted to the types of the
store. Pure.

A key is the UTF-8 text by which the agent orders its rows. A value of the wrong type becomes None. Refusing the row
instead would make every integrity check request it again.
"""

from __future__ import annotations

import math
from collections.abc import Callable
from functools import cache
from typing import Annotated, Any

import msgspec
import orjson
from msgspec import Meta, Struct
from msgspec.structs import astuple

from garrison.core.decoding import convert, load_json
from garrison.core.errors import PeerError
from garrison.hosts.tables import Cell, HostTable

MAX_KEY_BYTES = 8192
"""Maximum size of a row's key. The longest Linux path fits."""
MAX_SHORT_TEXT = 64
"""Maximum length of a checksum or a gauge value. These do not count against an agent's quota."""
_MAX_NUMBER = (1 << 63) - 1
"""The largest integer of SQLite."""

_pack = msgspec.msgpack.Encoder().encode

Members = dict[str, Any]
"""A JSON object from an agent, not yet validated."""


class RowReport(Struct, gc=False):
    """An agent's report that a row exists.

    `cells` are in the order of `table.columns`. A partial row has only its changed columns.
    """

    table: HostTable
    key: bytes
    checksum: str
    cells: tuple[Cell, ...]
    is_event: bool
    is_partial: bool = False


class RowDeletion(Struct):
    """An agent's report that a row was deleted."""

    table: HostTable
    key: bytes


class RangeCheck(Struct):
    """An integrity check: the agent's checksum of all rows with keys from `begin` to `end`.

    `tail` is the agent's next key, if it sent one.
    """

    table: HostTable
    component: str
    id: int
    is_global: bool
    begin: bytes
    end: bytes
    tail: bytes | None
    checksum: str


class TableSweep(Struct):
    """An instruction to delete stale rows after an agent has sent a complete list.

    Only rows for which `keeps(key, checksum)` is true remain.
    """

    table: HostTable
    keeps: Callable[[bytes, str], bool] = lambda key, checksum: False


class ScanMark(Struct):
    """An agent's report that a scan has started or ended."""

    table: HostTable
    is_end: bool


class PolicyCheck(Struct):
    """An instruction to compare the stored results of an SCA policy with the hash in its summary."""

    policy: str


HostReport = RowReport | RowDeletion | RangeCheck | TableSweep | ScanMark | PolicyCheck


def parse_json_object(text: bytes) -> Members:
    """Parse a JSON object; raise `PeerError` for any other text. Bytes that are not UTF-8 become lone surrogates."""
    try:
        try:
            document = orjson.loads(text)
        except orjson.JSONDecodeError:
            document = load_json(text.decode("utf-8", "surrogateescape"), strict=False)
    except ValueError as error:
        raise PeerError("it is not JSON") from error
    if not isinstance(document, dict):
        raise PeerError("it is not a JSON object")
    return document


def require_object_field(fields: Members, name: str) -> Members:
    """Return the field `name` of a JSON object; raise `PeerError` unless it is itself an object."""
    if not isinstance(member := fields.get(name), dict):
        raise PeerError(f"'{name}' is not an object")
    return member


def require_text_field(fields: Members, name: str, default: str | None = None) -> str:
    """Return the field `name` of a JSON object as a string; raise `PeerError` unless it is a string or an integer."""
    member = fields.get(name, default)
    if isinstance(member, str):
        return member
    if not isinstance(member, int):
        raise PeerError(f"'{name}' is not a text")
    return str(member)


def to_compact_json(value: object) -> str | None:
    """Return a value as compact JSON, or None if it is nested too deeply or is not valid Unicode."""
    try:
        return orjson.dumps(value).decode()
    except orjson.JSONEncodeError:
        return None


def encode_row_key(text: str) -> bytes:
    """Convert a row key back to the bytes that the agent sent.

    Raises `PeerError` if the key is not valid Unicode or is longer than MAX_KEY_BYTES.
    """
    try:
        key = text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError as error:
        raise PeerError("a key is not Unicode") from error
    if len(key) > MAX_KEY_BYTES:
        raise PeerError(f"a key has more than {MAX_KEY_BYTES} bytes")
    return key


def make_row_report(
    table: HostTable, key: str, checksum: str, fields: Members, is_event: bool = False
) -> RowReport:
    """Build a `RowReport` from those fields of an agent's JSON object that are columns of the table."""
    if len(checksum) > MAX_SHORT_TEXT or not checksum.isascii():
        raise PeerError("'checksum' is not a checksum")
    try:
        cells = astuple(convert(fields, _build_row_struct_type(table), strict=False))
        _pack(cells)  # refuses lone surrogates
    except (msgspec.ValidationError, UnicodeEncodeError):
        cells = tuple(
            _coerce_to_column_type(fields.get(name), kind, name in table.gauges)
            for name, kind in table.columns.items()
        )
    return RowReport(table, encode_row_key(key), checksum, cells, is_event)


@cache
def _build_row_struct_type(table: HostTable) -> type[Struct]:
    """Return a msgspec type for converting well-formed rows of a table.

    The fallback `_coerce_to_column_type` takes five times as long.
    """
    fields = []
    for name, kind in table.columns.items():
        texts = Meta(min_length=1, max_length=MAX_SHORT_TEXT if name in table.gauges else None)
        checked: Any = Annotated[kind, texts if kind is str else Meta(ge=-_MAX_NUMBER, le=_MAX_NUMBER)]
        fields.append((name, checked | None, None))
    return msgspec.defstruct(table.name, fields, gc=False)


def _coerce_to_column_type(value: Any, column_type: type, is_gauge: bool) -> Cell:
    if value is None or value == "":
        return None
    try:
        if column_type is not str:
            number: float = column_type(value)
            return number if math.isfinite(number) and abs(number) <= _MAX_NUMBER else None
        text = value if isinstance(value, str) else orjson.dumps(value).decode()
        if not text.isascii():
            text = text.encode("utf-8", "surrogateescape").decode("utf-8", "backslashreplace")
    except (TypeError, ValueError, OverflowError):
        return None
    return text[:MAX_SHORT_TEXT] if is_gauge else text
