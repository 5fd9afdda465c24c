"""Finds the records that were stored without a column that a search names. Pure.

The check is a count like any other. So it also works on a node of release 0.5.0, where no record has IS_NORMALIZED.
Source: docs/history.md.
"""

from __future__ import annotations

from msgspec.structs import replace

from garrison.core.ecs import FIELDS
from garrison.core.times import format_iso_time
from garrison.history.columns import COLUMN_NAMES, COLUMNS, COPIED_MEMBERS, FIRST_COLUMNS, IS_NORMALIZED, NODE_MEMBERS
from garrison.history.search.messages import AlertFilter, CountedValues, CountValues, FindSorted, SearchRequest
from garrison.history.segments import MAX_MS
from garrison.query.syntax import Clause, NotCondition, iter_clauses

_ALERT_FIELDS = {*FIRST_COLUMNS, *COPIED_MEMBERS.values()}
_FIRST_FIELDS = {"alerts": _ALERT_FIELDS, "events": _ALERT_FIELDS - set(NODE_MEMBERS.values())}
"""The names of columns that release 0.5.0 can search too."""


def list_later_fields(request: SearchRequest) -> list[str]:
    """Return the columns by which the request selects, counts or sorts, and which an older record lacks."""
    wanted = request.filter
    fields = {clause.field for clause in iter_clauses(wanted.where)} if wanted.where else set()
    if "host.hostname" in fields:  # such a query finds the older records by their header
        fields.discard("host.name")
    if isinstance(request, CountValues):
        fields.update(request.by)
    elif isinstance(request, FindSorted):
        fields.add(request.by)
    return sorted((fields & COLUMN_NAMES.keys()) - _FIRST_FIELDS[wanted.kind])


def build_lack_count(wanted: AlertFilter, fields: list[str]) -> CountValues:
    """Return the count of the records that pass all filters but the query, and lack one of these columns."""
    columns = (COLUMNS[COLUMN_NAMES[field]] for field in fields)
    needs_mapping = any(column.name in FIELDS and len(column.members) == 1 for column in columns)
    has_columns = Clause(field=IS_NORMALIZED, op="=", value="1")
    lacks = NotCondition(parts=(has_columns,)) if needs_mapping else replace(has_columns, value="null")
    return CountValues(filter=replace(wanted, where=lacks), by=("rule.level",))


def describe_lack(wanted: AlertFilter, fields: list[str], reply: CountedValues | None) -> str:
    """Return the fault for a node's reply to that count; empty if all its records have the columns."""
    names, groups = ", ".join(fields), reply.groups if reply else ()
    is_cut = reply is None or reply.reached > wanted.since
    if not groups:
        return f"it could not check whether all its {wanted.kind} have {names}" if is_cut else ""
    first_ms = wanted.since * 1000 if is_cut else min(group.first_ms for group in groups)
    last_ms = max(group.last_ms for group in groups)
    first, last = (format_iso_time(min(time_ms, MAX_MS)) for time_ms in (first_ms, last_ms))
    return f"{wanted.kind} from {first} to {last} lack {names}, because they were stored without normalized fields"
