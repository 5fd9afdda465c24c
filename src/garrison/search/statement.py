"""Converts a search request into SQL and parameters. Pure.

The SQL text consists only of the constants below, chosen by the members of the filter and the nesting of its conditions.
All user input (names, values, texts) is passed as parameters, so it can never change the statement.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any

from garrison.ground.query import AndCondition, Clause, Condition, OrCondition
from garrison.search.lines import MAX_LINE_BYTES, to_engine_text
from garrison.search.messages import AlertFilter, CountAlerts, FindAlerts
from garrison.search.values import number_of

SOURCE = "/dev/stdin"
"""The file with the lines: the only path that the engine can open."""

LOCKS = (
    f"SET allowed_paths = ['{SOURCE}']",
    "SET enable_external_access = false",
    """CREATE TEMP MACRO texts(line, path, inner_path) AS CASE json_type(line, path)
        WHEN 'ARRAY' THEN json_extract_string(line, inner_path)
        WHEN 'OBJECT' THEN []
        ELSE [json_extract_string(line, path)] END""",
    "CREATE TEMP MACRO number(text) AS "
    r"CASE WHEN regexp_full_match(text, '-?\d{1,18}(\.\d{1,18})?') THEN try_cast(text AS DOUBLE) END",
    "SET lock_configuration = true",
)
"""The engine's first statements. Afterwards it can open no other file and change no setting."""

_ALERTS = f"""
FROM (
    SELECT line, part[2] AS id, part[3] AS rule, try_cast(part[4] AS INTEGER) AS level, part[5] AS description,
        coalesce(part[6], '000') AS agent, coalesce(part[7], '') AS agent_name,
        epoch_ms(try_cast(part[1] AS TIMESTAMPTZ)) AS at_ms
    FROM (
        SELECT json AS line, json_extract_string(json, ['$.timestamp', '$.id', '$.rule.id', '$.rule.level',
            '$.rule.description', '$.agent.id', '$.agent.name']) AS part
        FROM read_ndjson_objects('{SOURCE}', ignore_errors = true, compression = 'none',
            maximum_object_size = {MAX_LINE_BYTES})
    )
)
WHERE at_ms IS NULL OR """

_FIND = """
SELECT count(*) FILTER (WHERE at_ms IS NULL), count(*) FILTER (WHERE at_ms IS NOT NULL),
    max_by({'at_ms': at_ms, 'place': place, 'id': id, 'line': CASE WHEN ? THEN line END},
        {'at_ms': at_ms, 'place': place}, ?) FILTER (WHERE at_ms >= ?)
FROM (SELECT *, coalesce(try_cast(split_part(id, '.', 2) AS BIGINT), 0) AS place"""

_TALLY = """
SELECT grouping(span) = 0, grouping(rule) = 0, span, band, rule, agent,
    count(*) FILTER (WHERE at_ms IS NOT NULL), count(*) FILTER (WHERE at_ms IS NULL),
    max(level), any_value(description), any_value(agent_name)
FROM (SELECT *, CASE WHEN level >= 12 THEN 2 WHEN level >= 7 THEN 1 ELSE 0 END AS band,
    (at_ms - ?) // ? AS span"""

_SETS = " GROUP BY GROUPING SETS ((span, band), (rule), (agent))"

_IS_READABLE = "agent IN (SELECT unnest(?::VARCHAR[]))"
_IS_NAMED = "id IN (SELECT unnest(?::VARCHAR[]))"
_HAS_GROUP = "list_contains(json_extract_string(line, '$.rule.groups[*]'), ?)"
_HAS_TEXT = "regexp_matches(line::VARCHAR, regexp_escape(?), 'i')"

_SOME_TEXT = "coalesce(list_bool_or(list_transform(texts(line, ?, ?), lambda x: "
_CLOSE = ")), false)"
_TESTS = {
    "=": "lower(x) = lower(?)",
    "~": "contains(lower(x), lower(?))",
    "<": "lower(x) < lower(?)",
    ">": "lower(x) > lower(?)",
}
_NUMBER_TESTS = {"<": "number(x) < ?", ">": "number(x) > ?"}
_IS_PRESENT = _SOME_TEXT + "x IS NOT NULL" + _CLOSE


@dataclass(frozen=True, slots=True)
class Statement:
    """SQL with a `?` for each of `values`, in their order."""

    text: str
    values: tuple[Any, ...]


def search_statement(request: FindAlerts, least_ms: int = 0) -> Statement:
    """Return a statement for one row: damaged lines, matches, and the newest matches since `least_ms`."""
    condition = _filter_condition(request.filter)
    return Statement(
        f"{_FIND} {_ALERTS}({condition.text}))",
        (request.has_lines, request.want, least_ms, *condition.values),
    )


def count_statement(request: CountAlerts) -> Statement:
    """Return a statement for the rows of `gather.CountResult`: by time span and level, by rule, and by agent."""
    condition = _filter_condition(request.filter)
    since_ms, step_ms = round(request.filter.since * 1000), max(1, round(request.step_s * 1000))
    return Statement(f"{_TALLY} {_ALERTS}({condition.text})){_SETS}", (since_ms, step_ms, *condition.values))


def _filter_condition(wanted: AlertFilter) -> Statement:
    """Return the condition of a filter, with cheap tests first."""
    parts = [
        Statement("at_ms BETWEEN ? AND ?", (round(wanted.since * 1000), round(wanted.until * 1000))),
    ]
    if wanted.least_level:
        parts.append(Statement("level >= ?", (wanted.least_level,)))
    if wanted.rule:
        parts.append(Statement("rule = ?", (wanted.rule,)))
    if wanted.agent:
        parts.append(Statement("(agent = ? OR lower(agent_name) = lower(?))", _agent(wanted.agent)))
    if wanted.ids:
        parts.append(Statement(_IS_NAMED, (list(wanted.ids),)))
    if wanted.readable is not None:
        parts.append(Statement(_IS_READABLE, (list(wanted.readable),)))
    if wanted.text:
        parts.append(Statement(_HAS_TEXT, (engine_text(escaped_text(wanted.text)),)))
    if wanted.rule_group:
        parts.append(Statement(_HAS_GROUP, (wanted.rule_group,)))
    if wanted.where is not None:
        parts.append(_condition(wanted.where))
    return _joined(parts, " AND ")


def _agent(name: str) -> tuple[str, str]:
    """Return the text as an agent id and as a name."""
    return name.zfill(3) if name.isdigit() else name, name


def escaped_text(text: str) -> str:
    """Return the text with JSON escapes, as in an alert line."""
    return json.dumps(text, ensure_ascii=False)[1:-1]


def engine_text(text: str) -> str:
    """Return the text in the engine's form (see `lines`)."""
    return to_engine_text(text.encode("utf-8", "surrogateescape")).decode()


def _joined(parts: Iterable[Statement], word: str) -> Statement:
    found = list(parts)
    text = word.join(part.text for part in found)
    return Statement(text, tuple(value for part in found for value in part.values))


def _condition(condition: Condition) -> Statement:
    if isinstance(condition, Clause):
        return _clause(condition)
    word = " AND " if isinstance(condition, AndCondition) else " OR "
    assert isinstance(condition, AndCondition | OrCondition)
    inner = _joined(map(_condition, condition.parts), word)
    return Statement(f"({inner.text})", inner.values)


def _clause(clause: Clause) -> Statement:
    path = "$" + "".join(f'."{name}"' for name in clause.field.split("."))
    paths = (path, f"{path}[*]")
    if clause.value == "null" and clause.op in ("=", "!="):
        return Statement(_IS_PRESENT if clause.op == "!=" else f"NOT {_IS_PRESENT}", paths)
    if clause.op == "!=":
        is_equal = _SOME_TEXT + _TESTS["="] + _CLOSE
        return Statement(f"({_IS_PRESENT} AND NOT {is_equal})", (*paths, *paths, engine_text(clause.value)))
    number = number_of(clause.value)
    if number is not None and clause.op in _NUMBER_TESTS:
        return Statement(_SOME_TEXT + _NUMBER_TESTS[clause.op] + _CLOSE, (*paths, number))
    return Statement(_SOME_TEXT + _TESTS[clause.op] + _CLOSE, (*paths, engine_text(clause.value)))
