"""Encodes alerts and archived events directly as JSON lines, much faster than building their dictionaries with the
`record` module. Pure.

    {"timestamp":"...","rule":{"level":5,"description":"...","id":"5710",...},"agent":{...},"manager":...,"id":"...",...}
     by second               by rule           text      by rule             by agent      once

Repeated parts are cached as encoded bytes: the time of a second, a rule without description and counter, an agent, a
decoder. Some rare events are encoded by `record` instead: file integrity, agentless hosts, events with their own
compliance data, invalid UTF-8 in names. Both ways give the same bytes, which a test checks.
Source: docs/protocol/alerts.md 2.
"""

from __future__ import annotations

from operator import itemgetter
from typing import Final, TypeVar

import orjson

from garrison.alerts import record
from garrison.alerts.data_shape import DataTemplateCache
from garrison.alerts.json_text import encode_json, encode_json_strings, escape_json_string
from garrison.alerts.labels import Labels
from garrison.alerts.record import Context
from garrison.analysis.decoders.predecode import predecoder_hostname_for_alert
from garrison.analysis.event import LOCAL_AGENT, DecoderInfo, Event, RuleInfo, Verdict

LINE_END: Final = b"\n"
MAX_CACHE_ENTRIES = 20_000
"""Maximum number of entries in each cache of encoded JSON fragments. A full cache is emptied."""
MAX_AGENT_BYTES: Final = 2_048
"""An alert's encoded `agent` object is cached only up to this size."""

_DESCRIPTION: Final = "\ufdd0 description"
_COUNTER: Final = 4_611_686_018_427_387_847
_Key = TypeVar("_Key")
_Value = TypeVar("_Value")

_NO_EVENT: Final = Event(
    at=0.0, queue="1", agent_id=LOCAL_AGENT, location=b"", hostname=b"", full_log=b"", log=b"", size=0
)

_QUOTE: Final = b'"'

_dumps: Final = orjson.dumps
_get_name: Final = itemgetter(0)
_get_value: Final = itemgetter(1)


class AlertLineEncoder:
    """Encodes analyzed events as lines for alerts.json and archives.json, and caches the repeated JSON fragments."""

    def __init__(self, context: Context) -> None:
        self._context = context
        self._at, self._start = -1.0, b""
        self._rules: dict[tuple[RuleInfo, str], tuple[bytes, bytes, bytes | None]] = {}
        self._agents: dict[tuple[bytes, bytes, bytes, str | None, Labels | None], bytes] = {}
        self._decoders: dict[int, tuple[DecoderInfo | None, bytes]] = {}
        self._shapes = DataTemplateCache()
        self._manager = b',"manager":' + _dumps({"name": context.manager_name}) + b',"id":"'
        self._cluster = b'"' + self._encode_cluster_object()

    def _encode_cluster_object(self) -> bytes:
        context = self._context
        if context.cluster_name is None:
            return b""
        cluster = {"name": context.cluster_name}
        if context.node_name is not None:
            cluster["node"] = context.node_name
        return b',"cluster":' + _dumps(cluster)

    def encode_alert(self, verdict: Verdict, alert_id: str) -> bytes:
        """Return the line for alerts.json; `alert_id` is `SECONDS.OFFSET`."""
        rule_info = verdict.rule
        try:
            line = self._try_encode_line_fast(
                verdict, alert_id, rule_info, include_full_log=rule_info is None or rule_info.shows_full_log
            )
        except (UnicodeError, TypeError):
            line = None
        return line or encode_json(record.build_alert_object(verdict, self._context, alert_id)) + LINE_END

    def encode_archive_line(self, verdict: Verdict, alert_id: str) -> bytes:
        """Return the line for archives.json: always with the full log, and with the rule of a recorded event."""
        rule_info = verdict.rule if record.is_rule_archived(verdict) else None
        try:
            line = self._try_encode_line_fast(verdict, alert_id, rule_info, include_full_log=True)
        except (UnicodeError, TypeError):
            line = None
        return line or encode_json(record.build_archive_object(verdict, self._context, alert_id)) + LINE_END

    def _try_encode_line_fast(
        self, verdict: Verdict, alert_id: str, rule_info: RuleInfo | None, *, include_full_log: bool
    ) -> bytes | None:
        """Encode an alert as a JSON line from cached fragments.

        Returns None for events that need the slower, general encoder in `record`.

        Raises `UnicodeError` or `TypeError` if a name or an array value cannot be encoded this way.
        """
        event = verdict.event
        if event.extra is not None or (event.agent_id == LOCAL_AGENT and event.location.startswith(b"(")):
            return None
        chunks = [self._encode_timestamp(event.at)]
        if rule_info is not None:
            if record.has_event_compliance_data(verdict, rule_info):
                return None
            head, middle, tail = self._rules.get((rule_info, verdict.layer)) or self._cache_rule_json_parts(
                rule_info, verdict.layer
            )
            chunks += (head, escape_json_string(verdict.description), _QUOTE, middle)
            if tail is not None:
                chunks += (b"%d" % verdict.fired_times, tail)
        chunks += (self._encode_agent_object(verdict), self._manager, alert_id.encode(), self._cluster)
        if len(verdict.previous) > 1 and verdict.previous[1]:
            _append_json_string(chunks, b',"previous_output":"', b"\n".join(verdict.previous))
        if include_full_log:
            chunks += (b',"full_log":"', escape_json_string(event.full_log), _QUOTE)
        is_first = event.program_name is not None or event.timestamp is not None
        if is_first:
            _append_predecoder(chunks, event)
        chunks.append(self._encode_decoder_object(event.decoder))
        if verdict.previous_log is not None:
            _append_json_string(chunks, b',"previous_log":"', verdict.previous_log)
        if event.static or event.dynamic:
            self._append_data_object(chunks, event)
        if not is_first:
            _append_predecoder(chunks, event)
        chunks += (b',"location":"', escape_json_string(record.location_without_agent(event)), b'"}\n')
        return b"".join(chunks)

    def _append_data_object(self, chunks: list[bytes], event: Event) -> None:
        """Append the alert's `data` object to `chunks`.

        Dynamic fields that contain a JSON array are written as arrays, not as strings.
        """
        static, dynamic = event.static, event.dynamic
        if not all(map(_get_value, dynamic)):
            dynamic = [field for field in dynamic if field[1] or field[0].startswith(b"syscheck_")]
        template = self._shapes.get_template((tuple(static), tuple(map(_get_name, dynamic))))
        if not template.order:
            return
        values = [*static.values(), *map(_get_value, dynamic)]
        encoded = encode_json_strings(values)
        if b'"[' in b"".join(encoded):
            for place in range(len(static), len(values)):
                value = values[place]
                if value.startswith(b"[") and (array := record.parse_json_array(value.decode())) is not None:
                    encoded[place] = _dumps(array)
        chunks.append(b',"data":')
        chunks.append(template.fill(encoded))

    def _encode_timestamp(self, unix_time: float) -> bytes:
        """Return the opening of a JSON line with its `timestamp` field.

        The result is cached, because the events of one batch share their time.
        """
        if unix_time != self._at:
            self._at, self._start = (
                unix_time,
                b'{"timestamp":"' + record.format_local_time(unix_time).encode() + _QUOTE,
            )
        return self._start

    def _cache_rule_json_parts(self, rule_info: RuleInfo, layer: str) -> tuple[bytes, bytes, bytes | None]:
        """Return the JSON of an alert's `rule` object as three parts, and cache them.

        The description goes after the first part, and the `firedtimes` value after the second.

        The third part is None if the rule omits `firedtimes`.
        """
        return _put_in_bounded_cache(
            self._rules, (rule_info, layer), _encode_rule_parts(rule_info, layer, self._context)
        )

    def _encode_agent_object(self, verdict: Verdict) -> bytes:
        event, context = verdict.event, self._context
        identity = event.agent_id.decode()
        where = event.location.partition(b"->")[0] if event.location.startswith(b"(") else b""
        address, labels = context.agent_ip(identity), context.labels(identity)
        key = (event.agent_id, where, event.hostname if where else b"", address, labels)
        encoded = self._agents.get(key)
        if encoded is None:
            made = b',"agent":' + _dumps(record.build_agent_object(event, context))
            if len(made) > MAX_AGENT_BYTES:
                return made
            encoded = _put_in_bounded_cache(self._agents, key, made)
        return encoded

    def _encode_decoder_object(self, decoder_info: DecoderInfo | None) -> bytes:
        cached = self._decoders.get(id(decoder_info))
        if cached is None or cached[0] is not decoder_info:
            made = b',"decoder":' + _dumps(record.build_decoder_object(decoder_info))
            cached = _put_in_bounded_cache(self._decoders, id(decoder_info), (decoder_info, made))
        return cached[1]


def _append_json_string(chunks: list[bytes], prefix: bytes, text: bytes) -> None:
    """Append `prefix`, the JSON-escaped `text` and a closing quote to `chunks`.

    `prefix` must end with the opening quote.
    """
    chunks.append(prefix)
    chunks.append(escape_json_string(text))
    chunks.append(_QUOTE)


def _append_predecoder(chunks: list[bytes], event: Event) -> None:
    """Append the alert's `predecoder` object to `chunks`, unless it would be empty."""
    before = b',"predecoder":{"'
    if event.program_name is not None:
        _append_json_string(chunks, before + b'program_name":"', event.program_name)
        before = b',"'
    if event.timestamp is not None:
        _append_json_string(chunks, before + b'timestamp":"', event.timestamp)
        before = b',"'
    hostname = predecoder_hostname_for_alert(event.full_log, event.header_host)
    if hostname is not None:
        _append_json_string(chunks, before + b'hostname":"', hostname)
        before = b',"'
    if before == b',"':
        chunks.append(b"}")


def _put_in_bounded_cache(cache: dict[_Key, _Value], key: _Key, value: _Value) -> _Value:
    """Store `value` in the cache and return it.

    A full cache is cleared first, so that old rules and agents do not accumulate.
    """
    if len(cache) >= MAX_CACHE_ENTRIES:
        cache.clear()
    cache[key] = value
    return value


def _encode_rule_parts(
    rule_info: RuleInfo, layer: str, context: Context
) -> tuple[bytes, bytes, bytes | None]:
    """Encode an alert's `rule` object as JSON, split at the two values that vary per alert: the description and
    `firedtimes`.
    """
    blank = Verdict(event=_NO_EVENT, rule=rule_info, description=_DESCRIPTION.encode(), fired_times=_COUNTER)
    blank.layer = layer
    whole = b',"rule":' + _dumps(record.build_rule_object(blank, rule_info, context))
    head, _, rest = whole.partition(_dumps(_DESCRIPTION))
    member = b',"firedtimes":'  # unique, because quotes in texts are escaped
    middle, counter, tail = rest.partition(member + b"%d" % _COUNTER)
    head += _QUOTE  # opens the text, which is added later
    return (head, middle + member, tail) if counter else (head, rest, None)
