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
from garrison.analysis.decoders.predecode import predecoder_hostname_for_alert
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


def null_agent_ip_lookup(agent_id: str) -> str | None:
    """Return None for every agent.

    This default address lookup makes alerts take the agent's IP address from the event's location.
    """
    return None


def null_agent_labels_lookup(agent_id: str) -> Labels | None:
    """Return None for every agent. This is the default label lookup, with which alerts have no agent labels."""
    return None


def null_mitre_lookup(rule_annotation: MitreMark) -> dict[str, list[str]] | None:
    """Return None for every rule. This is the default ATT&CK lookup, with which alerts have no `mitre` object."""
    return None


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    """The node names and lookup functions needed to build alerts.

    `manager_name` is the full host name. If `cluster_name` is None, alerts have no `cluster` object. `agent_ip` and
    `labels` return an agent's last known address and its visible labels. `mitre` returns the `mitre` object for a
    rule's ATT&CK ids.
    """

    manager_name: str
    cluster_name: str | None = None
    node_name: str | None = None
    agent_ip: Callable[[str], str | None] = null_agent_ip_lookup
    labels: Callable[[str], Labels | None] = null_agent_labels_lookup
    mitre: Callable[[MitreMark], dict[str, list[str]] | None] = null_mitre_lookup


_COMPLIANCE = ("pci_dss", "cis", "gdpr", "gpg13", "hipaa", "nist_800_53", "tsc")
_MAX_GROUP_BYTES: Final = 1023
MAX_CACHED_BYTES: Final = 128
"""A field name's parsed path is cached only if the name is at most this long."""
_MAX_WHOLE = 1e15
"""Whole numbers from this size on stay floats with an exponent, because cJSON prints only 15 digits."""
_MAX_ARRAY_DEPTH: Final = 900
"""A field value with a JSON array nested deeper than this stays a string."""
_COMPLIANCE_PREFIX = b"sca.check.compliance."
_COMPLIANCE_MARK = re.compile(rb"\{([A-Za-z0-9_]*): ([A-Za-z0-9_., ]*)\}")
_AGENT_PLACE = re.compile(r"^\([^)]*\) (?P<ip>[^>]*?)->")
_AGENTLESS = re.compile(r"^\((?P<script>[^)]*)\) (?P<user>[^@]*)@(?P<host>[^-]*(?:-(?!>)[^-]*)*)->")


def decode_log_text(data: bytes) -> str:
    """Decode log bytes as UTF-8, preserving invalid bytes as surrogates so that `encode_json` can restore them."""
    return data.decode("utf-8", "surrogateescape")


def build_alert_object(verdict: Verdict, context: Context, alert_id: str) -> dict[str, Any]:
    """Build the JSON object of an alert; `alert_id` is `SECONDS.OFFSET`. A rule level of 0 is omitted."""
    shows_log = verdict.rule is None or verdict.rule.shows_full_log
    return _build_alert(
        verdict, context, alert_id, include_rule=verdict.rule is not None, include_full_log=shows_log
    )


def build_archive_object(verdict: Verdict, context: Context, alert_id: str) -> dict[str, Any]:
    """Build the JSON object of an archive record.

    It always has the full log, and has the rule only if `is_rule_archived`.
    """
    return _build_alert(
        verdict, context, alert_id, include_rule=is_rule_archived(verdict), include_full_log=True
    )


def is_rule_archived(verdict: Verdict) -> bool:
    """Return True for a rule above level 0, and for a parent of level 0 that stands in for an ignored rule."""
    return verdict.level > 0 or verdict.is_recorded


def build_logtest_object(verdict: Verdict, context: Context, alert_id: str) -> dict[str, Any]:
    """Build the alert object that logtest shows.

    Unlike in real alerts, a rule level of 0 is included, as the last field of `rule`.
    """
    alert = build_alert_object(verdict, context, alert_id)
    if verdict.rule is not None and verdict.rule.level == 0:
        alert["rule"]["level"] = 0
    return alert


def _build_alert(
    verdict: Verdict, context: Context, alert_id: str, *, include_rule: bool, include_full_log: bool
) -> dict[str, Any]:
    event = verdict.event
    alert: dict[str, Any] = {"timestamp": format_local_time(event.at)}
    if include_rule and verdict.rule is not None:
        alert["rule"] = build_rule_object(verdict, verdict.rule, context)
    agentless = build_agentless_object(event)
    if agentless is None:
        alert["agent"] = build_agent_object(event, context)
    alert["manager"] = {"name": context.manager_name}
    alert["id"] = alert_id
    if context.cluster_name is not None:
        alert["cluster"] = {"name": context.cluster_name}
        if context.node_name is not None:
            alert["cluster"]["node"] = context.node_name
    if len(verdict.previous) > 1 and verdict.previous[1]:
        alert["previous_output"] = decode_log_text(b"\n".join(verdict.previous))
    if include_full_log:
        alert["full_log"] = decode_log_text(event.full_log)
    if event.extra is not None:
        alert["syscheck"] = dict(event.extra)
    _add_decoder_fields(alert, verdict)
    alert["location"] = decode_log_text(location_without_agent(event))
    if agentless is not None:
        alert["agentless"] = agentless
    return alert


def _add_decoder_fields(alert: dict[str, Any], verdict: Verdict) -> None:
    event = verdict.event
    header = build_predecoder_object(event)
    is_first = "program_name" in header or "timestamp" in header
    if is_first:
        alert["predecoder"] = header
    alert["decoder"] = build_decoder_object(event.decoder)
    if verdict.previous_log is not None:
        alert["previous_log"] = decode_log_text(verdict.previous_log)
    if event.extra is None and (data := build_data_object(event)):
        alert["data"] = data
    if header and not is_first:
        alert["predecoder"] = header


def format_local_time(unix_time: float) -> str:
    """Format a Unix time as local time with truncated milliseconds, such as `2026-11-25T03:19:03.666+0000`."""
    text = time.strftime("%Y-%m-%dT%H:%M:%S%z", time.localtime(int(unix_time)))
    return f"{text[:-5]}.{millisecond_part(unix_time):03d}{text[-5:]}"


def millisecond_part(unix_time: float) -> int:
    """Return the millisecond part (0 to 999) of a Unix time, truncated.

    The time is first rounded to microseconds, so that floating-point error cannot lower the result.
    """
    return min(round((unix_time - int(unix_time)) * 1_000_000), 999_999) // 1_000


def build_rule_object(verdict: Verdict, rule_info: RuleInfo, context: Context) -> dict[str, Any]:
    """Build the `rule` object of an alert. A level of 0 is omitted."""
    rule: dict[str, Any] = {}
    if rule_info.level:
        rule["level"] = rule_info.level
    rule["description"] = decode_log_text(verdict.description)
    rule["id"] = str(rule_info.id)
    if rule_info.mitre is not None and (mitre := context.mitre(rule_info.mitre)) is not None:
        rule["mitre"] = mitre
    if rule_info.cve is not None:
        rule["cve"] = decode_log_text(rule_info.cve)
    if rule_info.info is not None:
        rule["info"] = decode_log_text(rule_info.info)
    if rule_info.frequency is not None:
        rule["frequency"] = rule_info.frequency
    if rule_info.shows_counter:
        rule["firedtimes"] = verdict.fired_times
    rule["mail"] = rule_info.is_mailed
    rule.update(_split_groups_and_compliance_tags(rule_info.groups))
    if has_event_compliance_data(verdict, rule_info):
        _add_event_compliance_to_rule_object(rule, verdict.event)
    if verdict.layer:
        rule["layer"] = verdict.layer
    if rule_info.matches:
        rule["sigma"] = [_build_sigma_match_object(match) for match in rule_info.matches]
    return rule


def _build_sigma_match_object(match: SigmaMatch) -> dict[str, Any]:
    """Build the entry of an alert's `rule.sigma` list for one matching Sigma rule.

    It names the rule's author, as the license of the public Sigma rules requires.
    """
    entry = {"id": str(match.id), "level": match.level, "description": match.title, "uuid": match.uuid}
    return {**entry, "author": match.author} if match.author else entry


def has_event_compliance_data(verdict: Verdict, rule_info: RuleInfo) -> bool:
    """Return True if the event itself carries compliance data, as rootcheck and SCA events do."""
    decoder = verdict.event.decoder
    is_assessment = decoder is not None and decoder.name == b"sca"
    return is_assessment or (
        rule_info.groups.find(b"rootcheck") >= 0 and b"rootcheck" in rule_info.groups.split(b",")
    )


def _add_event_compliance_to_rule_object(rule: dict[str, Any], event: Event) -> None:
    """Add the event's own compliance data to the alert's `rule` object.

    The data comes from tags in a rootcheck log (`{PCI_DSS: 2.2, 2.2.1}`) or from the fields of an SCA event.
    """
    if "rootcheck" in rule["groups"]:
        for match in _COMPLIANCE_MARK.finditer(event.full_log):
            values = [value.strip() for value in match[2].decode("ascii").split(",")]
            rule[match[1].decode("ascii").lower()] = values
    for name, value in event.dynamic:
        standard = name.removeprefix(_COMPLIANCE_PREFIX)
        if standard != name and b"." not in standard:  # an indexer would read a dot as a nested object
            listed = rule.setdefault(decode_log_text(standard), [])
            if isinstance(listed, list):
                listed += [part.strip() for part in decode_log_text(value).split(",")]


def _split_groups_and_compliance_tags(groups_text: bytes) -> dict[str, list[str]]:
    """Split a rule's comma-separated groups into `groups` and one list per compliance standard, in order of first
    appearance.
    """
    groups: list[str] = []
    standards: dict[str, list[str]] = {}
    for group in decode_log_text(groups_text[:_MAX_GROUP_BYTES]).split(","):
        standard = next((name for name in _COMPLIANCE if group.startswith(name + "_")), None)
        if standard is not None:
            standards.setdefault(standard, []).append(group[len(standard) + 1 :])
        elif group:
            groups.append(group)
    return {"groups": groups, **standards}


def build_agent_object(event: Event, context: Context) -> dict[str, Any]:
    """Build the `agent` object of an alert: id, name, IP address and labels."""
    agent_id = decode_log_text(event.agent_id)
    agent: dict[str, Any] = {"id": agent_id}
    location = decode_log_text(event.location)
    if agent_id == "000":
        agent["name"] = context.manager_name
    elif location.startswith("("):
        agent["name"] = decode_log_text(event.hostname)
    address = context.agent_ip(agent_id)
    if address is None and (match := _AGENT_PLACE.match(location)):
        address = match["ip"]
    if address and address != "any":
        agent["ip"] = address
    labels = context.labels(agent_id)
    if labels is not None:
        nested = NestedFields()
        for name, value in labels:
            nested.add(name, value)
        agent["labels"] = nested.members
    return agent


def build_agentless_object(event: Event) -> dict[str, str] | None:
    """Build the `agentless` object (script, user, host) of an alert, or return None if the event is not from an
    agentless host.
    """
    if event.agent_id != b"000" or not event.location.startswith(b"("):
        return None
    match = _AGENTLESS.match(decode_log_text(event.location))
    return match.groupdict() if match else None


def location_without_agent(event: Event) -> bytes:
    """Return the event's location without the prefix that names the agent or agentless host."""
    if event.agent_id == LOCAL_AGENT and build_agentless_object(event) is None:
        return event.location
    _, separator, source = event.location.partition(b">")
    return source if separator else event.location


def build_predecoder_object(event: Event) -> dict[str, str]:
    """Build the `predecoder` object of an alert: program name, timestamp and host name. It may be empty."""
    header: dict[str, str] = {}
    if event.program_name is not None:
        header["program_name"] = decode_log_text(event.program_name)
    if event.timestamp is not None:
        header["timestamp"] = decode_log_text(event.timestamp)
    hostname = predecoder_hostname_for_alert(event.full_log, event.header_host)
    if hostname is not None:
        header["hostname"] = decode_log_text(hostname)
    return header


def build_decoder_object(decoder_info: DecoderInfo | None) -> dict[str, Any]:
    """Build the `decoder` object of an alert. It is empty if no decoder matched."""
    if decoder_info is None:
        return {}
    decoder: dict[str, Any] = {}
    if decoder_info.accumulates:
        decoder["accumulate"] = 1
    if decoder_info.parent is not None:
        decoder["parent"] = decode_log_text(decoder_info.parent)
    decoder["name"] = decode_log_text(decoder_info.name)
    if decoder_info.fts_comment is not None:
        decoder["ftscomment"] = decode_log_text(decoder_info.fts_comment)
    return decoder


def build_data_object(event: Event) -> dict[str, Any]:
    """Build the `data` object of an alert: static fields, then dynamic fields nested by their dotted names.

    It may be empty.
    """
    static = event.static
    members = (
        {name: decode_log_text(static[name]) for name in STATIC_FIELDS if name in static} if static else {}
    )
    if event.dynamic:
        put = NestedFields(members).add_at_path
        for raw, value in event.dynamic:
            if value or raw.startswith(b"syscheck_"):
                text = value.decode("utf-8", "surrogateescape")
                array = parse_json_array(text) if text[:1] == "[" else None
                put(parse_field_path(raw), text if array is None else array)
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
    if type(quick) is list and _has_allowed_depth_and_number_types(quick, allows_floats=False):
        return quick
    try:
        parsed = json.loads(
            text, strict=False, parse_float=_parse_number, parse_constant=_reject_nan_and_infinity
        )
    except (ValueError, RecursionError):
        return None
    return (
        parsed
        if isinstance(parsed, list) and _has_allowed_depth_and_number_types(parsed, allows_floats=True)
        else None
    )


def _has_allowed_depth_and_number_types(values: list[Any], *, allows_floats: bool) -> bool:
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
    """Parse a JSON number that has a fraction or an exponent.

    A whole value below 1e15, such as `2.0`, is returned as `int`.
    """
    number = float(digits)
    return int(number) if number.is_integer() and abs(number) < _MAX_WHOLE else number


def _reject_nan_and_infinity(name: str) -> Any:
    raise ValueError(name)


class FieldPath(NamedTuple):
    """A parsed dotted field name.

    `low` is the whole name in lower case, `leading` holds the parent parts, and `last` is the final part.

    Each parent part is paired with its lower-case path: `a.B.c` has ("a", "a") and ("B", "a.b").
    """

    low: str
    leading: tuple[tuple[str, str], ...]
    last: str


def parse_field_path(field_name: bytes) -> FieldPath:
    """Split a dynamic field's dotted name into a `FieldPath`. Short names are cached."""
    return (
        _cached_field_path(field_name)
        if len(field_name) <= MAX_CACHED_BYTES
        else _split_field_name(decode_log_text(field_name))
    )


def _split_field_name(name: str) -> FieldPath:
    low = name.lower() if name.isascii() else "".join(c.lower() if c.isascii() else c for c in name)
    *parts, last = name.split(".")
    leading, end = [], -1
    for part in parts:
        end += 1 + len(part)
        leading.append((part, low[:end]))
    return FieldPath(low, tuple(leading), last)


@lru_cache(maxsize=16_384)
def _cached_field_path(field_name: bytes) -> FieldPath:
    """Split a dotted field name, with caching, because a decoder produces the same few names for all events."""
    return _split_field_name(decode_log_text(field_name))


class NestedFields:
    """Builds a nested dictionary from dotted field names.

    A name is ignored if it already exists, or if one of its parents holds a plain value.

    Names are compared without the case of ASCII letters. `members` is the whole object.
    """

    def __init__(self, members: dict[str, Any] | None = None) -> None:
        self.members: dict[str, Any] = members if members is not None else {}
        self._taken: dict[str, dict[str, Any] | None] = dict.fromkeys(self.members)

    def add(self, name: str, value: Any) -> None:
        """Insert `value` at the dotted `name`, creating the parent objects."""
        self.add_at_path(_split_field_name(name), value)

    def add_at_path(self, path: FieldPath, value: Any) -> None:
        """Insert `value` at an already parsed field path, creating the parent objects."""
        low, leading, last = path
        taken = self._taken
        if low in taken:
            return
        into: dict[str, Any] | None = self.members
        if leading:
            into = taken.get(leading[-1][1]) or self._get_or_create_parent(leading)
            if into is None:
                return
        assert into is not None
        into[last] = value
        taken[low] = None

    def _get_or_create_parent(self, parent_parts: tuple[tuple[str, str], ...]) -> dict[str, Any] | None:
        """Return the nested object at `parent_parts`, creating missing levels.

        Returns None if a plain value is in the way.
        """
        into = self.members
        for part, path in parent_parts:
            if path in self._taken:
                below = self._taken[path]
                if below is None:
                    return None
            else:
                below = into[part] = {}
                self._taken[path] = below
            into = below
        return into
