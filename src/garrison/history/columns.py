"""Defines the columns of the Parquet history, and the SQL that extracts them from JSON lines.

Pure. docs/history.md describes the columns.

Names follow the Elastic Common Schema (ECS) where it has one. Every type is named here and never guessed from data, so no
field of a log can add a column or change a type. A value of another type becomes its JSON text, or NULL.
"""

from __future__ import annotations

import json
from functools import cache
from typing import Any, NamedTuple

from garrison.alerts.event_spool import AGE_FIELD
from garrison.history.segments import MAX_MS, Kind

TEXT, TEXTS = "VARCHAR", "VARCHAR[]"
MAX_OBJECT_BYTES = 16 << 20
"""Maximum size of one JSON line that DuckDB reads."""


class CopiedColumn(NamedTuple):
    """A column that copies one JSON field.

    `member` is the field's path in an alert, and `spooled` is its path in a line of the event spool.
    """

    type: str
    member: str
    spooled: str


COPIED_COLUMNS = {
    "agent.id": CopiedColumn(TEXT, "agent.id", "a.i"),
    "agent.name": CopiedColumn(TEXT, "agent.name", "a.n"),
    "log.file.path": CopiedColumn(TEXT, "location", "a.l"),
    "host.hostname": CopiedColumn(TEXT, "predecoder.hostname", "h"),
    "process.name": CopiedColumn(TEXT, "predecoder.program_name", "p"),
    "decoder.name": CopiedColumn(TEXT, "decoder.name", "c"),
    "decoder.parent": CopiedColumn(TEXT, "decoder.parent", "b"),
    "rule.id": CopiedColumn(TEXT, "rule.id", "r.i"),
    "rule.level": CopiedColumn("INTEGER", "rule.level", "r.l"),
    "rule.description": CopiedColumn(TEXT, "rule.description", "s"),
    "rule.groups": CopiedColumn(TEXTS, "rule.groups", "r.g"),
    "threat.technique.id": CopiedColumn(TEXTS, "rule.mitre.id", "r.t"),
}

_WINDOWS = "data.win.eventdata"
COALESCED_COLUMNS = {
    name: tuple(members.split())
    for name, members in {
        "source.ip": f"data.srcip data.src_ip {_WINDOWS}.ipAddress {_WINDOWS}.sourceIp data.aws.sourceIPAddress",
        "destination.ip": f"data.dstip data.dest_ip {_WINDOWS}.destinationIp",
        "source.user.name": f"data.srcuser {_WINDOWS}.subjectUserName",
        "user.name": f"data.dstuser {_WINDOWS}.targetUserName {_WINDOWS}.user data.aws.userIdentity.userName",
        "file.path": f"syscheck.path data.file data.audit.file.name {_WINDOWS}.targetFilename",
    }.items()
}
"""Maps each column to its candidate JSON fields. The column holds the first field that a record has."""
HASHES = ("syscheck.md5_after", "syscheck.sha1_after", "syscheck.sha256_after", f"{_WINDOWS}.hashes")
"""The JSON fields whose hashes are collected in the column `related.hash`."""
RELATED = {"related.ip": ("source.ip", "destination.ip"), "related.user": ("source.user.name", "user.name")}
"""List columns that are computed at query time from two stored columns."""

AGE_MS_SQL = f"""coalesce(CASE WHEN contains(fields, '{AGE_FIELD}')
    THEN try((fields ->> '$."{AGE_FIELD}"')::UINTEGER) END, 0)"""
"""The age of a late event in milliseconds, and 0 for other events. Rules count an event at `at_ms` minus its age."""

_SPOOLED = {"event.queue": "q", "event.origin": "a.o", "event.original": "m"}
_DECODED = (*(member for members in COALESCED_COLUMNS.values() for member in members), *HASHES)
_EVENT_RECORD = """left(json_merge_patch('{}', to_json({
    'timestamp': strftime(make_timestamp(epoch_us("@timestamp")), '%Y-%m-%dT%H:%M:%S.%g+0000'),
    'rule': CASE WHEN "rule.id" IS NOT NULL THEN {'level': "rule.level", 'description': "rule.description",
        'id': "rule.id", 'groups': "rule.groups",
        'mitre': CASE WHEN "threat.technique.id" IS NOT NULL THEN {'id': "threat.technique.id"} END} END,
    'agent': {'id': "agent.id", 'name': "agent.name"},
    'id': epoch_ms("@timestamp") // 1000 || '.' || "event.sequence",
    'full_log': "event.original",
    'predecoder': {'program_name': "process.name", 'hostname': "host.hostname"},
    'decoder': {'parent': "decoder.parent", 'name': "decoder.name"},
    'location': "log.file.path"}))::VARCHAR, -1) || coalesce(',"data":' || fields, '') || '}'"""


def _nest_dotted_field_types(sql_type_by_path: dict[str, str]) -> dict[str, Any]:
    """Convert a map from dotted field paths to SQL types into nested dicts."""
    shape: dict[str, Any] = {}
    for path, type in sql_type_by_path.items():
        *parents, name = path.split(".")
        inner = shape
        for parent in parents:
            inner = inner.setdefault(parent, {})
        inner[name] = type
    return shape


def _json_field_sql(path: str) -> str:
    return "j" + "".join(f"['{name}']" for name in path.split("."))


@cache
def build_json_lines_select_sql(record_kind: Kind, path: str) -> str:
    """Return a SELECT statement that extracts the history's Parquet columns from the JSON lines file at `path`.

    It skips lines without a valid timestamp.
    """
    source = (
        f"read_ndjson_objects('{path}', ignore_errors = true, compression = 'none', "
        f"maximum_object_size = {MAX_OBJECT_BYTES})"
    )
    members = {
        name: column.member if record_kind == "alerts" else column.spooled
        for name, column in COPIED_COLUMNS.items()
    }
    types = {members[name]: column.type for name, column in COPIED_COLUMNS.items()}
    if record_kind == "alerts":
        shape = _nest_dotted_field_types(types | dict.fromkeys(("timestamp", "id", *_DECODED), TEXT))
        time, sequence = (
            "try_cast(j.timestamp AS TIMESTAMPTZ)",
            "try_cast(split_part(j.id, '.', 2) AS BIGINT)",
        )
        decoded, extra_columns = (
            {field: _json_field_sql(field) for field in _DECODED},
            {"record": "json::VARCHAR"},
        )
        more = ""
    else:
        shape = _nest_dotted_field_types(
            types | dict.fromkeys((*_SPOOLED.values(), "d"), TEXT) | {"t": "BIGINT", "n": "BIGINT"}
        )
        time, sequence = f"make_timestamptz(least(greatest(j.t, -1), {MAX_MS + 1}) * 1000)", "j.n"
        decoded = {field: f"d['{field.removeprefix('data.')}']" for field in _DECODED}
        extra_columns = {
            name: f"coalesce({_json_field_sql(field)}, '')" for name, field in _SPOOLED.items()
        } | {"fields": "j.d"}
        flat = json.dumps({field.removeprefix("data."): TEXT for field in _DECODED})
        more = f", try(json_transform(j.d, '{flat}')) AS d"
    hashes = ", ".join(decoded[field] for field in HASHES)
    columns = {
        "@timestamp": "stamp",
        "event.sequence": f"greatest({sequence}, 0)",
        **{name: _json_field_sql(member) for name, member in members.items()},
        "agent.id": f"coalesce({_json_field_sql(members['agent.id'])}, '000')",
        **{
            name: f"coalesce({', '.join(decoded[field] for field in chosen)})"
            for name, chosen in COALESCED_COLUMNS.items()
        },
        "related.hash": f"regexp_extract_all(lower(nullif(concat_ws(' ', {hashes}), '')), '[0-9a-f]{{32,128}}')",
        **extra_columns,
    }
    listed = ", ".join(f'{value} AS "{name}"' for name, value in columns.items())
    # OFFSET keeps the filter above the projection. Else DuckDB parses each line a second time for the filter.
    return f"""SELECT {listed} FROM (
        SELECT *, {time} AS stamp{more} FROM (SELECT json, json_transform(json, '{json.dumps(shape)}') AS j FROM {source})
        OFFSET 0
    ) WHERE epoch_ms(stamp) BETWEEN 0 AND {MAX_MS}"""


def computed_columns_sql(record_kind: Kind) -> str:
    """Return the SQL expressions for the columns that are computed at query time.

    DuckDB computes such a column only if a query uses it.
    """
    lists = "".join(
        f'list_distinct(["{one}", "{other}"]) AS "{name}", ' for name, (one, other) in RELATED.items()
    )
    kind_column = (
        """record ->> '$.full_log' AS "event.original\""""
        if record_kind == "alerts"
        else f"{_EVENT_RECORD} AS record"
    )
    return f'epoch_us("@timestamp") // 1000 AS at_ms, {lists}{kind_column}'
