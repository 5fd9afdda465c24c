"""Converts a search request into SQL over the table `records` of `history.reader_load`. Pure.

The SQL text consists only of constants, chosen by the members of the filter and the nesting of its conditions. All user
input (names, values, texts) is passed as parameters, so it can never change the statement.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from typing import Any, NamedTuple

from garrison.ground.query import AndCondition, Clause, Condition
from garrison.history.columns import CHOSEN, COPIED, RELATED, TEXTS
from garrison.history.segments import Kind
from garrison.history.text import engine_text
from garrison.search.messages import AlertFilter, CountAlerts, CountValues
from garrison.search.values import number_of

MAX_VALUE_LENGTH = 160
"""Characters of a value beside a count. Half cuts more of them; twice lets hostile logs enlarge the reply."""
MAX_GROUPS = 100_000
"""Different values that one node counts. Half makes counts inexact sooner; twice takes more memory."""

_COLUMNS = {
    name: name for name in (*COPIED, *CHOSEN, *RELATED, "related.hash", "event.original", "event.sequence")
} | {
    "full_log": "event.original",
    **{each.member: name for name, each in COPIED.items()},
}
_EVENT_COLUMNS = _COLUMNS | {name: name for name in ("event.queue", "event.origin")}
_LISTS = {*RELATED, "related.hash", *(name for name, each in COPIED.items() if each.type == TEXTS)}
_FIRST_MEMBERS = {members[0]: name for name, members in CHOSEN.items()}
_TEXTS = """CASE json_type({0}, ?) WHEN 'ARRAY' THEN json_extract_string({0}, ?) WHEN 'OBJECT' THEN []
    ELSE [json_extract_string({0}, ?)] END"""
_TESTS = {
    "=": "lower({0}) = lower(?)",
    "~": "contains(lower({0}), lower(?))",
    "<": "lower({0}) < lower(?)",
    ">": "lower({0}) > lower(?)",
}
_NUMBER = r"CASE WHEN regexp_full_match({0}, '-?\d{{1,18}}(\.\d{{1,18}})?') THEN try_cast({0} AS DOUBLE) END"
_NUMBER_TESTS = {"<": f"{_NUMBER} < ?", ">": f"{_NUMBER} > ?"}
_OF_ADDRESS = """(FROM records WHERE "source.ip" = ?
    UNION ALL FROM records WHERE "destination.ip" = ? AND "source.ip" IS DISTINCT FROM ?)"""
"""Two scans, because DuckDB uses no Bloom filter and skips no page for an OR over two columns."""
_SEARCHED = {"alerts": "record", "events": '"event.original"'}


class Statement(NamedTuple):
    """SQL with a `?` for each of `values`, in their order."""

    text: str
    values: tuple[Any, ...] = ()


def _selected(head: str, values: Sequence[Any], wanted: AlertFilter, tail: str = "") -> Statement:
    source, condition = Statement("records"), _filter_condition(wanted)
    if wanted.kind == "alerts" and wanted.address and ":" not in wanted.address:
        source = Statement(_OF_ADDRESS, (wanted.address,) * 3)
    text = f"SELECT {head} FROM {source.text} WHERE {condition.text} {tail}"
    return Statement(text, (*values, *source.values, *condition.values))


def search_statement(wanted: AlertFilter, want: int) -> Statement:
    """Return a statement for one row: the number of matches, and time and place of the newest `want`."""
    if not want:
        return _selected("count(*), NULL", (), wanted)
    return _selected('count(*), max([at_ms, "event.sequence"], ?)', (want,), wanted)


def lines_statement(wanted: AlertFilter, places: Sequence[int], want: int) -> Statement:
    """Return a statement for time, place and line of the matches at these places. It reads only their pages."""
    condition = _filter_condition(wanted)
    return Statement(
        'SELECT at_ms, "event.sequence", record FROM (FROM records WHERE "event.sequence" BETWEEN ? AND ? '
        f'AND list_position(?, "event.sequence") > 0 OFFSET 0) WHERE {condition.text} ORDER BY 1 DESC, 2 DESC LIMIT ?',
        (min(places), max(places), list(places), *condition.values, want),
    )


def export_statement(wanted: AlertFilter) -> Statement:
    """Return a statement for the lines of all matches, the oldest first."""
    return _selected(
        "record", (), wanted, 'ORDER BY "@timestamp", "event.sequence"' if wanted.kind == "alerts" else ""
    )


def count_statement(request: CountAlerts) -> Statement:
    """Return a statement for the rows of `gather.CountResult`: by time span and level, by rule, and by agent."""
    wanted = request.filter
    values = round(wanted.since * 1000) * 1000, max(1, round(request.step_s * 1000)) * 1000
    bar = '(epoch_us("@timestamp") - ?) // ?'
    rule, agent = 'first("rule.level"), first("rule.description")', 'first("agent.name")'
    if wanted.text or wanted.address or wanted.user or wanted.where:
        head = f'{bar} AS bar, "rule.id", "agent.id", count(*), {rule}, {agent}'
        return _selected(
            head, values, wanted, 'GROUP BY GROUPING SETS ((bar, "rule.level"), "rule.id", "agent.id")'
        )
    # With a cheap filter, three narrow scans take half the time of one with three groupings.
    scans = [
        _selected(f'{bar}, NULL, NULL, count(*), "rule.level", NULL, NULL', values, wanted, "GROUP BY 1, 5"),
        _selected(f'NULL, "rule.id", NULL, count(*), {rule}, NULL', (), wanted, "GROUP BY 2"),
        _selected(f'NULL, NULL, "agent.id", count(*), NULL, NULL, {agent}', (), wanted, "GROUP BY 3"),
    ]
    return _joined(scans, " UNION ALL ")


def values_statement(request: CountValues) -> Statement:
    """Return a statement for count, first time, last time and the values of each group. A list counts for each
    element."""
    found, names = _selected("*", (), request.filter), list[str]()
    for field in request.by:
        value, is_list = _value_of(field, request.filter.kind)
        one = f"unnest(coalesce(nullif({value.text}, []), [NULL]))" if is_list else value.text
        names.append(f"value{len(names)}")
        found = Statement(f"SELECT *, {one} AS {names[-1]} FROM ({found.text})", value.values + found.values)
    shown = ", ".join(f"left(coalesce({name}, ''), {MAX_VALUE_LENGTH})" for name in names)
    return Statement(
        f'SELECT count(*), epoch_ms(min("@timestamp")), epoch_ms(max("@timestamp")), {shown} FROM ({found.text}) '
        f"GROUP BY {', '.join(names)} ORDER BY 1 DESC LIMIT {MAX_GROUPS}",
        found.values,
    )


def _filter_condition(wanted: AlertFilter) -> Statement:
    """Return the condition of a filter without its times, with cheap tests first."""
    parts = [Statement("true")]

    def add(text: str, *values: Any) -> None:
        parts.append(
            Statement(text, tuple(engine_text(each) if isinstance(each, str) else each for each in values))
        )

    if wanted.min_level:
        add('"rule.level" >= ?', wanted.min_level)
    if wanted.rule:
        add('"rule.id" = ?', wanted.rule)
    if wanted.agent:
        identity = wanted.agent.zfill(3) if wanted.agent.isdigit() else wanted.agent
        add('("agent.id" = ? OR lower("agent.name") = lower(?))', identity, wanted.agent)
    if wanted.ids:
        add("""at_ms // 1000 || '.' || "event.sequence" IN (SELECT unnest(?::VARCHAR[]))""", list(wanted.ids))
    if wanted.readable is not None:
        add(""""agent.id" IN (SELECT unnest(string_split(nullif(?, ''), ',')))""", ",".join(wanted.readable))
    if wanted.address:
        parts.append(_address(wanted.address.lower(), wanted.kind))
    if wanted.user:
        add(
            '(lower("user.name") = lower(?) OR lower("source.user.name") = lower(?))',
            wanted.user,
            wanted.user,
        )
    if wanted.rule_group:
        add('list_contains("rule.groups", ?)', wanted.rule_group)
    if wanted.text:
        text = escaped_text(wanted.text) if wanted.kind == "alerts" else wanted.text
        add(f"regexp_matches({_SEARCHED[wanted.kind]}, regexp_escape(?), 'i')", text)
    if wanted.where is not None:
        parts.append(_condition(wanted.where, wanted.kind))
    return _joined(parts, " AND ")


def _address(address: str, kind: Kind) -> Statement:
    """Return the test of the decoded addresses. The text of an event counts too, because many events have no decoder."""
    is_v6 = ":" in address
    test = 'lower("{}") = ?' if is_v6 else '"{}" = ?'
    parts = [Statement(test.format(name), (address,)) for name in RELATED["related.ip"]]
    if kind == "events":
        before, after = ("[^0-9a-f:]", "[^0-9a-f:]") if is_v6 else ("[^0-9.]", "[^0-9]")
        log = 'lower("event.original")' if is_v6 else '"event.original"'
        whole = f"(^|{before}){re.escape(address)}($|{after})"
        parts.append(Statement(f"(contains({log}, ?) AND regexp_matches({log}, ?))", (address, whole)))
    return _joined(parts, " OR ")


def escaped_text(text: str) -> str:
    """Return the text with JSON escapes, as in an alert line."""
    return json.dumps(text, ensure_ascii=False)[1:-1]


def needed_texts(wanted: AlertFilter) -> list[bytes]:
    """Return ASCII texts in lower case that the JSON line of every match contains, in any letter case."""
    texts = (wanted.text, wanted.address, wanted.user, wanted.rule, wanted.rule_group)
    return [escaped_text(text).lower().encode() for text in texts if text and text.isascii()]


def _joined(parts: Sequence[Statement], word: str) -> Statement:
    text = word.join(part.text for part in parts)
    return Statement(f"({text})", tuple(value for part in parts for value in part.values))


def _condition(condition: Condition, kind: Kind) -> Statement:
    if isinstance(condition, Clause):
        return _clause(condition, kind)
    word = " AND " if isinstance(condition, AndCondition) else " OR "
    return _joined([_condition(part, kind) for part in condition.parts], word)


def _value_of(field: str, kind: Kind) -> tuple[Statement, bool]:
    """Return the text of a column or of any member, and whether it is a list of texts."""
    if column := (_EVENT_COLUMNS if kind == "events" else _COLUMNS).get(field):
        return (
            (Statement(f'"{column}"'), True)
            if column in _LISTS
            else (Statement(f'"{column}"::VARCHAR'), False)
        )
    source, names = "record", field.split(".")
    if kind == "events" and field.startswith(("data.", "syscheck.")):
        source, names = "fields", [field.removeprefix("data.")]
    path = "$" + "".join(f'."{name}"' for name in names)
    return Statement(_TEXTS.format(source), (path, f"{path}[*]", path)), True


def _clause(clause: Clause, kind: Kind) -> Statement:
    value, is_list = _value_of(clause.field, kind)

    def some(test: str, *values: Any, negation: str = "") -> Statement:
        of_list = f"list_bool_or(list_transform({value.text}, lambda x: {test.format('x')}))"
        text = of_list if is_list else test.format(value.text)
        return Statement(f"{negation}coalesce({text}, false)", value.values + values)

    text, number = engine_text(clause.value), number_of(clause.value)
    if text == "null" and clause.op in ("=", "!="):
        return some("{0} IS NOT NULL", negation="NOT " if clause.op == "=" else "")
    if clause.op == "!=":
        return _joined([some("{0} IS NOT NULL"), some(_TESTS["="], text, negation="NOT ")], " AND ")
    if number is not None and clause.op in _NUMBER_TESTS:
        return some(_NUMBER_TESTS[clause.op], number)
    exact = some(_TESTS[clause.op], text)
    if (
        (column := _FIRST_MEMBERS.get(clause.field))
        and clause.op in ("=", "~")
        and escaped_text(text) == text
    ):
        # The column excludes most records without their JSON.
        return _joined([Statement(_TESTS["~"].format(f'"{column}"'), (text,)), exact], " AND ")
    return exact
