"""Hints about fields of a query that no record has, because a misspelled field silently matches nothing. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from difflib import get_close_matches
from typing import Any

from garrison.history.columns import CHOSEN, COPIED, HASHES, RELATED
from garrison.history.search.messages import AlertFilter, FindAlerts
from garrison.history.search.statement import is_column
from garrison.history.search.values import texts_of
from garrison.query.syntax import Clause, iter_clauses

MAX_PROBED_FIELDS = 8
"""Fields of one search that get a further search for their existence. Later ones get no hint."""
PROBE_S = 2.0
"""Time of that search. A hint says how far back it came."""

_KNOWN = sorted(
    {*COPIED, *CHOSEN, *RELATED, *HASHES, "related.hash", "full_log", "timestamp", "agent.ip"}
    | {column.member for column in COPIED.values()}
    | {member for members in CHOSEN.values() for member in members}
)
_CONDITION = re.compile(r"\(*[A-Za-z_][\w.]* ?(?:[=<>~]|!=)")
_CERTAIN = ("timestamp", "rule.id", "rule.level", "agent.id")
_SHORT_NAMES = {"user": "related.user", "ip": "related.ip", "address": "related.ip", "level": "rule.level"}


def find_absent_fields(
    wanted: AlertFilter, by: Iterable[str], records: Sequence[Any], matched: int
) -> list[str]:
    """Return the fields of a query and of a count that none of the shown `records` has.

    The names of columns are not misspelled, so they count only when nothing matched.
    """
    named = [clause.field for clause in iter_clauses(wanted.where)] if wanted.where else []
    return [
        field
        for field in dict.fromkeys((*named, *by))
        if field not in _CERTAIN
        and not (matched and is_column(field, wanted.kind))
        and not any(texts_of(record, field) for record in records)
    ][:MAX_PROBED_FIELDS]


def build_field_probe(wanted: AlertFilter, field: str) -> FindAlerts:
    """Return the request for any readable record of the period with this field."""
    # The name as a text lets the lists of words exclude whole files.
    text = field.rpartition(".")[2] if wanted.kind == "alerts" and not is_column(field, wanted.kind) else ""
    having = AlertFilter(
        since=wanted.since,
        until=wanted.until,
        kind=wanted.kind,
        readable=wanted.readable,
        text=text,
        where=Clause(field=field, op="!=", value="null"),
    )
    return FindAlerts(filter=having, want=1, has_lines=False, within_s=PROBE_S)


def text_hints(text: str) -> list[str]:
    """Return the hint for a free text that found nothing, if it looks like a condition on a field."""
    if not _CONDITION.match(text):
        return []
    return [
        "the text was searched letter by letter; a condition on a field belongs in the query (-q, or q in the API)"
    ]


def field_hint(field: str, records: str) -> str:
    """Return the sentence that none of `records` has the field, with a similar known field if there is one."""
    if field in _KNOWN:
        similar = []
    elif field in _SHORT_NAMES:
        similar = [_SHORT_NAMES[field]]
    else:
        similar = [name for name in _KNOWN if name.lower().endswith(f".{field.lower()}")]
        similar += get_close_matches(field, _KNOWN, cutoff=0.85)
    advice = f"; did you mean '{similar[0]}'?" if similar else ""
    return f"none of {records} has a value in the field '{field}'{advice}"
