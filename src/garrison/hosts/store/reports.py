"""The facts that agents report about their hosts, as values of the store. Pure.

A key is the UTF-8 text by which the agent orders its rows. A value of a wrong type becomes None, because a refused row
would be requested for ever.
"""

from __future__ import annotations

import json
import math
from collections.abc import Callable
from functools import cache
from typing import Annotated, Any

import msgspec
import orjson
from msgspec import Meta, Struct
from msgspec.structs import astuple

from garrison.core.errors import PeerError
from garrison.hosts.tables import Cell, HostTable

MAX_KEY_BYTES = 8192
"""The key of one row. The longest path of Linux fits."""
MAX_SHORT_TEXT = 64
"""Characters of a checksum or a gauge, which no budget counts."""
_MAX_NUMBER = (1 << 63) - 1
"""The largest integer of SQLite."""

_pack = msgspec.msgpack.Encoder().encode

Members = dict[str, Any]
"""A JSON object of an agent, not yet checked."""


class RowReport(Struct, gc=False):
    """A row exists. `cells` follow `table.columns`. A partial row has only its changed columns."""

    table: HostTable
    key: bytes
    checksum: str
    cells: tuple[Cell, ...]
    is_event: bool
    is_partial: bool = False


class RowDeletion(Struct):
    """A row is gone."""

    table: HostTable
    key: bytes


class RangeCheck(Struct):
    """The agent's checksum of all rows from `begin` to `end`. `tail` is the agent's next key, if it names one."""

    table: HostTable
    component: str
    id: int
    is_global: bool
    begin: bytes
    end: bytes
    tail: bytes | None
    checksum: str


class TableSweep(Struct):
    """A complete list of rows has ended. Only the rows remain for which `keeps(key, checksum)` is true."""

    table: HostTable
    keeps: Callable[[bytes, str], bool] = lambda key, checksum: False


class ScanMark(Struct):
    """A scan starts or ends."""

    table: HostTable
    is_end: bool


class PolicyCheck(Struct):
    """The stored results of a policy should now have the hash of its summary."""

    policy: str


HostReport = RowReport | RowDeletion | RangeCheck | TableSweep | ScanMark | PolicyCheck


def parse_json_object(text: bytes) -> Members:
    """Return a JSON object; `PeerError` for other texts. Bytes that are not UTF-8 become lone surrogates."""
    try:
        try:
            document = orjson.loads(text)
        except orjson.JSONDecodeError:
            document = json.loads(text.decode("utf-8", "surrogateescape"), strict=False)
    except (ValueError, RecursionError) as error:
        raise PeerError("it is not JSON") from error
    if not isinstance(document, dict):
        raise PeerError("it is not a JSON object")
    return document


def require_object(members: Members, name: str) -> Members:
    """Return a member that must be an object; `PeerError` otherwise."""
    if not isinstance(member := members.get(name), dict):
        raise PeerError(f"'{name}' is not an object")
    return member


def require_text(members: Members, name: str, default: str | None = None) -> str:
    """Return a member that must be a text or a whole number; `PeerError` otherwise."""
    member = members.get(name, default)
    if isinstance(member, str):
        return member
    if not isinstance(member, int):
        raise PeerError(f"'{name}' is not a text")
    return str(member)


def to_compact_json(value: object) -> str | None:
    """Return a nested member as compact JSON; None when it is too deep or not Unicode."""
    try:
        return orjson.dumps(value).decode()
    except orjson.JSONEncodeError:
        return None


def encode_row_key(text: str) -> bytes:
    """Return the bytes that the agent sent; `PeerError` when they are too many."""
    try:
        key = text.encode("utf-8", "surrogateescape")
    except UnicodeEncodeError as error:
        raise PeerError("a key is not Unicode") from error
    if len(key) > MAX_KEY_BYTES:
        raise PeerError(f"a key has more than {MAX_KEY_BYTES} bytes")
    return key


def make_row_report(
    table: HostTable, key: str, checksum: str, members: Members, is_event: bool = False
) -> RowReport:
    """Return a row from the members that are columns of the table."""
    if len(checksum) > MAX_SHORT_TEXT or not checksum.isascii():
        raise PeerError("'checksum' is not a checksum")
    try:
        cells = astuple(msgspec.convert(members, _regular_row_type(table), strict=False))
        _pack(cells)  # refuses lone surrogates
    except (msgspec.ValidationError, UnicodeEncodeError):
        cells = tuple(
            _to_cell(members.get(name), kind, name in table.gauges) for name, kind in table.columns.items()
        )
    return RowReport(table, encode_row_key(key), checksum, cells, is_event)


@cache
def _regular_row_type(table: HostTable) -> type[Struct]:
    """Return the type of rows that need no `_to_cell`, which takes five times as long."""
    fields = []
    for name, kind in table.columns.items():
        texts = Meta(min_length=1, max_length=MAX_SHORT_TEXT if name in table.gauges else None)
        checked: Any = Annotated[kind, texts if kind is str else Meta(ge=-_MAX_NUMBER, le=_MAX_NUMBER)]
        fields.append((name, checked | None, None))
    return msgspec.defstruct(table.name, fields, gc=False)


def _to_cell(value: Any, kind: type, is_gauge: bool) -> Cell:
    if value is None or value == "":
        return None
    try:
        if kind is not str:
            number: float = kind(value)
            return number if math.isfinite(number) and abs(number) <= _MAX_NUMBER else None
        text = value if isinstance(value, str) else orjson.dumps(value).decode()
        if not text.isascii():
            text = text.encode("utf-8", "surrogateescape").decode("utf-8", "backslashreplace")
    except (TypeError, ValueError, OverflowError):
        return None
    return text[:MAX_SHORT_TEXT] if is_gauge else text
