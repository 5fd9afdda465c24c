"""Defines the columns of the Parquet history, and the SQL for those that are computed at query time.

Pure. docs/history.md describes the columns.

Names follow the Elastic Common Schema (ECS) where it has one. Every type is named here and never guessed from data, so no
field of a log can add a column or change a type. A value of another type becomes its JSON text, or NULL.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

from garrison.alerts.spool_record import AGE_FIELD, FIELD_COLUMNS, HASH_FIELDS
from garrison.history.segments import Kind

TEXT, TEXTS = "VARCHAR", "VARCHAR[]"


class Column(NamedTuple):
    """A stored column, as the core's writer takes it. An alert gives it the first of the `members` that it has.

    A `long text` gets no dictionary. `hashes` is the list of the hashes in all members.
    """

    name: str
    type: Literal["time", "int64", "int32", "text", "long text", "texts", "hashes"]
    members: tuple[str, ...] = ()


class CopiedColumn(NamedTuple):
    """A column that copies one JSON field. `member` is the field's path in an alert."""

    type: str
    member: str


COPIED_COLUMNS = {
    "agent.id": CopiedColumn(TEXT, "agent.id"),
    "agent.name": CopiedColumn(TEXT, "agent.name"),
    "log.file.path": CopiedColumn(TEXT, "location"),
    "host.hostname": CopiedColumn(TEXT, "predecoder.hostname"),
    "process.name": CopiedColumn(TEXT, "predecoder.program_name"),
    "decoder.name": CopiedColumn(TEXT, "decoder.name"),
    "decoder.parent": CopiedColumn(TEXT, "decoder.parent"),
    "rule.id": CopiedColumn(TEXT, "rule.id"),
    "rule.level": CopiedColumn("INTEGER", "rule.level"),
    "rule.description": CopiedColumn(TEXT, "rule.description"),
    "rule.groups": CopiedColumn(TEXTS, "rule.groups"),
    "threat.technique.id": CopiedColumn(TEXTS, "rule.mitre.id"),
}


def _to_alert_members(fields: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(field if field.startswith("syscheck.") else f"data.{field}" for field in fields)


COALESCED_COLUMNS = {name: _to_alert_members(fields) for name, fields in FIELD_COLUMNS.items()}
"""Maps each column to its candidate JSON fields. The column holds the first field that a record has."""
HASHES = _to_alert_members(HASH_FIELDS)
"""The JSON fields whose hashes are collected in the column `related.hash`."""
RELATED = {"related.ip": ("source.ip", "destination.ip"), "related.user": ("source.user.name", "user.name")}
"""List columns that are computed at query time from two stored columns."""

AGE_MS_SQL = f"""coalesce(CASE WHEN contains(fields, '{AGE_FIELD}')
    THEN try((fields ->> '$."{AGE_FIELD}"')::UINTEGER) END, 0)"""
"""The age of a late event in milliseconds, and 0 for other events. Rules count an event at `at_ms` minus its age."""

_SHARED_COLUMNS = [
    Column("@timestamp", "time", ("timestamp",)),
    Column("event.sequence", "int64", ("id",)),
    *(
        Column(name, "text" if type == TEXT else "texts" if type == TEXTS else "int32", (member,))
        for name, (type, member) in COPIED_COLUMNS.items()
    ),
    *(Column(name, "text", members) for name, members in COALESCED_COLUMNS.items()),
    Column("related.hash", "hashes", HASHES),
]
STORED_COLUMNS: dict[Kind, list[Column]] = {
    "alerts": [*_SHARED_COLUMNS, Column("record", "long text")],
    "events": [
        *_SHARED_COLUMNS,
        Column("event.queue", "text"),
        Column("event.origin", "text"),
        Column("event.original", "long text"),
        Column("fields", "long text"),
    ],
}
"""The columns of the Parquet files, in their order."""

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
