"""Encodes OpenSearch bulk requests and the index template, and parses bulk responses. Pure.

    {"create":{"_index":"wazuh-alerts-4.x-2026.11.25","_id":"node01-20261125-0-4096-9f31c0aa"}}
    {"@timestamp":"2026-11-25T01:51:24Z","timestamp":...}

Index names (days in UTC), `@timestamp` and the field types are those that Filebeat gives the stock dashboard.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, date
from typing import Any

import msgspec

from garrison.core.decoding import decode_json
from garrison.outputs.alert import OutgoingAlert
from garrison.outputs.destination import BatchReceipt, DestinationUnavailable

BULK_PATH = (
    "/_bulk?filter_path=error.type,error.reason,items.*.status,items.*.error.type,items.*.error.reason"
)

_STORED = (201, 409)  # 409: an earlier try stored this id
_DELETED = (200, 404)
_DOCUMENT_ERROR_PREFIXES = (
    "mapper_",
    "document_parsing_",
    "strict_dynamic_mapping_",
    "illegal_argument_",
    "illegal_state_",
)
"""Prefixes of the error types that a single bad document causes.

Status 400 alone is not enough: a closed index and a lack of shards also return it.
"""

_INDEX_ERROR_PREFIXES = ("Validation Failed", "pipeline with id", "no write index")
"""Prefixes of error reasons that have the type of a document error, but affect every document."""

_TYPES = {
    "wazuh": {
        "date": "timestamp syscheck.mtime_before syscheck.mtime_after",
        "text": "full_log previous_log previous_output data_text",
        "long": "syscheck.size_before syscheck.size_after data.sca.score",
        "integer": "data.sca.passed data.sca.failed",
        "geo_point": "GeoLocation.location DestinationGeoLocation.location",
    },
    "ecs": {
        "ip": "source.ip destination.ip threat.enrichments.indicator.ip",
        "text": "message garrison.full_log garrison.data_text",
        "geo_point": "source.geo.location destination.geo.location",
    },
    "ocsf": {
        "date": "time",
        "text": "message raw_data unmapped.data_text",
        "geo_point": "unmapped.GeoLocation.location unmapped.DestinationGeoLocation.location",
    },
}
"""Explicit index mapping types for each alert schema, for the fields whose type cannot be inferred from JSON.

All other strings are mapped as keywords.
"""

_KEYWORD = {
    "type": "keyword",
    "ignore_above": 8191,
}  # Lucene's 32,766 bytes for a term, at 4 bytes a character


class _IndexerFault(msgspec.Struct, gc=False):
    type: str = ""
    reason: str | None = None

    def is_document_error(self) -> bool:
        return self.type.startswith(_DOCUMENT_ERROR_PREFIXES) and not str(self.reason).startswith(
            _INDEX_ERROR_PREFIXES
        )

    def __str__(self) -> str:
        return f"{self.type}: {self.reason}"


class _DocumentResult(msgspec.Struct, gc=False):
    status: int
    error: _IndexerFault | None = None


class _BulkItem(msgspec.Struct, gc=False):
    create: _DocumentResult | None = None
    delete: _DocumentResult | None = None


class _BulkAnswer(msgspec.Struct):
    items: tuple[_BulkItem, ...] = ()
    error: _IndexerFault | None = None


def index_template(prefix: str, schema: str) -> bytes:
    """Return a legacy index template for the alert indexes.

    It has the lowest order, so that every other template overrides it.
    """
    properties: dict[str, Any] = {"@timestamp": {"type": "date"}}
    for kind, names in _TYPES[schema].items():
        field = {"type": kind} if kind == "text" else {"type": kind, "ignore_malformed": True}
        properties |= dict.fromkeys(names.split(), field)
    texts = {"string_as_keyword": {"match_mapping_type": "string", "mapping": _KEYWORD}}
    return msgspec.json.encode(
        {
            "index_patterns": [f"{prefix}*"],
            "order": -1,
            "settings": {
                "refresh_interval": "5s",
                "auto_expand_replicas": "0-1",
                "mapping.total_fields.limit": 10_000,
            },
            "mappings": {"date_detection": False, "dynamic_templates": [texts], "properties": properties},
        }
    )


def has_index_template(response: bytes, prefix: str) -> bool:
    """Return True if the response to `GET /_template` has a template with exactly the index pattern `PREFIX*`."""
    return msgspec.json.encode(f"{prefix}*") in response


def encode_bulk_request(batch: Sequence[OutgoingAlert], index_prefix: str, *, add_timestamp: bool) -> bytes:
    """Return the body of a `_bulk` request that creates one document for each alert.

    With `add_timestamp`, each document gets `@timestamp`.
    """
    parts, last_day, action, quote = [], date.min, b"", msgspec.json.encode
    for alert in batch:
        if (day := alert.at.astimezone(UTC).date()) != last_day:
            last_day, action = day, f'{{"create":{{"_index":"{index_prefix}{day:%Y.%m.%d}","_id":'.encode()
        head = b'}}\n{"@timestamp":%b,' % quote(alert.at) if add_timestamp else b"}}\n{"
        parts += [action, quote(alert.id), head, alert.line[1:], b"\n"]
    return b"".join(parts)


def serialize_data_field_as_text(alert: OutgoingAlert) -> OutgoingAlert:
    """Return a copy of the alert in which the `data` object is replaced by its JSON string in `data_text`.

    This form cannot conflict with the index mapping.

    The field names in `data` come from logs. An index rejects a document if a field is an object where an earlier
    document had a string, or vice versa.
    """
    document = decode_json(alert.line)
    container = document.get("garrison") or document.get("unmapped") or document
    container["data_text"] = msgspec.json.encode(container.pop("data", {})).decode()
    return replace(alert, line=msgspec.json.encode(document))


def parse_bulk_receipt(response: bytes, document_count: int) -> BatchReceipt:
    """Parse an indexer's `_bulk` response into a `BatchReceipt`.

    The receipt covers the documents up to, but excluding, the first document that needs a retry.

    Raises `DestinationUnavailable` if the very first document needs a retry.
    """
    items, refused = _decode_bulk_response(response).items, {}
    if len(items) != document_count:
        raise DestinationUnavailable(
            f"the answer confirms {len(items)} of {document_count} documents; check that the host is an indexer"
        )
    for index, item in enumerate(items):
        result = item.create or item.delete or _DocumentResult(0)
        status, error = result.status, result.error
        if status in (_STORED if item.create else _DELETED):
            continue
        if status == 400 and error is not None and error.is_document_error():
            refused[index] = str(error)
        elif index:
            return BatchReceipt(index, refused)
        else:
            raise DestinationUnavailable(f"status {status}, {error or 'no reason'}")
    return BatchReceipt(document_count, refused)


def format_indexer_error_suffix(response: bytes) -> str:
    """Return the error in an indexer's response as ` (reason)`, for the end of a message.

    Return "" if the response has no error.
    """
    return f" ({error})" if (error := _decode_bulk_response(response).error) else ""


def _decode_bulk_response(response: bytes) -> _BulkAnswer:
    try:
        return decode_json(response, type=_BulkAnswer)
    except ValueError:
        return _BulkAnswer()
