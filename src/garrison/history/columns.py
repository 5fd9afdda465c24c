"""Defines the columns of the Parquet history, and the SQL for those that are computed at query time.

Pure. docs/history.md describes the columns.

Names follow the Elastic Common Schema (ECS) where it has one. Every type is named here and never guessed from data, so no
field of a log can add a column or change a type. A value of another type becomes its JSON text, or NULL.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Literal, NamedTuple

from garrison.alerts.spool_record import AGE_FIELD
from garrison.core.agent_scope import END_MS, AgentPeriod
from garrison.core.ecs import FIELDS, NORMALIZED
from garrison.history.segments import Kind

ColumnType = Literal["time", "int64", "int32", "text", "long text", "texts", "hashes"]


class Column(NamedTuple):
    """A stored column, as the core's writer takes it. An alert gives it the first of the `members` that it has.

    A `long text` gets no dictionary. `hashes` is the list of the hashes in all members. If the first member is
    below `normalized`, the others count only for an alert without that object.
    """

    name: str
    type: ColumnType
    members: tuple[str, ...] = ()


_PLACE_MEMBERS = {
    "geo.country_iso_code": "country_code2",
    "geo.country_name": "country_name",
    "as.number": "as_number",
    "as.organization.name": "as_organization",
}
NODE_MEMBERS = {"agent.customer": "agent.customer"} | {
    f"{end}.{name}": f"{place}.{member}"
    for end, place in (("source", "GeoLocation"), ("destination", "DestinationGeoLocation"))
    for name, member in _PLACE_MEMBERS.items()
}
"""The columns whose values come from the node and never from a log, each with its member of an alert."""
COPIED_MEMBERS = {
    "agent.id": "agent.id",
    "agent.name": "agent.name",
    "log.file.path": "location",
    "host.hostname": "predecoder.hostname",
    "log.syslog.appname": "predecoder.program_name",
    "decoder.name": "decoder.name",
    "decoder.parent": "decoder.parent",
    "rule.id": "rule.id",
    "rule.level": "rule.level",
    "rule.description": "rule.description",
    "rule.groups": "rule.groups",
    "threat.technique.id": "rule.mitre.id",
    **NODE_MEMBERS,
}
"""The columns that copy one member of an alert."""

_COPIED_TYPES: dict[str, ColumnType] = {
    "rule.level": "int32",
    "rule.groups": "texts",
    "threat.technique.id": "texts",
    "source.as.number": "int64",
    "destination.as.number": "int64",
}
_ECS_TYPES: dict[str, ColumnType] = {"number": "int64", "time": "time", "hashes": "hashes"}
_HEADER_MEMBERS = {
    "host.name": ("predecoder.hostname", "agent.name"),
    "process.name": ("predecoder.program_name",),
}
COLUMNS = {
    name: Column(
        name,
        _ECS_TYPES.get(field.type, "text"),
        (f"{NORMALIZED}.{name}", *field.usual_members, *_HEADER_MEMBERS.get(name, ())),
    )
    for name, field in FIELDS.items()
} | {
    name: Column(name, _COPIED_TYPES.get(name, "text"), (member,)) for name, member in COPIED_MEMBERS.items()
}
"""The columns of both alerts and events, beside their time and sequence."""
COLUMN_NAMES = {alias: name for name, column in COLUMNS.items() for alias in (name, column.members[0])}
"""The column that a query means by a field: by its own name, or by its member of an alert."""

FIRST_COLUMNS = """agent.id agent.name log.file.path host.hostname process.name decoder.name decoder.parent rule.id
    rule.level rule.description rule.groups threat.technique.id source.ip destination.ip source.user.name user.name
    file.path related.hash""".split()
"""The COLUMNS of release 0.5.0. They keep their places in files and exports."""
LATER_COLUMNS = [name for name in COLUMNS if name not in FIRST_COLUMNS]
IS_NORMALIZED = "is_normalized"
"""The column that is 1 for a normalized record, 0 for an alert with only the usual names, and NULL from release 0.5.0."""
RELATED = {"related.ip": ("source.ip", "destination.ip"), "related.user": ("source.user.name", "user.name")}
"""List columns that are computed at query time from two stored columns."""

AGE_MS_SQL = f"""coalesce(CASE WHEN contains(fields, '{AGE_FIELD}')
    THEN try((fields ->> '$."{AGE_FIELD}"')::UINTEGER) END, 0)"""
"""The age of a late event in milliseconds, and 0 for other events. Rules count an event at `at_ms` minus its age."""
PERIODS_JOIN = """SEMI JOIN (SELECT split_part(period, ':', 1) AS period_agent,
    try_cast(period[-30:-16] AS BIGINT) AS period_since, try_cast(period[-15:] AS BIGINT) AS period_until
    FROM (SELECT unnest(string_split(?, ',')) AS period))
    ON "agent.id" = period_agent AND at_ms >= period_since AND at_ms < period_until"""
"""SQL that keeps the records within the periods of `format_periods`. A correlated subquery would buffer them all."""


def format_periods(agent_ids: Iterable[str], periods: Iterable[AgentPeriod]) -> str:
    """Return `,ID:` with the start and the end in 15 digits each, for every period. `agent_ids` have all time."""
    spans = [
        *((agent_id, 0, END_MS) for agent_id in agent_ids),
        *((period.agent_id, period.since_ms, period.until_ms) for period in periods),
    ]
    return "".join(f",{agent_id}:{since_ms:015}{until_ms:015}" for agent_id, since_ms, until_ms in spans)


def _list_stored_columns(*own: Column) -> list[Column]:
    return [
        Column("@timestamp", "time", ("timestamp",)),
        Column("event.sequence", "int64", ("id",)),
        *(COLUMNS[name] for name in FIRST_COLUMNS),
        *own,
        *(COLUMNS[name] for name in LATER_COLUMNS),
        Column(IS_NORMALIZED, "int32"),
    ]


STORED_COLUMNS: dict[Kind, list[Column]] = {
    "alerts": _list_stored_columns(Column("record", "long text")),
    "events": _list_stored_columns(
        Column("event.queue", "text"),
        Column("event.origin", "text"),
        Column("event.original", "long text"),
        Column("fields", "long text"),
    ),
}
"""The columns of the Parquet files, in their order."""


def build_shown_value_sql(column: str) -> str:
    """Return the SQL for a column's value as people see it: a time is an ISO text."""
    if column in ("@timestamp", "event.start"):
        return f"""strftime(make_timestamp(epoch_us("{column}")), '%Y-%m-%dT%H:%M:%S.%gZ')"""
    return f'"{column}"'


def _build_member_sql(path: str, condition: str = "") -> str:
    """Return the SQL for a member of an event's JSON. An object exists if it has a value, or else on `condition`."""
    inner = {column.members[0]: name for name, column in COLUMNS.items()}
    if path in inner:
        return build_shown_value_sql(inner[path])
    inner = {member[len(path) + 1 :]: name for member, name in inner.items() if member.startswith(f"{path}.")}
    keys = dict.fromkeys(member.partition(".")[0] for member in inner)
    members = ", ".join(f"'{key}': " + _build_member_sql(f"{path}.{key}") for key in keys)
    condition = condition or " OR ".join(f'"{name}" IS NOT NULL' for name in inner.values())
    return f"CASE WHEN {condition} THEN {{{members}}} END"


_EVENT_RECORD = f"""left(json_merge_patch('{{}}', to_json({{
    'timestamp': strftime(make_timestamp(epoch_us("@timestamp")), '%Y-%m-%dT%H:%M:%S.%g+0000'),
    'rule': CASE WHEN "rule.id" IS NOT NULL THEN {{'level': "rule.level", 'description': "rule.description",
        'id': "rule.id", 'groups': "rule.groups", 'mitre': {_build_member_sql("rule.mitre")}}} END,
    'agent': {_build_member_sql("agent")},
    'id': epoch_ms("@timestamp") // 1000 || '.' || "event.sequence",
    'full_log': "event.original",
    'predecoder': {{'program_name': "log.syslog.appname", 'hostname': "host.hostname"}},
    'decoder': {{'parent': "decoder.parent", 'name': "decoder.name"}},
    'location': "log.file.path",
    'GeoLocation': {_build_member_sql("GeoLocation")},
    'DestinationGeoLocation': {_build_member_sql("DestinationGeoLocation")},
    '{NORMALIZED}': {_build_member_sql(NORMALIZED, f"{IS_NORMALIZED} = 1")}
    }}))::VARCHAR, -1) || coalesce(',"data":' || fields, '') || '}}'"""


def build_records_sql(record_kind: Kind, table: str, statement: str) -> str:
    """Return a SELECT of the stored columns in `table`, and of the computed ones that `statement` may need.

    DuckDB computes a column only if a query uses it, but it plans each one.
    """
    computed = ['epoch_us("@timestamp") // 1000 AS at_ms']
    computed += (f'list_distinct(["{one}", "{other}"]) AS "{name}"' for name, (one, other) in RELATED.items())
    if record_kind == "alerts":
        computed.append("""record ->> '$.full_log' AS "event.original" """)
    elif re.search(r"\brecord\b", statement):
        computed.append(f"{_EVENT_RECORD} AS record")
    # Release 0.5.0 has stored the header's program as `process.name`.
    program = f'if({IS_NORMALIZED} IS NULL, "process.name", "log.syslog.appname") AS "log.syslog.appname"'
    return f"SELECT *, {', '.join(computed)} FROM (SELECT * REPLACE ({program}) FROM {table})"
