"""Converts a search request into SQL over the table `records` of `history.reader`. Pure.

The SQL text consists only of constants, chosen by the fields of the filter and the nesting of its conditions. All user
input (names, values, texts) is passed as parameters, so it can never change the statement.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from functools import partial
from typing import Any

from garrison.alerts.plain_alert import ESCAPES_MARK
from garrison.core.agent_scope import END_MS
from garrison.core.text import FORMS_OF_I, fold_case
from garrison.core.windows_values import EVENT_DATA, escape_xml_text, list_entity_patterns
from garrison.history.audit_text import build_audit_texts_sql
from garrison.history.columns import COALESCED_COLUMNS, COPIED_COLUMNS, RELATED, TEXTS
from garrison.history.search.clauses import compile_search_clause
from garrison.history.search.messages import AlertFilter, CountAlerts, CountValues, FindSorted
from garrison.history.search.values import INDICATORS
from garrison.history.segments import Kind
from garrison.history.text import encode_search_text_for_duckdb
from garrison.query.checks import Check, list_alternative_spellings
from garrison.query.networks import MAPPED_PREFIX, build_network_regex, is_network
from garrison.query.sql import (
    DUCKDB,
    SqlField,
    Statement,
    build_sql_condition,
    escape_for_re2,
    fold_in_duckdb,
    join_statements,
)

MAX_VALUE_LENGTH = 160
"""Maximum length of a field value in a count.

A longer value is truncated with `…`, and counted together with values that begin alike.
"""
MAX_GROUPS = 100_000
"""Maximum number of distinct value groups that one node counts."""

_COLUMNS = {
    name: name
    for name in (
        *COPIED_COLUMNS,
        *COALESCED_COLUMNS,
        *RELATED,
        "related.hash",
        "event.original",
        "event.sequence",
    )
} | {
    "full_log": "event.original",
    **{each.member: name for name, each in COPIED_COLUMNS.items()},
}
_EVENT_COLUMNS = _COLUMNS | {name: name for name in ("event.queue", "event.origin")}
_LISTS = {*RELATED, "related.hash", *(name for name, each in COPIED_COLUMNS.items() if each.type == TEXTS)}
_FIRST_MEMBERS = {members[0]: name for name, members in COALESCED_COLUMNS.items()}
_TEXTS = """CASE json_type({0}, ?) WHEN 'ARRAY' THEN json_extract_string({0}, ?) WHEN 'OBJECT' THEN []
    ELSE [json_extract_string({0}, ?)] END"""
_RESOLVED_ENTITY = r"""CASE WHEN i = 1 THEN p
    WHEN regexp_matches(p, '^(lt|gt|quot|apos|amp);') THEN MAP(['lt', 'gt', 'quot', 'apos', 'amp'],
        ['<', '>', '"', chr(39), '&'])[split_part(p, ';', 1)] || p[strpos(p, ';') + 1:]
    WHEN regexp_matches(p, '^#([0-9]{1,7}|x[0-9a-fA-F]{1,6});') THEN coalesce(
        try(chr(nullif(replace(split_part(p, ';', 1), '#', '0')::INTEGER, 0))), chr(65533)) || p[strpos(p, ';') + 1:]
    ELSE '&' || p END"""
"""SQL for the piece `p` at place `i` of a text that was split at each `&`."""
_PLAIN_WINDOWS_TEXTS = rf"""list_transform({{texts}}, lambda t: CASE
    WHEN (contains(t, '\') OR contains(t, '&')) AND (record ->> '$.{ESCAPES_MARK}') = 'true'
    THEN rtrim(array_to_string(list_transform(string_split(coalesce(try(('"' || t || '"') ->> '$'), t), '&'),
        lambda p, i: {_RESOLVED_ENTITY}), ''), E' \t\r\n')
    ELSE t END)"""
"""SQL for `windows_values.unescape_value`, in the alerts that have the mark."""
_STORED_NUMBERS = {"rule.level": '"rule.level"', "timestamp": "(at_ms / 1000)"}
_ADDRESS_SOURCE_SQL = """(FROM records WHERE "source.ip" = ? UNION ALL FROM records WHERE "source.ip" = ?
    UNION ALL FROM records WHERE "destination.ip" = ? AND ("source.ip" IN (?, ?)) IS NOT TRUE
    UNION ALL FROM records WHERE "destination.ip" = ? AND ("source.ip" IN (?, ?)) IS NOT TRUE)"""
"""SQL source for the records with an IPv4 address.

It scans once for each column and spelling, because DuckDB uses no Bloom filter and skips no page for an OR.
"""
_FOLDED_COLUMN = fold_in_duckdb('"{0}"')
_PATTERN_TEST = f"CASE WHEN contains({_FOLDED_COLUMN}, ?) THEN regexp_full_match({_FOLDED_COLUMN}, ?) END"
"""SQL that matches a column against a regular expression after a substring check.

The substring check takes a third of the time.
"""
_IPV4_NUMBER = r"""CASE WHEN regexp_full_match(sort_text, '[0-9]{1,3}(\.[0-9]{1,3}){3}') THEN list_dot_product(
    try_cast(string_split(sort_text, '.') AS DOUBLE[]), [16777216, 65536, 256, 1]::DOUBLE[]) END"""
_PERIODS_JOIN = """SEMI JOIN (SELECT split_part(period, ':', 1) AS period_agent,
    try_cast(period[-30:-16] AS BIGINT) AS period_since, try_cast(period[-15:] AS BIGINT) AS period_until
    FROM (SELECT unnest(string_split(?, ',')) AS period))
    ON "agent.id" = period_agent AND at_ms >= period_since AND at_ms < period_until"""
"""SQL that keeps the records within the periods of `_format_periods`. A correlated subquery would buffer them all."""
_PERIODS_OF_COUNTED_AGENTS = """CASE WHEN contains(record, '"correlation":') THEN len(list_filter(
    record ->> '$.correlation.agents[*]', lambda a: len(list_filter(string_split(?, ',' || a || ':')[2:],
    lambda p: at_ms >= try_cast(left(p, 15) AS BIGINT) AND at_ms < try_cast(substr(p, 16, 15) AS BIGINT))) = 0)) = 0
    ELSE true END"""
"""SQL that tests whether each agent of an alert across agents has a period with the alert's time."""
_split_at_escapes = re.compile(r'[\\"&<>\x00-\x1f]').split
"""Splits a text at the characters that Windows events escape."""
_AUDIT_TEXTS = build_audit_texts_sql('"event.original"')
_SEARCHED = {"alerts": ("record",), "events": ('"event.original"', _AUDIT_TEXTS)}
"""The SQL of the texts in which a search looks for a free text or an address."""
_AUDIT_FIELD = "event.decoded"
"""The name of `_AUDIT_TEXTS` in a query."""
_TEXT_TEST = """CASE WHEN contains({0}, '&') THEN regexp_matches({0}, ?, 'i')
    ELSE regexp_matches({0}, ?, 'i') END"""
"""SQL for a free text. Only a record with `&` needs the larger regular expression that knows the entities."""


def _build_select(
    columns: str, sql_parameters: Sequence[Any], alert_filter: AlertFilter, trailing_clauses: str = ""
) -> Statement:
    source, condition = Statement("records"), _build_filter_condition_sql(alert_filter)
    if alert_filter.kind == "alerts" and alert_filter.address and ":" not in alert_filter.address:
        plain, mapped = forms = _list_plain_and_mapped_ipv4(alert_filter.address)
        source = Statement(_ADDRESS_SOURCE_SQL, (*forms, plain, *forms, mapped, *forms))
    source = _join_periods(source, alert_filter)
    text = f"SELECT {columns} FROM {source.text} WHERE {condition.text} {trailing_clauses}"
    return Statement(text, (*sql_parameters, *source.values, *condition.values))


def _join_periods(source: Statement, alert_filter: AlertFilter) -> Statement:
    if not alert_filter.periods:
        return source
    return Statement(f"{source.text} {_PERIODS_JOIN}", (*source.values, _format_periods(alert_filter)))


def _format_periods(alert_filter: AlertFilter) -> str:
    """Return `,ID:` with the start and the end in 15 digits each, for every readable period."""
    periods = [
        *((agent_id, 0, END_MS) for agent_id in alert_filter.readable or ()),
        *((period.agent_id, period.since_ms, period.until_ms) for period in alert_filter.periods),
    ]
    return "".join(f",{agent_id}:{since_ms:015}{until_ms:015}" for agent_id, since_ms, until_ms in periods)


def build_search_statement(alert_filter: AlertFilter, limit: int) -> Statement:
    """Return SQL that counts the records that match the filter and identifies the newest `limit` matches.

    The result is one row: the count, and a list of times and sequence numbers.
    """
    if not limit:
        return _build_select("count(*), NULL", (), alert_filter)
    return _build_select('count(*), max([at_ms, "event.sequence"], ?)', (limit,), alert_filter)


def build_sorted_search_sql(request: FindSorted) -> Statement:
    """Return SQL for the first matches in the order of `merge.sort_by_values`: time, sequence, number and text.

    A list counts with its first element, and an IPv4 address as a number.
    """
    value, is_list = _field_value_sql(request.by, request.filter.kind)
    if request.by == "timestamp":
        value, is_list = Statement("at_ms::VARCHAR"), False
    elif request.by in RELATED:  # the computed list has no fixed order
        value, is_list = Statement('coalesce("{}", "{}")'.format(*RELATED[request.by])), False
    first = f"({value.text})[1]" if is_list else value.text
    matches = _build_select(
        f"""at_ms, "event.sequence", nullif(lower(left({first}, {MAX_VALUE_LENGTH})), '') AS sort_text""",
        value.values,
        request.filter,
    )
    number = f"coalesce({DUCKDB.number_in_text.replace('{text}', 'sort_text')}, {_IPV4_NUMBER})"
    way, age = "DESC" if request.is_descending else "ASC", "ASC" if request.is_oldest_first else "DESC"
    return Statement(
        f'SELECT at_ms, "event.sequence", sort_number, sort_text '
        f"FROM (SELECT *, {number} AS sort_number FROM ({matches.text})) "
        f"ORDER BY sort_text IS NULL, sort_number IS NULL {way}, sort_number {way}, "
        f"if(sort_number IS NULL, sort_text, NULL) {way}, 1 {age}, 2 {age} LIMIT ?",
        (*matches.values, request.want),
    )


def build_fetch_json_lines_sql(alert_filter: AlertFilter, sequences: Sequence[int], limit: int) -> Statement:
    """Return SQL that fetches the time, sequence number and JSON line of the matches with these sequence numbers.

    The query reads only the Parquet pages that contain these records.
    """
    condition = _build_filter_condition_sql(alert_filter)
    wanted = Statement(
        '(FROM records WHERE "event.sequence" BETWEEN ? AND ? AND list_position(?, "event.sequence") > 0 OFFSET 0)',
        (min(sequences), max(sequences), list(sequences)),
    )
    source = _join_periods(wanted, alert_filter)
    return Statement(
        f'SELECT at_ms, "event.sequence", record FROM {source.text} '
        f"WHERE {condition.text} ORDER BY 1 DESC, 2 DESC LIMIT ?",
        (*source.values, *condition.values, limit),
    )


def build_export_statement(alert_filter: AlertFilter) -> Statement:
    """Return SQL that selects the JSON lines of all matching records, oldest first."""
    return _build_select(
        "record",
        (),
        alert_filter,
        'ORDER BY "@timestamp", "event.sequence"' if alert_filter.kind == "alerts" else "",
    )


def get_bucket_grid_ms(request: CountAlerts) -> tuple[int, int]:
    """Return the start of a histogram's first bucket and the width of a bucket, in milliseconds."""
    return round(request.filter.since * 1000), max(1, round(request.step_s * 1000))


def build_alert_counts_sql(request: CountAlerts) -> Statement:
    """Return SQL that counts the matching alerts by time bucket and level, by rule, and by agent."""
    alert_filter = request.filter
    values = tuple(ms * 1000 for ms in get_bucket_grid_ms(request))
    bar = '(epoch_us("@timestamp") - ?) // ?'
    rule, agent = 'first("rule.level"), first("rule.description")', 'first("agent.name")'
    if alert_filter.text or alert_filter.address or alert_filter.user or alert_filter.where:
        head = f'{bar} AS bar, "rule.id", "agent.id", count(*), {rule}, {agent}'
        return _build_select(
            head, values, alert_filter, 'GROUP BY GROUPING SETS ((bar, "rule.level"), "rule.id", "agent.id")'
        )
    # With a cheap filter, three narrow scans take half the time of one with three groupings.
    scans = [
        _build_select(
            f'{bar}, NULL, NULL, count(*), "rule.level", NULL, NULL', values, alert_filter, "GROUP BY 1, 5"
        ),
        _build_select(f'NULL, "rule.id", NULL, count(*), {rule}, NULL', (), alert_filter, "GROUP BY 2"),
        _build_select(
            f'NULL, NULL, "agent.id", count(*), NULL, NULL, {agent}', (), alert_filter, "GROUP BY 3"
        ),
    ]
    return join_statements(scans, " UNION ALL ")


def build_value_counts_sql(request: CountValues) -> Statement:
    """Return SQL that groups the matches by the requested fields, with each group's count and first and last time.

    Each element of a list field counts separately.
    """
    matches, names = _build_select("*", (), request.filter), list[str]()
    for field in request.by:
        value, is_list = _field_value_sql(field, request.filter.kind)
        value_sql = f"unnest(coalesce(nullif({value.text}, []), [NULL]))" if is_list else value.text
        names.append(f"value{len(names)}")
        matches = Statement(
            f"SELECT *, {value_sql} AS {names[-1]} FROM ({matches.text})", value.values + matches.values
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


def _build_filter_condition_sql(alert_filter: AlertFilter) -> Statement:
    """Return the SQL condition for a search filter, without its time range. Cheap tests come first."""
    parts = [Statement("true")]

    def add_condition(text: str, *values: Any) -> None:
        parts.append(
            Statement(
                text,
                tuple(
                    encode_search_text_for_duckdb(parameter) if isinstance(parameter, str) else parameter
                    for parameter in values
                ),
            )
        )

    if alert_filter.min_level:
        add_condition('"rule.level" >= ?', alert_filter.min_level)
    if alert_filter.rule:
        add_condition('"rule.id" = ?', alert_filter.rule)
    if alert_filter.agent:
        identity = alert_filter.agent.zfill(3) if alert_filter.agent.isdigit() else alert_filter.agent
        name = _FOLDED_COLUMN.format("agent.name")
        add_condition(f'("agent.id" = ? OR {name} = ?)', identity, fold_case(alert_filter.agent))
    if alert_filter.ids:
        add_condition(
            """at_ms // 1000 || '.' || "event.sequence" IN (SELECT unnest(?::VARCHAR[]))""",
            list(alert_filter.ids),
        )
    if alert_filter.periods:  # `_join_periods` selects the records' own agents
        if alert_filter.kind == "alerts":
            add_condition(_PERIODS_OF_COUNTED_AGENTS, _format_periods(alert_filter))
    elif alert_filter.readable is not None:
        add_condition(
            """"agent.id" IN (SELECT unnest(string_split(nullif(?, ''), ',')))""",
            ",".join(alert_filter.readable),
        )
        if alert_filter.kind == "alerts":  # an alert across agents shows the logs of each of them
            add_condition(
                """CASE WHEN contains(record, '"correlation":') """
                "THEN list_has_all(string_split(?, ','), record ->> '$.correlation.agents[*]') ELSE true END",
                ",".join(alert_filter.readable),
            )
    if alert_filter.address:
        parts.append(_build_ip_address_condition_sql(alert_filter.address.lower(), alert_filter.kind))
    if alert_filter.user:
        values = fold_case(alert_filter.user).rpartition("\\")[2], build_user_name_regex(alert_filter.user)
        actor, target = map(_PATTERN_TEST.format, RELATED["related.user"])
        add_condition(f"({actor} OR {target})", *values, *values)
    if alert_filter.rule_group:
        add_condition('list_contains("rule.groups", ?)', alert_filter.rule_group)
    if alert_filter.text:
        with_entities, plain = (
            build_text_regex(alert_filter.text, alert_filter.kind, with_entities=wish)
            for wish in (True, False)
        )
        log, *decoded = _SEARCHED[alert_filter.kind]
        tests = [_TEXT_TEST.format(log), *(f"regexp_matches({text}, ?, 'i')" for text in decoded)]
        add_condition(f"({' OR '.join(tests)})", with_entities, *[plain] * len(tests))
    if alert_filter.where is not None:
        where = build_sql_condition(
            alert_filter.where,
            compile_search_clause,
            partial(_map_query_field_to_sql, alert_filter.kind),
            DUCKDB,
        )
        add_condition(where.text, *where.values)
    return join_statements(parts, " AND ")


def _build_ip_address_condition_sql(address: str, record_kind: Kind) -> Statement:
    """Return the SQL condition that matches an IP address in the decoded address columns.

    For events it also searches the raw log, because many events have no decoder.
    """
    if ":" in address:
        pattern = build_ip_address_regex(address)
        parts = [Statement(_PATTERN_TEST.format(name), (":", pattern)) for name in RELATED["related.ip"]]
        anywhere = build_ipv6_search_regex(address)
        in_log = [Statement(f"regexp_matches(lower({text}), ?)", (anywhere,)) for text in _SEARCHED["events"]]
    else:
        parts = [
            Statement(f'"{name}" IN (?, ?)', _list_plain_and_mapped_ipv4(address))
            for name in RELATED["related.ip"]
        ]
        whole = (
            f"(^|[^0-9.]|%[0-9A-Fa-f]{{2}}){escape_for_re2(address)}($|[^0-9])"  # laurel writes a tab as %09
        )
        in_log = [
            Statement(f'(contains("event.original", ?) AND regexp_matches({text}, ?))', (spelling, whole))
            for text, spelling in zip(
                _SEARCHED["events"], (address, address.encode().hex().upper()), strict=True
            )
        ]
        # The pieces of a long argument may split the address.
        in_log.append(
            Statement(
                f"""(contains("event.original", '[1]=') AND regexp_matches({_AUDIT_TEXTS}, ?))""", (whole,)
            )
        )
    return join_statements([*parts, *in_log] if record_kind == "events" else parts, " OR ")


def build_text_regex(text: str, record_kind: Kind, *, with_entities: bool) -> str:
    """Return a regular expression that finds a free text in an alert's JSON line or in an event's log.

    `with_entities` adds the form of a Windows value, in which an entity may stand for any character.
    """

    def quote(spelling: str) -> str:
        literal = escape_for_re2(escape_json_text(spelling) if record_kind == "alerts" else spelling)
        return re.sub(f"[{FORMS_OF_I}]", f"[{FORMS_OF_I}]", literal)  # RE2 folds all other letters itself

    patterns = list(map(quote, list_alternative_spellings(text, "~")))
    if is_ipv6(text):
        patterns.append(build_ipv6_search_regex(text))
    if with_entities:
        choices = (
            (quote(escape_xml_text(character)), *list_entity_patterns(character)) for character in text
        )
        patterns.append("".join(f"(?:{'|'.join(spellings)})" for spellings in choices))
    return "|".join(patterns)


def is_ipv6(text: str) -> bool:
    """Return True if the text is a single IPv6 address."""
    return ":" in text and "/" not in text and is_network(text)


def build_ipv6_search_regex(address: str) -> str:
    """Return a regular expression that finds an IPv6 address in lowercase text.

    It matches every spelling of the address, but not a part of a longer address.
    """
    return f"(^|[^0-9a-f:]){build_ip_address_regex(address)}($|[^0-9a-f:]|:($|[^0-9a-f:]))"


def _list_plain_and_mapped_ipv4(address: str) -> tuple[str, str]:
    return address, MAPPED_PREFIX + address


def build_ip_address_regex(address: str) -> str:
    """Return a regular expression that matches every lowercase spelling of an IP address."""
    if ":" in address and is_network(address):
        return build_network_regex(address)
    return "|".join(escape_for_re2(form.lower()) for form in _list_plain_and_mapped_ipv4(address))


def build_user_name_regex(user: str) -> str:
    r"""Return a regular expression that matches a user name in lower case.

    `alice` also matches `alice@example.org` and the Windows form with a domain prefix.
    """
    name = r"\\+".join(map(escape_for_re2, re.split(r"\\+", fold_case(user))))
    return name if "\\" in user or "@" in user else rf"(?s)(?:.*\\)?{name}(?:@.*)?"


def escape_json_text(text: str) -> str:
    """Return the text with JSON escapes, as in an alert line."""
    return json.dumps(text, ensure_ascii=False)[1:-1]


def list_required_substrings(alert_filter: AlertFilter) -> list[bytes]:
    """Return substrings that every matching record must contain: an alert's JSON line, or an event's values.

    They are lowercase ASCII. The core compares them without regard to letter case, and also with resolved entities.
    """
    address = "" if ":" in alert_filter.address else alert_filter.address  # IPv6 has many spellings
    free_texts = [] if is_ipv6(alert_filter.text) else _split_at_escapes(alert_filter.text)
    texts = (
        *free_texts,
        *_split_at_escapes(alert_filter.user),
        address,
        alert_filter.rule,
        alert_filter.rule_group,
    )
    escape = escape_json_text if alert_filter.kind == "alerts" else str
    return [escape(text).lower().encode() for text in texts if text and text.isascii()]


def has_parquet_column(field: str, record_kind: Kind) -> bool:
    """Return True if the field has its own column in the Parquet history, and False if it must be read from the
    record's JSON.
    """
    return field in ((*_EVENT_COLUMNS, _AUDIT_FIELD) if record_kind == "events" else _COLUMNS)


def _field_value_sql(field: str, record_kind: Kind) -> tuple[Statement, bool]:
    """Return the SQL expression for a field's text value, and whether that value is a list of strings."""
    if field == _AUDIT_FIELD and record_kind == "events":
        return Statement(f"({_AUDIT_TEXTS})"), False
    if column := (_EVENT_COLUMNS if record_kind == "events" else _COLUMNS).get(field):
        return (
            (Statement(f'"{column}"'), True)
            if column in _LISTS
            else (Statement(f'"{column}"::VARCHAR'), False)
        )
    source, names = "record", field.split(".")
    if field.startswith(INDICATORS):
        members = "".join(f'."{name}"' for name in names[1:]) + "[*]" * (names[1:] == ["tags"])
        return Statement("json_extract_string(record, ?)", (f"$.indicators[*]{members}",)), True
    if record_kind == "events" and field.startswith(("data.", "syscheck.")):
        source, names = "fields", [field.removeprefix("data.")]
    path = "$" + "".join(f'."{name}"' for name in names)
    texts, joining = _TEXTS.format(source), list[str]()
    if field.startswith(EVENT_DATA):
        start, dot, name = names[-1].rpartition(".")
        texts = _TEXTS.format(f"regexp_replace({source}, ?, ?, 'g')")
        joining = [
            f'"{escape_for_re2(start + dot)}{" *".join(map(escape_for_re2, name))}":',
            f'"{names[-1]}":',
        ]
    if source == "record" and field.startswith("data.win.") and field != "data.win.system.message":
        texts = _PLAIN_WINDOWS_TEXTS.replace("{texts}", texts)
    return Statement(texts, (*joining, path, *joining, f"{path}[*]", *joining, path)), True


def _map_query_field_to_sql(record_kind: Kind, field: str) -> SqlField:
    value, is_list = _field_value_sql(field, record_kind)
    if field == "timestamp":
        return SqlField(text="(record ->> '$.timestamp')", number=_STORED_NUMBERS[field])
    if not is_list:
        return SqlField(text=value.text, number=_STORED_NUMBERS.get(field, ""))
    column = _FIRST_MEMBERS.get(field)
    return SqlField(
        text="e", elements=value, shortcut=partial(_build_column_prefilter_sql, column) if column else None
    )


def _build_column_prefilter_sql(column: str, field_check: Check) -> Statement | None:
    """Return a cheap SQL substring test on a Parquet column that duplicates a JSON field.

    Return None if the field check allows no such test.

    The test excludes most records without parsing their JSON.
    """
    text = field_check.wanted[0]
    if field_check.op in ("=", "~") and escape_json_text(text) == text:
        return Statement(f"contains({_FOLDED_COLUMN.format(column)}, ?)", (text,))
    return None
