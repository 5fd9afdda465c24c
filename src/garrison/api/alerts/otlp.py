"""Decodes the logs of an OTLP/HTTP request into events, and encodes the response. Pure.

    {"otlp":{"body":"...","severity_text":"WARN","attributes":{...},"resource":{"service.name":"shop"},...}}

The example shows the JSON form of a log record. By default, a record with a string body yields just that string as the
event, so that ordinary decoders match it.
Source: https://opentelemetry.io/docs/specs/otlp/
"""

from __future__ import annotations

import gzip
import io
import re
import zlib
from collections.abc import Iterable
from typing import Any

import orjson
from google.protobuf.message import DecodeError
from opentelemetry.proto.collector.logs.v1 import logs_service_pb2 as service
from opentelemetry.proto.common.v1.common_pb2 import AnyValue, KeyValue
from opentelemetry.proto.logs.v1.logs_pb2 import LogRecord

from garrison.api.http.errors import build_api_error
from garrison.api.rpc import MAX_EVENT_BYTES, MAX_OTLP_BYTES, MAX_OTLP_RECORDS

MAX_TEXT_BYTES = 8 * MAX_OTLP_BYTES
"""Maximum total size of the events decoded from one OTLP request.

It exceeds the body limit, because each event may repeat the resource attributes.
"""

_NO_NAME = re.compile(r"[^\w.-]", re.ASCII)


def decode_logs(body: bytes, *, as_json: bool) -> tuple[list[tuple[str, str]], int]:
    """Decode an OTLP export request.

    Return a (location, log text) pair for each accepted log record, and the number of records rejected as too long.

    Raises an API error with status 400 or 413.
    """
    logs: list[tuple[str, str]] = []
    rejected = text_bytes = 0
    groups = _decode_protobuf_request(body).resource_logs
    if (
        len(groups) > MAX_OTLP_RECORDS
        or sum(len(resource_logs.scope_logs) for resource_logs in groups) > MAX_OTLP_RECORDS
    ):
        raise build_api_error(
            1012, f"a request has at most {MAX_OTLP_RECORDS} resources and scopes", status=413
        )
    for group in groups:
        resource = _attributes_to_dict(group.resource.attributes)
        names = (str(resource.get(name, "-"))[:100] for name in ("host.name", "service.name"))
        location = "/".join(["otlp", *(_NO_NAME.sub("_", name) for name in names)])
        for scope in group.scope_logs:
            for record in scope.log_records:
                plain = b"" if as_json else record.body.string_value.rstrip("\r\n").encode()
                text = plain or _encode_record_json(record, scope.scope.name, resource)
                text_bytes += len(text)
                if text_bytes > MAX_TEXT_BYTES or len(logs) + rejected >= MAX_OTLP_RECORDS:
                    limit = f"{MAX_OTLP_RECORDS} records and {MAX_TEXT_BYTES} bytes of events"
                    raise build_api_error(
                        1012, f"a request has at most {limit}; send smaller batches", status=413
                    )
                if len(text) > MAX_EVENT_BYTES:
                    rejected += 1
                else:
                    logs.append((location, text.decode()))
    return logs, rejected


def encode_response(rejected_count: int) -> bytes:
    """Encode the OTLP export response. It reports a partial success if any log records were rejected."""
    response = service.ExportLogsServiceResponse()
    if rejected_count:
        response.partial_success.rejected_log_records = rejected_count
        response.partial_success.error_message = f"an event has at most {MAX_EVENT_BYTES} bytes"
    return bytes(response.SerializeToString())


def _decode_protobuf_request(body: bytes) -> service.ExportLogsServiceRequest:
    request = service.ExportLogsServiceRequest()
    try:
        if body.startswith(b"\x1f\x8b"):  # gzip; no protobuf message begins with this byte
            body = gzip.GzipFile(fileobj=io.BytesIO(body)).read(MAX_OTLP_BYTES + 1)
        if len(body) > MAX_OTLP_BYTES:
            raise build_api_error(
                1012, f"the unpacked body has over {MAX_OTLP_BYTES} bytes; send smaller batches", status=413
            )
        request.ParseFromString(body)
    except (DecodeError, OSError, EOFError, zlib.error) as error:
        raise build_api_error(
            1012, "the body is no ExportLogsServiceRequest in protobuf, plain or with gzip"
        ) from error
    return request


def _encode_record_json(record: LogRecord, scope_name: str, resource_attributes: dict[str, Any]) -> bytes:
    members = {
        "severity_text": record.severity_text,
        "severity_number": record.severity_number,
        "event_name": record.event_name,
        "time_unix_nano": str(record.time_unix_nano or ""),
        "trace_id": record.trace_id.hex(),
        "span_id": record.span_id.hex(),
        "scope": scope_name,
        "attributes": _attributes_to_dict(record.attributes),
        "resource": resource_attributes,
    }
    non_empty = {name: value for name, value in members.items() if value}
    return orjson.dumps({"otlp": {"body": _any_value_to_json(record.body), **non_empty}})


def _attributes_to_dict(pairs: Iterable[KeyValue]) -> dict[str, Any]:
    return {pair.key: _any_value_to_json(pair.value) for pair in pairs}


def _any_value_to_json(value: AnyValue) -> Any:
    """Convert an OTLP `AnyValue` to a JSON-compatible value. The protobuf library limits the nesting depth."""
    match value.WhichOneof("value"):
        case "string_value":
            return value.string_value
        case "bool_value":
            return value.bool_value
        case "int_value":
            return value.int_value
        case "double_value":
            return value.double_value
        case "kvlist_value":
            return _attributes_to_dict(value.kvlist_value.values)
        case "array_value":
            return [_any_value_to_json(element) for element in value.array_value.values]
        case "bytes_value":
            return value.bytes_value.decode("utf-8", "backslashreplace")
    return None
