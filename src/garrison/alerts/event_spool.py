"""Encodes every analyzed event as one JSON line of the history spool, which is later sealed into Parquet and deleted.
Pure.

    {"t":1795608000123,"n":17,"q":"1","m":"Nov 25 ...","a":{"o":"[001] (web01) any->/var/log/auth.log", ...}, ...}

`t` time in ms, `n` sequence number, `q` queue, `m` text as it arrived, `a` agent and source, `h` host,
`p` program, `c` decoder, `b` its parent, `r` rule, `s` its description, `d` decoded fields by their dotted names.
A line of `archives.json` would cost several times as much, and it lacks the queue and the text as it arrived.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import orjson

from garrison.alerts import record
from garrison.alerts.json_text import encode_json
from garrison.alerts.line import MAX_AGENT_BYTES, MAX_CACHE_ENTRIES
from garrison.alerts.render import should_archive
from garrison.analysis.event import LOCAL_AGENT, Arrival, Event, RuleInfo, Verdict

AGE_FIELD = "garrison.age_ms"
"""The member of `d` that holds the age of a late event. It is no column, so that all releases read the same files."""


class SpoolLineEncoder:
    """Encodes analyzed events as JSON lines for the history spool. Their sequence numbers continue after `sequence`."""

    def __init__(self, context: record.Context, sequence: int) -> None:
        self._context = context
        self._sequence = sequence
        self._sources: dict[bytes, orjson.Fragment | None] = {}
        self._rules: dict[RuleInfo, orjson.Fragment] = {}

    def encode(self, events: Iterable[tuple[Arrival, Verdict]]) -> list[bytes]:
        """Encode each analyzed event as one JSON line for the history spool. Agent keepalive events are skipped."""
        lines, sources, rules = [], self._sources, self._rules
        if len(sources) + len(rules) > MAX_CACHE_ENTRIES:
            sources.clear()
            rules.clear()
        for (queue, origin, message, at, _, age_s), verdict in events:
            event, rule = verdict.event, verdict.rule
            source = sources.get(origin) or self._encode_agent_and_location(origin, event)
            if source is None:
                continue
            self._sequence += 1
            row: dict[str, Any] = {
                "t": int(at * 1000 + 0.0005),
                "n": self._sequence,
                "q": queue,
                "m": message,
                "a": source,
                "h": event.header_host,
                "p": event.program_name,
            }
            if event.decoder is not None:
                row["c"], row["b"] = event.decoder.name, event.decoder.parent
            if rule is not None:
                row["r"], row["s"] = rules.get(rule) or self._encode_rule(verdict, rule), verdict.description
            if event.dynamic or event.extra or age_s:
                row["d"] = _decoded_fields(event, age_s)
            elif event.static:
                row["d"] = event.static
            try:
                lines.append(orjson.dumps(row, bytes.decode, orjson.OPT_APPEND_NEWLINE))
            except TypeError:  # invalid UTF-8
                lines.append(orjson.dumps(row, _to_orjson_fragment, orjson.OPT_APPEND_NEWLINE))
        return lines

    def _encode_agent_and_location(self, origin: bytes, event: Event) -> orjson.Fragment | None:
        if not should_archive(event):
            return None
        name = self._context.manager_name if event.agent_id == LOCAL_AGENT else event.hostname
        source = _to_orjson_fragment(
            {"o": origin, "i": event.agent_id, "n": name, "l": record.location_without_agent(event)}
        )
        if len(origin) <= MAX_AGENT_BYTES and event.forwarded is None:
            self._sources[origin] = source
        return source

    def _encode_rule(self, verdict: Verdict, rule: RuleInfo) -> orjson.Fragment:
        shown = record.build_rule_object(verdict, rule, self._context)
        techniques = shown.get("mitre", {}).get("id")
        self._rules[rule] = _to_orjson_fragment(
            {"i": shown["id"], "l": rule.level, "g": shown["groups"], "t": techniques}
        )
        return self._rules[rule]


def _to_orjson_fragment(value: Any) -> orjson.Fragment:
    return orjson.Fragment(encode_json(value))


def _decoded_fields(event: Event, age_s: float) -> dict[str, Any] | orjson.Fragment:
    """Return the event's decoded fields by their dotted names.

    If a name occurs twice, the first value wins, as in an alert.
    """
    fields: dict[str, Any]
    if event.extra is not None:
        fields = {f"syscheck.{name}": value for name, value in event.extra.items()}
    else:
        fields = dict(event.static)
        for name, value in event.dynamic:
            fields.setdefault(name.decode("utf-8", "replace"), value)
        fields.pop(AGE_FIELD, None)  # a log cannot make itself late
    if age_s:
        fields[AGE_FIELD] = str(round(age_s * 1000))
    return fields if event.extra is None else _to_orjson_fragment(fields)
