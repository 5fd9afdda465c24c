"""Converts a search request into SQL over the table `records` of `history.reader`. Pure.

The SQL text consists only of constants, chosen by the members of the filter and the nesting of its conditions. All user
input (names, values, texts) is passed as parameters, so it can never change the statement.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from functools import partial
from typing import Any

from garrison.history.columns import CHOSEN, COPIED, RELATED, TEXTS
from garrison.history.search.messages import AlertFilter, CountAlerts, CountValues
from garrison.history.segments import Kind
from garrison.history.text import to_stored_text
from garrison.query.checks import Check, compile_record_clause, value_spellings
from garrison.query.networks import MAPPED_PREFIX, is_network, network_pattern
from garrison.query.sql import DUCKDB, SqlField, Statement, join_statements, re2_literal, sql_condition

MAX_VALUE_LENGTH = 160
"""Characters of a value beside a count. A longer one ends in `…`, and counts with others that begin alike."""
MAX_GROUPS = 100_000
"""Different values that one node counts."""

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
_STORED_NUMBERS = {"rule.level": '"rule.level"', "timestamp": "(at_ms / 1000)"}
_OF_ADDRESS = """(FROM records WHERE "source.ip" = ? UNION ALL FROM records WHERE "source.ip" = ?
    UNION ALL FROM records WHERE "destination.ip" = ? AND ("source.ip" IN (?, ?)) IS NOT TRUE
    UNION ALL FROM records WHERE "destination.ip" = ? AND ("source.ip" IN (?, ?)) IS NOT TRUE)"""
"""One scan for each column and spelling, because DuckDB uses no Bloom filter and skips no page for an OR."""
_PATTERN_TEST = 'CASE WHEN contains(lower("{0}"), ?) THEN regexp_full_match(lower("{0}"), ?) END'
"""The search for a part that every match has takes a third of the time of the regular expression."""
_SEARCHED = {"alerts": "record", "events": '"event.original"'}


def _build_select(head: str, values: Sequence[Any], wanted: AlertFilter, tail: str = "") -> Statement:
    source, condition = Statement("records"), _filter_condition(wanted)
    if wanted.kind == "alerts" and wanted.address and ":" not in wanted.address:
        plain, mapped = forms = _ipv4_forms(wanted.address)
        source = Statement(_OF_ADDRESS, (*forms, plain, *forms, mapped, *forms))
    text = f"SELECT {head} FROM {source.text} WHERE {condition.text} {tail}"
    return Statement(text, (*values, *source.values, *condition.values))


def search_statement(wanted: AlertFilter, want: int) -> Statement:
    """Return a statement for one row: the number of matches, and time and place of the newest `want`."""
    if not want:
        return _build_select("count(*), NULL", (), wanted)
    return _build_select('count(*), max([at_ms, "event.sequence"], ?)', (want,), wanted)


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
    return _build_select(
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
        return _build_select(
            head, values, wanted, 'GROUP BY GROUPING SETS ((bar, "rule.level"), "rule.id", "agent.id")'
        )
    # With a cheap filter, three narrow scans take half the time of one with three groupings.
    scans = [
        _build_select(
            f'{bar}, NULL, NULL, count(*), "rule.level", NULL, NULL', values, wanted, "GROUP BY 1, 5"
        ),
        _build_select(f'NULL, "rule.id", NULL, count(*), {rule}, NULL', (), wanted, "GROUP BY 2"),
        _build_select(f'NULL, NULL, "agent.id", count(*), NULL, NULL, {agent}', (), wanted, "GROUP BY 3"),
    ]
    return join_statements(scans, " UNION ALL ")


def values_statement(request: CountValues) -> Statement:
    """Return a statement for count, first time, last time and the values of each group. A list counts for each
    element."""
    matches, names = _build_select("*", (), request.filter), list[str]()
    for field in request.by:
        value, is_list = _field_value_sql(field, request.filter.kind)
        one = f"unnest(coalesce(nullif({value.text}, []), [NULL]))" if is_list else value.text
        names.append(f"value{len(names)}")
        matches = Statement(
            f"SELECT *, {one} AS {names[-1]} FROM ({matches.text})", value.values + matches.values
        )
    shown = ", ".join(
        f"if(length({name}) > {MAX_VALUE_LENGTH}, left({name}, {MAX_VALUE_LENGTH - 1}) || '…', coalesce({name}, ''))"
        for name in names
    )
    return Statement(
        f'SELECT count(*), epoch_ms(min("@timestamp")), epoch_ms(max("@timestamp")), {shown} FROM ({matches.text}) '
        f"GROUP BY {', '.join(names)} ORDER BY 1 DESC LIMIT {MAX_GROUPS}",
        matches.values,
    )


def _filter_condition(wanted: AlertFilter) -> Statement:
    """Return the condition of a filter without its times, with cheap tests first."""
    parts = [Statement("true")]

    def add(text: str, *values: Any) -> None:
        parts.append(
            Statement(
                text,
                tuple(
                    to_stored_text(parameter) if isinstance(parameter, str) else parameter
                    for parameter in values
                ),
            )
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
        parts.append(_address_condition(wanted.address.lower(), wanted.kind))
    if wanted.user:
        values = wanted.user.lower().rpartition("\\")[2], user_pattern(wanted.user)
        actor, target = map(_PATTERN_TEST.format, RELATED["related.user"])
        add(f"({actor} OR {target})", *values, *values)
    if wanted.rule_group:
        add('list_contains("rule.groups", ?)', wanted.rule_group)
    if wanted.text:
        texts = [
            escape_json_text(text) if wanted.kind == "alerts" else text
            for text in value_spellings(wanted.text, "~")
        ]
        patterns = [*map(re2_literal, texts), *([ipv6_in_text(wanted.text)] if is_ipv6(wanted.text) else [])]
        add(f"regexp_matches({_SEARCHED[wanted.kind]}, ?, 'i')", "|".join(patterns))
    if wanted.where is not None:
        where = sql_condition(wanted.where, compile_record_clause, partial(_sql_field, wanted.kind), DUCKDB)
        add(where.text, *where.values)
    return join_statements(parts, " AND ")


def _address_condition(address: str, kind: Kind) -> Statement:
    """Return the test of the decoded addresses. The text of an event counts too, because many events have no decoder."""
    if ":" in address:
        pattern = address_pattern(address)
        parts = [Statement(_PATTERN_TEST.format(name), (":", pattern)) for name in RELATED["related.ip"]]
        in_log = Statement('regexp_matches(lower("event.original"), ?)', (ipv6_in_text(address),))
    else:
        parts = [Statement(f'"{name}" IN (?, ?)', _ipv4_forms(address)) for name in RELATED["related.ip"]]
        whole = f"(^|[^0-9.]){re2_literal(address)}($|[^0-9])"
        in_log = Statement(
            '(contains("event.original", ?) AND regexp_matches("event.original", ?))', (address, whole)
        )
    return join_statements([*parts, in_log] if kind == "events" else parts, " OR ")


def is_ipv6(text: str) -> bool:
    """Return True for one IPv6 address."""
    return ":" in text and "/" not in text and is_network(text)


def ipv6_in_text(address: str) -> str:
    """Return a regular expression that finds the whole address, in every spelling, within a text in lower case."""
    return f"(^|[^0-9a-f:]){address_pattern(address)}($|[^0-9a-f:]|:($|[^0-9a-f:]))"


def _ipv4_forms(address: str) -> tuple[str, str]:
    return address, MAPPED_PREFIX + address


def address_pattern(address: str) -> str:
    """Return a regular expression for the spellings of an address, in lower case."""
    if ":" in address and is_network(address):
        return network_pattern(address)
    return "|".join(re2_literal(form.lower()) for form in _ipv4_forms(address))


def user_pattern(user: str) -> str:
    r"""Return a regular expression for a user in lower case. `alice` also is `HOST\alice` and `alice@example.org`."""
    name = r"\\+".join(map(re2_literal, re.split(r"\\+", user.lower())))
    return name if "\\" in user or "@" in user else rf"(?s)(?:.*\\)?{name}(?:@.*)?"


def escape_json_text(text: str) -> str:
    """Return the text with JSON escapes, as in an alert line."""
    return json.dumps(text, ensure_ascii=False)[1:-1]


def required_substrings(wanted: AlertFilter) -> list[bytes]:
    """Return ASCII texts in lower case that the JSON line of every match contains, in any letter case."""
    address = "" if ":" in wanted.address else wanted.address  # IPv6 has many spellings
    free_texts = [] if is_ipv6(wanted.text) else wanted.text.split("\\")
    texts = (*free_texts, *wanted.user.split("\\"), address, wanted.rule, wanted.rule_group)
    return [escape_json_text(text).lower().encode() for text in texts if text and text.isascii()]


def is_column(field: str, kind: Kind) -> bool:
    """Return True for a field that the history has under a name of its own, and False for any other member."""
    return field in (_EVENT_COLUMNS if kind == "events" else _COLUMNS)


def _field_value_sql(field: str, kind: Kind) -> tuple[Statement, bool]:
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


def _sql_field(kind: Kind, field: str) -> SqlField:
    value, is_list = _field_value_sql(field, kind)
    if field == "timestamp":
        return SqlField(text="(record ->> '$.timestamp')", number=_STORED_NUMBERS[field])
    if not is_list:
        return SqlField(text=value.text, number=_STORED_NUMBERS.get(field, ""))
    column = _FIRST_MEMBERS.get(field)
    return SqlField(text="e", elements=value, shortcut=partial(_column_contains, column) if column else None)


def _column_contains(column: str, check: Check) -> Statement | None:
    """Return a test of the column that copies a member. It excludes most records without their JSON."""
    text = check.wanted[0]
    if check.op in ("=", "~") and escape_json_text(text) == text:
        return Statement(f'contains(lower("{column}"), ?)', (text,))
    return None
