"""Builds hints that warn about query fields which occur in no record.

A misspelled field name would otherwise match nothing, without any error. Pure.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from typing import Any

from garrison.core.windows_values import EVENT_DATA
from garrison.history.columns import COALESCED_COLUMNS, COPIED_COLUMNS, HASHES, RELATED
from garrison.history.search.messages import AlertFilter, FindAlerts
from garrison.history.search.statement import has_parquet_column
from garrison.history.search.values import get_field_texts
from garrison.query.syntax import Clause, iter_clauses

MAX_PROBED_FIELDS = 8
"""Maximum number of fields in one search whose existence is checked with an extra search. Further fields get no hint."""
PROBE_TIMEOUT_S = 2.0
"""Time limit of the extra search that checks whether a field exists. The hint says how far back that search reached."""

_KNOWN_FIELDS = sorted(
    {
        *COPIED_COLUMNS,
        *COALESCED_COLUMNS,
        *RELATED,
        *HASHES,
        "related.hash",
        "full_log",
        "timestamp",
        "agent.ip",
    }
    | {column.member for column in COPIED_COLUMNS.values()}
    | {member for members in COALESCED_COLUMNS.values() for member in members}
)
_CONDITION = re.compile(r"\(*[A-Za-z_][\w.]* ?(?:[=<>~]|!=)")
_ALWAYS_PRESENT_FIELDS = ("timestamp", "rule.id", "rule.level", "agent.id")
_SHORT_NAMES = {"user": "related.user", "ip": "related.ip", "address": "related.ip", "level": "rule.level"}


def find_absent_fields(
    alert_filter: AlertFilter, group_by: Iterable[str], records: Sequence[Any], match_count: int
) -> list[str]:
    """Return the fields that the query or `group_by` names but that occur in none of the `records`.

    A field with its own history column cannot be a typo, so it is returned only if `match_count` is 0.
    """
    named = [clause.field for clause in iter_clauses(alert_filter.where)] if alert_filter.where else []
    return [
        field
        for field in dict.fromkeys((*named, *group_by))
        if field not in _ALWAYS_PRESENT_FIELDS
        and not (match_count and has_parquet_column(field, alert_filter.kind))
        and not any(get_field_texts(record, field) for record in records)
    ][:MAX_PROBED_FIELDS]


def build_field_existence_search(alert_filter: AlertFilter, field: str) -> FindAlerts:
    """Return a search request that tests whether any record has `field`.

    The search covers the filter's time range and the agents that the user may read.
    """
    # Searching for the field name as free text lets the word indexes exclude whole files.
    text = (
        ("eventdata" if field.startswith(EVENT_DATA) else field.rpartition(".")[2])
        if alert_filter.kind == "alerts" and not has_parquet_column(field, alert_filter.kind)
        else ""
    )
    probe_filter = AlertFilter(
        since=alert_filter.since,
        until=alert_filter.until,
        kind=alert_filter.kind,
        readable=alert_filter.readable,
        periods=alert_filter.periods,
        text=text,
        where=Clause(field=field, op="!=", value="null"),
    )
    return FindAlerts(filter=probe_filter, want=1, has_lines=False, within_s=PROBE_TIMEOUT_S)


def build_free_text_hints(text: str) -> list[str]:
    """Return a usage hint if the free-text search term looks like a field condition, such as `rule.id=5`.

    Otherwise return an empty list.
    """
    if not _CONDITION.match(text):
        return []
    return [
        "the text was searched letter by letter; a condition on a field belongs in the query (-q, or q in the API)"
    ]


def format_missing_field_hint(field: str, records_description: str) -> str:
    """Return a hint that none of the searched records has the field, and suggest a similar known field if there is
    one.
    """
    if field in _KNOWN_FIELDS:
        similar = []
    elif field in _SHORT_NAMES:
        similar = [_SHORT_NAMES[field]]
    else:
        similar = [name for name in _KNOWN_FIELDS if name.lower().endswith(f".{field.lower()}")]
        similar += get_close_matches(field, _KNOWN_FIELDS, cutoff=0.85)
    advice = f"; did you mean '{similar[0]}'?" if similar else ""
    return f"none of {records_description} has a value in the field '{field}'{advice}"
