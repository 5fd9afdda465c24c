"""Bulk requests, their answers, and the index template. Pure.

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

from garrison.outputs.alert import OutgoingAlert
from garrison.outputs.destination import BatchReceipt, DestinationUnavailable

BULK_PATH = (
    "/_bulk?filter_path=error.type,error.reason,items.*.status,items.*.error.type,items.*.error.reason"
)

_STORED = (201, 409)  # 409: an earlier try stored this id
_DELETED = (200, 404)
_DOCUMENT_FAULTS = (
    "mapper_",
    "document_parsing_",
    "strict_dynamic_mapping_",
    "illegal_argument_",
    "illegal_state_",
)
"""Beginnings of error types. The status 400 alone does not tell: a closed index and a lack of shards have it too."""

_SITE_FAULTS = ("Validation Failed", "pipeline with id", "no write index")
"""Beginnings of reasons that have such a type, but hit every document."""

_TYPES = {
    "wazuh": {
        "date": "timestamp syscheck.mtime_before syscheck.mtime_after",
        "text": "full_log previous_log previous_output data_text",
        "long": "syscheck.size_before syscheck.size_after data.sca.score",
        "integer": "data.sca.passed data.sca.failed",
    },
    "ecs": {"ip": "source.ip destination.ip", "text": "message garrison.full_log garrison.data_text"},
    "ocsf": {"date": "time", "text": "message raw_data unmapped.data_text"},
}
"""Fields whose type does not follow from their JSON value. All other texts are keywords."""

_KEYWORD = {
    "type": "keyword",
    "ignore_above": 8191,
}  # Lucene's 32,766 bytes for a term, at 4 bytes a character


class _IndexerFault(msgspec.Struct, gc=False):
    type: str = ""
    reason: str | None = None

    def is_about_document(self) -> bool:
        return self.type.startswith(_DOCUMENT_FAULTS) and not str(self.reason).startswith(_SITE_FAULTS)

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
    """Return a legacy template with the lowest order, so that every other template overrides it."""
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


def has_template(answer: bytes, prefix: str) -> bool:
    """Return True if the answer to `GET /_template` has a template for exactly these indexes."""
    return msgspec.json.encode(f"{prefix}*") in answer


def encode_bulk(batch: Sequence[OutgoingAlert], prefix: str, *, adds_time: bool) -> bytes:
    """Return the body of the request. With `adds_time`, each document gets `@timestamp`."""
    parts, last_day, action, quote = [], date.min, b"", msgspec.json.encode
    for alert in batch:
        if (day := alert.at.astimezone(UTC).date()) != last_day:
            last_day, action = day, f'{{"create":{{"_index":"{prefix}{day:%Y.%m.%d}","_id":'.encode()
        head = b'}}\n{"@timestamp":%b,' % quote(alert.at) if adds_time else b"}}\n{"
        parts += [action, quote(alert.id), head, alert.line[1:], b"\n"]
    return b"".join(parts)


def with_data_as_text(alert: OutgoingAlert) -> OutgoingAlert:
    """Return the alert with `data` as a JSON text in `data_text`, which fits every mapping.

    Logs choose the names in `data`. An index refuses an object where an earlier log had a text, and the reverse.
    """
    document = msgspec.json.decode(alert.line)
    own = document.get("garrison") or document.get("unmapped") or document
    own["data_text"] = msgspec.json.encode(own.pop("data", {})).decode()
    return replace(alert, line=msgspec.json.encode(document))


def parse_receipt(answer: bytes, count: int) -> BatchReceipt:
    """Return the receipt up to the first document that needs another try.

    Raises `DestinationUnavailable` if that is the first.
    """
    items, refused = _decode_bulk_response(answer).items, {}
    if len(items) != count:
        raise DestinationUnavailable(
            f"the answer confirms {len(items)} of {count} documents; check that the host is an indexer"
        )
    for index, item in enumerate(items):
        result = item.create or item.delete or _DocumentResult(0)
        status, error = result.status, result.error
        if status in (_STORED if item.create else _DELETED):
            continue
        if status == 400 and error is not None and error.is_about_document():
            refused[index] = str(error)
        elif index:
            return BatchReceipt(index, refused)
        else:
            raise DestinationUnavailable(f"status {status}, {error or 'no reason'}")
    return BatchReceipt(count, refused)


def parse_error_reason(answer: bytes) -> str:
    """Return the indexer's reason for a failed request in parentheses; an empty text if it gave none."""
    return f" ({error})" if (error := _decode_bulk_response(answer).error) else ""


def _decode_bulk_response(answer: bytes) -> _BulkAnswer:
    try:
        return msgspec.json.decode(answer, type=_BulkAnswer)
    except (ValueError, RecursionError):
        return _BulkAnswer()
