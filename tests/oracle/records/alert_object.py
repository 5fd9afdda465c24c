"""Builds an alert as a dictionary.

    {"timestamp": ..., "rule": {...}, "agent": {...}, "manager": {...}, "id": "1795576743.0", "cluster": {...},
     "previous_output": ..., "full_log": ..., "predecoder": {...}, "decoder": {...}, "data": {...}, "location": ...}

The order of keys is part of the format. Texts are `str`, with invalid UTF-8 as `surrogateescape`;
`json_text.encode_json` restores the original bytes.
Source: docs/protocol/alerts.md 2.
"""

from __future__ import annotations

import json
import re
import time
from typing import Any, Final

import orjson

from garrison.alerts.nested_fields import NestedFields
from garrison.alerts.record import Context
from garrison.analysis.event import (
    LOCAL_AGENT,
    STATIC_FIELDS,
    DecoderInfo,
    Event,
    RuleInfo,
    SigmaMatch,
    Verdict,
)

_COMPLIANCE = ("pci_dss", "cis", "gdpr", "gpg13", "hipaa", "nist_800_53", "tsc")
_MAX_GROUP_BYTES: Final = 1023
_MAX_WHOLE = 1e15
"""Whole numbers from this size on stay floats with an exponent, because cJSON prints only 15 digits."""
_MAX_ARRAY_DEPTH: Final = 900
"""A field value with a JSON array nested deeper than this stays a string."""
_COMPLIANCE_PREFIX = b"sca.check.compliance."
_COMPLIANCE_MARK = re.compile(rb"\{([A-Za-z0-9_]*): ([A-Za-z0-9_., ]*)\}")
_AGENT_PLACE = re.compile(r"^\([^)]*\) (?P<ip>[^>]*?)->")
_AGENTLESS = re.compile(r"^\((?P<script>[^)]*)\) (?P<user>[^@]*)@(?P<host>[^-]*(?:-(?!>)[^-]*)*)->")
_SHOWN_HOST: Final = re.compile(rb"[A-Z][a-z][a-z] [ 0123][0-9] [0-9][0-9]:[0-9][0-9]:[0-9][0-9] ([^ ]+)")
_ADDRESS_NOT_SHOWN: Final = re.compile(
    rb"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]{15}[+-][0-9]{2}:[0-9]{2} [0-9]+(?:\.[0-9]+){3} "
)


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
    rule.update(split_groups_and_compliance_tags(rule_info.groups))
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


def split_groups_and_compliance_tags(groups_text: bytes) -> dict[str, list[str]]:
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
        put = NestedFields(members).add
        for raw, value in event.dynamic:
            if value or raw.startswith(b"syscheck_"):
                text = value.decode("utf-8", "surrogateescape")
                array = parse_json_array(text) if text[:1] == "[" else None
                put(decode_log_text(raw), text if array is None else array)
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


def predecoder_hostname_for_alert(full_log: bytes, header_host: bytes | None = None) -> bytes | None:
    """Return the value of `predecoder.hostname` for alerts and archives.

    `header_host` is the host in the parsed syslog header.

    If there is none, the word after a classic syslog date is used, as in Wazuh's output.
    """
    if header_host:
        return None if full_log[4:5] == b"-" and _ADDRESS_NOT_SHOWN.match(full_log) else header_host
    match = _SHOWN_HOST.match(full_log) if full_log[3:4] == b" " else None
    return None if match is None or match[1].endswith(b":") else match[1]
