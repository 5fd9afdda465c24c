"""Builds the alert object that JSON outputs, forwarders and the log test share. Pure.

    {"timestamp": ..., "rule": {...}, "agent": {...}, "manager": {...}, "id": "1795576743.0", "cluster": {...},
     "previous_output": ..., "full_log": ..., "predecoder": {...}, "decoder": {...}, "data": {...}, "location": ...}

The order of keys is part of the format. Texts are `str`, with invalid UTF-8 as `surrogateescape`;
`json_text.encode_json` restores the original bytes. `line` encodes the same objects faster.
Source: docs/protocol/alerts.md 2.
"""

from __future__ import annotations

import json
import re
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import lru_cache
from typing import Any, Final, NamedTuple

import orjson

from garrison.alerts.labels import Labels
from garrison.analysis.decoders.predecode import output_hostname
from garrison.analysis.event import (
    LOCAL_AGENT,
    STATIC_FIELDS,
    DecoderInfo,
    Event,
    MitreMark,
    RuleInfo,
    SigmaMatch,
    Verdict,
)


def no_address(agent_id: str) -> str | None:
    """Return None: only the event's location shows an agent's address."""
    return None


def no_labels(agent_id: str) -> Labels | None:
    """Return None: no agent has labels."""
    return None


def no_mitre(mark: MitreMark) -> dict[str, list[str]] | None:
    """Return None: there is no ATT&CK table."""
    return None


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    """Data about this node and its agents for alerts.

    `manager_name` is the full host name. `cluster_name` None omits `cluster`. `agent_ip` returns the last known address
    of an agent id. `labels` returns its visible labels; dotted names are nested. `mitre` returns the object for a rule's
    technique ids.
    """

    manager_name: str
    cluster_name: str | None = None
    node_name: str | None = None
    agent_ip: Callable[[str], str | None] = no_address
    labels: Callable[[str], Labels | None] = no_labels
    mitre: Callable[[MitreMark], dict[str, list[str]] | None] = no_mitre


_COMPLIANCE = ("pci_dss", "cis", "gdpr", "gpg13", "hipaa", "nist_800_53", "tsc")
_MAX_GROUP_BYTES: Final = 1023
MAX_CACHED_BYTES: Final = 128
"""Longer field names are not cached."""
_MAX_WHOLE = 1e15
"""cJSON prints 15 digits, so larger numbers keep their exponent."""
_MAX_ARRAY_DEPTH: Final = 900
"""Deeper arrays stay text."""
_COMPLIANCE_PREFIX = b"sca.check.compliance."
_COMPLIANCE_MARK = re.compile(rb"\{([A-Za-z0-9_]*): ([A-Za-z0-9_., ]*)\}")
_AGENT_PLACE = re.compile(r"^\([^)]*\) (?P<ip>[^>]*?)->")
_AGENTLESS = re.compile(r"^\((?P<script>[^)]*)\) (?P<user>[^@]*)@(?P<host>[^-]*(?:-(?!>)[^-]*)*)->")


def text_of(data: bytes) -> str:
    """Return bytes of a log as text; `encode_json` restores the same bytes."""
    return data.decode("utf-8", "surrogateescape")


def alert_object(verdict: Verdict, context: Context, alert_id: str) -> dict[str, Any]:
    """Return the object of an alert; `alert_id` is `SECONDS.OFFSET`. A level of 0 is omitted."""
    shows_log = verdict.rule is None or verdict.rule.shows_full_log
    return _build_alert(verdict, context, alert_id, with_rule=verdict.rule is not None, shows_log=shows_log)


def archive_object(verdict: Verdict, context: Context, alert_id: str) -> dict[str, Any]:
    """Return the object for the archives: always with the full log, and with the rule only if its level is above 0."""
    return _build_alert(verdict, context, alert_id, with_rule=verdict.level > 0, shows_log=True)


def log_test_object(verdict: Verdict, context: Context, alert_id: str) -> dict[str, Any]:
    """Return the object for the log test: its `rule` also has a level of 0, as last member."""
    alert = alert_object(verdict, context, alert_id)
    if verdict.rule is not None and verdict.rule.level == 0:
        alert["rule"]["level"] = 0
    return alert


def _build_alert(
    verdict: Verdict, context: Context, alert_id: str, *, with_rule: bool, shows_log: bool
) -> dict[str, Any]:
    event = verdict.event
    alert: dict[str, Any] = {"timestamp": format_local_time(event.at)}
    if with_rule and verdict.rule is not None:
        alert["rule"] = rule_object(verdict, verdict.rule, context)
    agentless = agentless_object(event)
    if agentless is None:
        alert["agent"] = agent_object(event, context)
    alert["manager"] = {"name": context.manager_name}
    alert["id"] = alert_id
    if context.cluster_name is not None:
        alert["cluster"] = {"name": context.cluster_name}
        if context.node_name is not None:
            alert["cluster"]["node"] = context.node_name
    if len(verdict.previous) > 1 and verdict.previous[1]:
        alert["previous_output"] = text_of(b"\n".join(verdict.previous))
    if shows_log:
        alert["full_log"] = text_of(event.full_log)
    if event.extra is not None:
        alert["syscheck"] = dict(event.extra)
    _add_decoding(alert, verdict)
    alert["location"] = text_of(location_without_agent(event))
    if agentless is not None:
        alert["agentless"] = agentless
    return alert


def _add_decoding(found: dict[str, Any], verdict: Verdict) -> None:
    event = verdict.event
    header = header_object(event)
    is_first = "program_name" in header or "timestamp" in header
    if is_first:
        found["predecoder"] = header
    found["decoder"] = decoder_object(event.decoder)
    if verdict.previous_log is not None:
        found["previous_log"] = text_of(verdict.previous_log)
    if event.extra is None and (data := data_object(event)):
        found["data"] = data
    if header and not is_first:
        found["predecoder"] = header


def format_local_time(at: float) -> str:
    """Return `2026-11-25T03:19:03.666+0000`: local time with truncated milliseconds."""
    text = time.strftime("%Y-%m-%dT%H:%M:%S%z", time.localtime(int(at)))
    return f"{text[:-5]}.{milliseconds(at):03d}{text[-5:]}"


def milliseconds(at: float) -> int:
    """Return the truncated milliseconds of a time; a time with three decimals keeps them."""
    return min(round((at - int(at)) * 1_000_000), 999_999) // 1_000


def rule_object(verdict: Verdict, rule_info: RuleInfo, context: Context) -> dict[str, Any]:
    """Return `rule` of an alert; a level of 0 is omitted."""
    rule: dict[str, Any] = {}
    if rule_info.level:
        rule["level"] = rule_info.level
    rule["description"] = text_of(verdict.description)
    rule["id"] = str(rule_info.id)
    if rule_info.mitre is not None and (mitre := context.mitre(rule_info.mitre)) is not None:
        rule["mitre"] = mitre
    if rule_info.cve is not None:
        rule["cve"] = text_of(rule_info.cve)
    if rule_info.info is not None:
        rule["info"] = text_of(rule_info.info)
    if rule_info.frequency is not None:
        rule["frequency"] = rule_info.frequency
    if rule_info.shows_counter:
        rule["firedtimes"] = verdict.fired_times
    rule["mail"] = rule_info.is_mailed
    rule.update(_split_groups(rule_info.groups))
    if has_own_compliance(verdict, rule_info):
        _add_compliance(rule, verdict.event)
    if rule_info.matches:
        rule["sigma"] = [_match_object(match) for match in rule_info.matches]
    return rule


def _match_object(match: SigmaMatch) -> dict[str, Any]:
    """Return one entry of `rule.sigma`. The license of the public rules demands that alerts name the author."""
    entry = {"id": str(match.id), "level": match.level, "description": match.title, "uuid": match.uuid}
    return {**entry, "author": match.author} if match.author else entry


def has_own_compliance(verdict: Verdict, rule_info: RuleInfo) -> bool:
    """Return True for events with their own compliance data: rootcheck and configuration assessment."""
    decoder = verdict.event.decoder
    is_assessment = decoder is not None and decoder.name == b"sca"
    return is_assessment or (
        rule_info.groups.find(b"rootcheck") >= 0 and b"rootcheck" in rule_info.groups.split(b",")
    )


def _add_compliance(rule: dict[str, Any], event: Event) -> None:
    """Add the compliance data of a rootcheck log (`{PCI_DSS: 2.2, 2.2.1}`) or of an assessment."""
    if "rootcheck" in rule["groups"]:
        for match in _COMPLIANCE_MARK.finditer(event.full_log):
            values = [value.strip() for value in match[2].decode("ascii").split(",")]
            rule[match[1].decode("ascii").lower()] = values
    for name, value in event.dynamic:
        standard = name.removeprefix(_COMPLIANCE_PREFIX)
        if standard != name:
            listed = rule.setdefault(text_of(standard), [])
            if isinstance(listed, list):
                listed += [part.strip() for part in text_of(value).split(",")]


def _split_groups(raw: bytes) -> dict[str, list[str]]:
    """Return `groups`, then one list for each compliance standard, in the order of first appearance."""
    groups: list[str] = []
    standards: dict[str, list[str]] = {}
    for group in text_of(raw[:_MAX_GROUP_BYTES]).split(","):
        standard = next((name for name in _COMPLIANCE if group.startswith(name + "_")), None)
        if standard is not None:
            standards.setdefault(standard, []).append(group[len(standard) + 1 :])
        elif group:
            groups.append(group)
    return {"groups": groups, **standards}


def agent_object(event: Event, context: Context) -> dict[str, Any]:
    """Return `agent` of an alert."""
    identity = text_of(event.agent_id)
    agent: dict[str, Any] = {"id": identity}
    place = text_of(event.location)
    if identity == "000":
        agent["name"] = context.manager_name
    elif place.startswith("("):
        agent["name"] = text_of(event.hostname)
    address = context.agent_ip(identity)
    if address is None and (match := _AGENT_PLACE.match(place)):
        address = match["ip"]
    if address and address != "any":
        agent["ip"] = address
    labels = context.labels(identity)
    if labels is not None:
        nested = NestedFields()
        for name, value in labels:
            nested.add(name, value)
        agent["labels"] = nested.members
    return agent


def agentless_object(event: Event) -> dict[str, str] | None:
    """Return `agentless` of an alert from a host without an agent, else None."""
    if event.agent_id != b"000" or not event.location.startswith(b"("):
        return None
    match = _AGENTLESS.match(text_of(event.location))
    return match.groupdict() if match else None


def location_without_agent(event: Event) -> bytes:
    """Return the location without the agent or agentless host in front of it."""
    if event.agent_id == LOCAL_AGENT and agentless_object(event) is None:
        return event.location
    _, separator, source = event.location.partition(b">")
    return source if separator else event.location


def header_object(event: Event) -> dict[str, str]:
    """Return `predecoder` of an alert; may be empty."""
    header: dict[str, str] = {}
    if event.program_name is not None:
        header["program_name"] = text_of(event.program_name)
    if event.timestamp is not None:
        header["timestamp"] = text_of(event.timestamp)
    hostname = output_hostname(event.full_log, event.header_host)
    if hostname is not None:
        header["hostname"] = text_of(hostname)
    return header


def decoder_object(decoder_info: DecoderInfo | None) -> dict[str, Any]:
    """Return `decoder` of an alert; empty if none matched."""
    if decoder_info is None:
        return {}
    decoder: dict[str, Any] = {}
    if decoder_info.accumulates:
        decoder["accumulate"] = 1
    if decoder_info.parent is not None:
        decoder["parent"] = text_of(decoder_info.parent)
    decoder["name"] = text_of(decoder_info.name)
    if decoder_info.fts_comment is not None:
        decoder["ftscomment"] = text_of(decoder_info.fts_comment)
    return decoder


def data_object(event: Event) -> dict[str, Any]:
    """Return `data` of an alert: static fields, then dynamic ones, nested by their dotted names; may be empty."""
    static = event.static
    members = {name: text_of(static[name]) for name in STATIC_FIELDS if name in static} if static else {}
    if event.dynamic:
        put = NestedFields(members).put
        for raw, value in event.dynamic:
            if value or raw.startswith(b"syscheck_"):
                text = value.decode("utf-8", "surrogateescape")
                array = parse_json_array(text) if text[:1] == "[" else None
                put(field_path(raw), text if array is None else array)
    return members


def parse_json_array(text: str) -> list[Any] | None:
    """Return the JSON array in `text`; None for any other text."""
    if not text.rstrip(" \t\r\n").endswith("]"):
        return None
    try:
        # orjson reads fractions differently from the reference.
        quick = orjson.loads(text)
    except ValueError:
        quick = None
    if type(quick) is list and _is_usable(quick, allows_floats=False):
        return quick
    try:
        parsed = json.loads(text, strict=False, parse_float=_parse_number, parse_constant=_reject_constant)
    except (ValueError, RecursionError):
        return None
    return parsed if isinstance(parsed, list) and _is_usable(parsed, allows_floats=True) else None


def _is_usable(values: list[Any], *, allows_floats: bool) -> bool:
    for _ in range(_MAX_ARRAY_DEPTH):
        below: list[Any] = []
        for value in values:
            if isinstance(value, dict):
                below.extend(value.values())
            elif isinstance(value, list):
                below.extend(value)
            elif isinstance(value, float) and not allows_floats:
                return False
        if not below:
            return True
        values = below
    return False


def _parse_number(digits: str) -> int | float:
    """Return whole numbers as `int`, also those written with a fraction."""
    number = float(digits)
    return int(number) if number.is_integer() and abs(number) < _MAX_WHOLE else number


def _reject_constant(word: str) -> Any:
    raise ValueError(word)


class FieldPath(NamedTuple):
    """A dotted name, split: the whole name in lower case, the leading parts, and the last part.

    Each leading part comes with its path in lower case: `a.B.c` has ("a", "a"), ("B", "a.b").
    """

    low: str
    leading: tuple[tuple[str, str], ...]
    last: str


def field_path(raw: bytes) -> FieldPath:
    """Return the split name of a dynamic field; short names are cached."""
    return _cached_field_path(raw) if len(raw) <= MAX_CACHED_BYTES else _split_field_name(text_of(raw))


def _split_field_name(name: str) -> FieldPath:
    low = name.lower() if name.isascii() else "".join(c.lower() if c.isascii() else c for c in name)
    *parts, last = name.split(".")
    leading, end = [], -1
    for part in parts:
        end += 1 + len(part)
        leading.append((part, low[:end]))
    return FieldPath(low, tuple(leading), last)


@lru_cache(maxsize=16_384)
def _cached_field_path(raw: bytes) -> FieldPath:
    """Return the cached path; the fields of a decoder have the same few names in all events."""
    return _split_field_name(text_of(raw))


class NestedFields:
    """Nests members by their dotted names. A name that exists, or that leads through a value, is ignored.

    Names are compared without the case of ASCII letters. `members` is the whole object.
    """

    def __init__(self, members: dict[str, Any] | None = None) -> None:
        self.members: dict[str, Any] = members if members is not None else {}
        self._taken: dict[str, dict[str, Any] | None] = dict.fromkeys(self.members)

    def add(self, name: str, value: Any) -> None:
        """Add `value` under `name`."""
        self.put(_split_field_name(name), value)

    def put(self, path: FieldPath, value: Any) -> None:
        """Add `value` under a split name."""
        low, leading, last = path
        taken = self._taken
        if low in taken:
            return
        into: dict[str, Any] | None = self.members
        if leading:
            into = taken.get(leading[-1][1]) or self._object_at(leading)
            if into is None:
                return
        assert into is not None
        into[last] = value
        taken[low] = None

    def _object_at(self, leading: tuple[tuple[str, str], ...]) -> dict[str, Any] | None:
        """Return the object at `leading`, and create missing ones; None if a value is in the way."""
        into = self.members
        for part, path in leading:
            if path in self._taken:
                below = self._taken[path]
                if below is None:
                    return None
            else:
                below = into[part] = {}
                self._taken[path] = below
            into = below
        return into
