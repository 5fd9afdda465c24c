"""Encodes alerts and archived events directly as JSON lines, much faster than by way of `record`. Pure.

    {"timestamp":"...","rule":{"level":5,"description":"...","id":"5710",...},"agent":{...},"manager":...,"id":"...",...}
     by second               by rule           text      by rule             by agent      once

Repeated parts are cached as encoded bytes: the time of a second, a rule without description and counter, an agent, a
decoder. Some rare events are encoded by `record` instead: file integrity, agentless hosts, events with their own
compliance data, invalid UTF-8 in names. Both ways give the same bytes, which a test checks.
Source: docs/protocol/alerts.md 2.
"""

from __future__ import annotations

from typing import Final, TypeVar

import orjson

from garrison.alerts import record
from garrison.alerts.data_shape import DataShapes
from garrison.alerts.json_text import encode_json, escape_json_string
from garrison.alerts.labels import Labels
from garrison.alerts.record import Context
from garrison.analysis.decoders.predecode import output_hostname
from garrison.analysis.event import LOCAL_AGENT, DecoderInfo, Event, RuleInfo, Verdict

LINE_END: Final = b"\n"
MAX_CACHED = 20_000
"""Entries of each cache, which is emptied when it is full."""
MAX_AGENT_BYTES: Final = 2_048
"""Longer agent objects are not cached."""

_DESCRIPTION: Final = "\ufdd0 description"
_COUNTER: Final = 4_611_686_018_427_387_847
_Key = TypeVar("_Key")
_Value = TypeVar("_Value")

_NO_EVENT: Final = Event(
    at=0.0, queue="1", agent_id=LOCAL_AGENT, location=b"", hostname=b"", full_log=b"", log=b"", size=0
)

_QUOTE: Final = b'"'

_dumps: Final = orjson.dumps


class AlertLines:
    """Encodes the lines of one node."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._at, self._start = -1.0, b""
        self._rules: dict[RuleInfo, tuple[bytes, bytes, bytes | None]] = {}
        self._agents: dict[tuple[bytes, bytes, bytes, str | None, Labels | None], bytes] = {}
        self._decoders: dict[int, tuple[DecoderInfo | None, bytes]] = {}
        self._shapes = DataShapes()
        self._manager = b',"manager":' + _dumps({"name": context.manager_name}) + b',"id":"'
        self._cluster = b'"' + self._encode_cluster()

    def _encode_cluster(self) -> bytes:
        context = self._context
        if context.cluster_name is None:
            return b""
        cluster = {"name": context.cluster_name}
        if context.node_name is not None:
            cluster["node"] = context.node_name
        return b',"cluster":' + _dumps(cluster)

    def alert(self, verdict: Verdict, alert_id: str) -> bytes:
        """Return the line for alerts.json; `alert_id` is `SECONDS.OFFSET`."""
        rule_info = verdict.rule
        try:
            line = self._encode_line(
                verdict, alert_id, rule_info, shows_log=rule_info is None or rule_info.shows_full_log
            )
        except (UnicodeError, TypeError):
            line = None
        return line or encode_json(record.alert_object(verdict, self._context, alert_id)) + LINE_END

    def archive(self, verdict: Verdict, alert_id: str) -> bytes:
        """Return the line for archives.json: always with the full log, and with the rule only if its level is above 0."""
        rule_info = verdict.rule if verdict.level > 0 else None
        try:
            line = self._encode_line(verdict, alert_id, rule_info, shows_log=True)
        except (UnicodeError, TypeError):
            line = None
        return line or encode_json(record.archive_object(verdict, self._context, alert_id)) + LINE_END

    def _encode_line(
        self, verdict: Verdict, alert_id: str, rule_info: RuleInfo | None, *, shows_log: bool
    ) -> bytes | None:
        """Return None for events that `record` must encode. Some names and arrays raise `UnicodeError` or `TypeError`."""
        event = verdict.event
        if event.extra is not None or (event.agent_id == LOCAL_AGENT and event.location.startswith(b"(")):
            return None
        pieces = [self._encode_timestamp(event.at)]
        if rule_info is not None:
            if record.has_own_compliance(verdict, rule_info):
                return None
            head, middle, tail = self._encode_rule(rule_info)
            _add_text(pieces, head, verdict.description)
            pieces.append(middle)
            if tail is not None:
                pieces.append(str(verdict.fired_times).encode())
                pieces.append(tail)
        pieces += (self._encode_agent(verdict), self._manager, alert_id.encode(), self._cluster)
        if len(verdict.previous) > 1 and verdict.previous[1]:
            _add_text(pieces, b',"previous_output":"', b"\n".join(verdict.previous))
        if shows_log:
            _add_text(pieces, b',"full_log":"', event.full_log)
        is_first = event.program_name is not None or event.timestamp is not None
        if is_first:
            _add_header(pieces, event)
        pieces.append(self._encode_decoder(event.decoder))
        if verdict.previous_log is not None:
            _add_text(pieces, b',"previous_log":"', verdict.previous_log)
        if event.static or event.dynamic:
            self._add_data(pieces, event)
        if not is_first:
            _add_header(pieces, event)
        _add_text(pieces, b',"location":"', record.location_without_agent(event))
        pieces.append(b"}\n")
        return b"".join(pieces)

    def _add_data(self, pieces: list[bytes], event: Event) -> None:
        """Add `data`. Dynamic fields that contain a JSON array are written as arrays, without quotes."""
        static = event.static
        names: list[bytes] = []
        values = list(static.values())
        for name, value in event.dynamic:
            if value or name.startswith(b"syscheck_"):
                names.append(name)
                values.append(value)
        shape = self._shapes.of((tuple(static), tuple(names)))
        if not shape.order:
            return
        pieces.append(b',"data":')
        before = shape.pieces[0]
        for at, place in enumerate(shape.order):
            value, after = values[place], shape.pieces[at + 1]
            may_be_array = value.startswith(b"[") and place >= len(static)
            if may_be_array and (array := record.parse_json_array(value.decode())) is not None:
                pieces.append(before[:-1])
                pieces.append(_dumps(array))
                before = after[1:]
            else:
                pieces.append(before)
                pieces.append(escape_json_string(value))
                before = after
        pieces.append(before)

    def _encode_timestamp(self, at: float) -> bytes:
        """Return the start of a line. The events of one batch have the same time."""
        if at != self._at:
            self._at, self._start = at, b'{"timestamp":"' + record.format_local_time(at).encode() + _QUOTE
        return self._start

    def _encode_rule(self, rule_info: RuleInfo) -> tuple[bytes, bytes, bytes | None]:
        """Return the parts before the description, before the counter, and after it; None as last part without a
        counter."""
        parts = self._rules.get(rule_info)
        if parts is None:
            parts = _cache_value(self._rules, rule_info, _encode_rule_parts(rule_info, self._context))
        return parts

    def _encode_agent(self, verdict: Verdict) -> bytes:
        event, context = verdict.event, self._context
        identity = event.agent_id.decode()
        where = event.location.partition(b"->")[0] if event.location.startswith(b"(") else b""
        address, labels = context.agent_ip(identity), context.labels(identity)
        key = (event.agent_id, where, event.hostname if where else b"", address, labels)
        encoded = self._agents.get(key)
        if encoded is None:
            made = b',"agent":' + _dumps(record.agent_object(event, context))
            if len(made) > MAX_AGENT_BYTES:
                return made
            encoded = _cache_value(self._agents, key, made)
        return encoded

    def _encode_decoder(self, decoder_info: DecoderInfo | None) -> bytes:
        cached = self._decoders.get(id(decoder_info))
        if cached is None or cached[0] is not decoder_info:
            made = b',"decoder":' + _dumps(record.decoder_object(decoder_info))
            cached = _cache_value(self._decoders, id(decoder_info), (decoder_info, made))
        return cached[1]


def _add_text(pieces: list[bytes], before: bytes, text: bytes) -> None:
    """Add `text` in quotes; `before` contains the opening one."""
    pieces.append(before)
    pieces.append(escape_json_string(text))
    pieces.append(_QUOTE)


def _add_header(pieces: list[bytes], event: Event) -> None:
    """Add `predecoder` if it has any member."""
    before = b',"predecoder":{"'
    if event.program_name is not None:
        _add_text(pieces, before + b'program_name":"', event.program_name)
        before = b',"'
    if event.timestamp is not None:
        _add_text(pieces, before + b'timestamp":"', event.timestamp)
        before = b',"'
    hostname = output_hostname(event.full_log, event.header_host)
    if hostname is not None:
        _add_text(pieces, before + b'hostname":"', hostname)
        before = b',"'
    if before == b',"':
        pieces.append(b"}")


def _cache_value(table: dict[_Key, _Value], key: _Key, value: _Value) -> _Value:
    """Cache `value`; empty a full table first, so that old rules and agents do not accumulate."""
    if len(table) >= MAX_CACHED:
        table.clear()
    table[key] = value
    return value


def _encode_rule_parts(rule_info: RuleInfo, context: Context) -> tuple[bytes, bytes, bytes | None]:
    """Return the encoded rule, split at the description (its first text) and at the counter."""
    blank = Verdict(event=_NO_EVENT, rule=rule_info, description=_DESCRIPTION.encode(), fired_times=_COUNTER)
    whole = b',"rule":' + _dumps(record.rule_object(blank, rule_info, context))
    head, _, rest = whole.partition(_dumps(_DESCRIPTION))
    member = b',"firedtimes":'  # unique, because quotes in texts are escaped
    middle, counter, tail = rest.partition(member + b"%d" % _COUNTER)
    head += _QUOTE  # opens the text, which is added later
    return (head, middle + member, tail) if counter else (head, rest, None)
