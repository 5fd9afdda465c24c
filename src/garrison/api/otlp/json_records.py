"""OTLP logs in JSON. Pure.

    {"resourceLogs":[{"resource":{...},"scopeLogs":[{"scope":{...},"logRecords":[{"body":{"stringValue":"..."}}]}]}]}

Large numbers may be strings, bytes are Base64, the ids of traces and spans are hex, and unknown members are ignored.
Source: https://opentelemetry.io/docs/specs/otlp/#json-protobuf-encoding
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from typing import Annotated, Any

import msgspec
from msgspec import Meta, Raw, Struct, field

from garrison.api.otlp.records import MAX_RECORDS, ScopeLogs, build_too_large_error, require_small_header
from garrison.core.decoding import decode_json

MAX_COMMAS = 4_000_000
"""Bounds the memory of the lists of a request before they are decoded."""

_LONE_SURROGATE = re.compile(
    rb"\\u(?:d[89ab][0-9a-f]{2}(?!\\ud[c-f])|(?<!\\ud[89ab]..\\u)d[c-f][0-9a-f]{2})", re.IGNORECASE
)


class _Value(Struct, rename="camel"):
    string_value: str | None = None
    bool_value: bool | None = None
    int_value: int | None = None
    double_value: float | None = None
    bytes_value: bytes | None = None
    array_value: _Array | None = None
    kvlist_value: _Map | None = None


class _Pair(Struct):
    key: str = ""
    value: _Value | None = None


class _Array(Struct):
    values: list[_Value] | None = None


class _Map(Struct):
    values: list[_Pair] | None = None


class _Record(Struct, rename="camel"):
    body: _Value | None = None
    time_unix_nano: Annotated[int, Meta(ge=0, le=(1 << 63) - 1)] | None = None
    severity_text: str | None = None
    severity_number: int | str | None = None
    event_name: str | None = None
    trace_id: str | None = None
    span_id: str | None = None
    attributes: list[_Pair] | None = None


class _Header(Struct):
    """A resource or a scope."""

    name: str | None = None
    attributes: list[_Pair] | None = None


class _ScopeLogs(Struct, rename="camel"):
    scope: Raw = field(default_factory=Raw)
    log_records: list[Raw] | None = None


class _ResourceLogs(Struct, rename="camel"):
    resource: Raw = field(default_factory=Raw)
    scope_logs: list[Raw] | None = None


class _Request(Struct, rename="camel"):
    resource_logs: list[Raw] | None = None


_RECORD_DECODER = msgspec.json.Decoder(_Record, strict=False)


class JsonRecord:
    """Implements `garrison.api.otlp.records.LogRecord`."""

    __slots__ = ("_body", "_record")

    def __init__(self, encoded: Raw) -> None:
        try:
            self._record = _RECORD_DECODER.decode(encoded)
        except msgspec.DecodeError as error:
            raise ValueError("not a log record") from error
        self._body = self._record.body or _Value()

    def get_text(self) -> bytes:
        return (self._body.string_value or "").encode() or self._body.bytes_value or b""

    def select_body_fields(self, names: frozenset[str]) -> dict[str, Any]:
        pairs = (self._body.kvlist_value or _Map()).values or ()
        return _to_dict(pair for pair in pairs if pair.key in names)

    def get_time_ns(self) -> int:
        return self._record.time_unix_nano or 0

    def to_json(self) -> dict[str, Any]:
        record = self._record
        return {
            "body": _to_json(record.body),
            "severity_text": record.severity_text,
            "severity_number": record.severity_number,
            "event_name": record.event_name,
            "time_unix_nano": str(record.time_unix_nano or ""),
            "trace_id": (record.trace_id or "").lower(),
            "span_id": (record.span_id or "").lower(),
            "attributes": _to_dict(record.attributes or ()),
        }


def iter_scopes(body: bytes) -> Iterator[ScopeLogs]:
    """Yield the scopes of an `ExportLogsServiceRequest`. Raises `ValueError` for an invalid request."""
    if body.count(b",") > MAX_COMMAS:
        raise build_too_large_error(f"{MAX_COMMAS} commas")
    try:
        groups = decode_json(_replace_invalid_characters(body), type=_Request).resource_logs
        if groups is None and body.translate(None, b" \t\r\n") != b"{}":
            raise ValueError(
                "resourceLogs is missing"
            )  # the sender must not believe that its logs have arrived
        if len(groups or ()) > MAX_RECORDS:
            raise build_too_large_error(f"{MAX_RECORDS} resources")
        for encoded_group in groups or ():
            group = decode_json(encoded_group, type=_ResourceLogs)
            resource = _to_dict(_decode_header(group.resource).attributes or ())
            for encoded_scope in group.scope_logs or ():
                scope = decode_json(encoded_scope, type=_ScopeLogs)
                yield ScopeLogs(resource, _decode_header(scope.scope).name or "", scope.log_records or ())
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError("not a request in JSON") from error


def encode_response(rejected_count: int, reason: str) -> bytes:
    """Return an `ExportLogsServiceResponse`, with a partial success if records were rejected."""
    partial_success = {"rejectedLogRecords": str(rejected_count), "errorMessage": reason}
    return msgspec.json.encode({"partialSuccess": partial_success} if rejected_count else {})


def _replace_invalid_characters(body: bytes) -> bytes:
    """Replace bytes that are not UTF-8 and halves of surrogate pairs, because one of them would fail the request."""
    if not body.isascii():
        body = body.decode("utf-8", "replace").encode()
    if (b"\\ud" in body or b"\\uD" in body) and _LONE_SURROGATE.search(body):
        # Without escaped backslashes, each `\u` begins an escape.
        body = _LONE_SURROGATE.sub(rb"\\ufffd", body.replace(b"\\\\", b"\\u005c"))
    return body


def _decode_header(encoded: Raw) -> _Header:
    require_small_header(len(encoded))
    if bytes(encoded) in (b"", b"null"):
        return _Header()
    return decode_json(encoded, type=_Header, strict=False)


def _to_dict(pairs: Iterable[_Pair]) -> dict[str, Any]:
    return {pair.key: _to_json(pair.value) for pair in pairs}


def _to_json(value: _Value | None) -> Any:
    if value is None:
        return None
    for scalar in (value.string_value, value.bool_value, value.int_value, value.double_value):
        if scalar is not None:
            return scalar
    if value.bytes_value is not None:
        return value.bytes_value.decode("utf-8", "backslashreplace")
    if value.array_value is not None:
        return [_to_json(element) for element in value.array_value.values or ()]
    return None if value.kvlist_value is None else _to_dict(value.kvlist_value.values or ())
