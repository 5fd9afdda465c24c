"""The plain reference for the signals of alert lines, which the core sums in `native/src/signals`."""

from __future__ import annotations

import re
from collections.abc import Iterable
from datetime import UTC, datetime
from functools import lru_cache
from hashlib import blake2b
from itertools import groupby
from typing import Any

import msgspec
from msgspec import Struct, field

from garrison.alerts.plain_alert import to_plain_line
from garrison.core.addresses import parse_ip_address
from garrison.core.decoding import convert
from garrison.core.severity import QUEUE_GROUPS
from garrison.history.search.lines import parse_alert_line
from garrison.incidents.grouping.signals import SUBJECT_SOURCES, Signal, SignalFields
from garrison.incidents.model import (
    MAX_TECHNIQUES,
    MAX_TEXT_CHARS,
    Host,
    Outcome,
    name_computer,
)

MAX_SPAN_S = 60
"""Equal alerts within one such period become one signal."""

_STATE_GROUPS = frozenset({"sca", "vulnerability-detector"})
"""These rules report a state of the host and no activity. Their findings have pages of their own."""
_FAILED_LOGIN_GROUPS = frozenset({"authentication_failed", "authentication_failures", "invalid_login"})

_OCTET = r"(?:25[0-5]|2[0-4][0-9]|1[0-9][0-9]|[1-9]?[0-9])"
_is_plain_ipv4 = re.compile(rf"(?!0\.|127\.|2[23][0-9]\.){_OCTET}(?:\.{_OCTET}){{3}}").fullmatch
"""Accepts most addresses of other hosts, faster than `ipaddress`."""


class _Mitre(Struct, frozen=True, gc=False):
    id: tuple[str, ...] = ()


class _Rule(Struct, frozen=True, gc=False):
    id: str | int
    level: int
    description: Any = ""
    groups: tuple[str, ...] = ()
    mitre: _Mitre = _Mitre()


class _Agent(Struct, frozen=True, gc=False):
    id: str = "000"
    name: str = ""
    ip: str = ""


class _Header(Struct, frozen=True, gc=False):
    hostname: str = ""


class _WindowsFields(Struct, frozen=True, gc=False, rename="camel"):
    ip_address: Any = ""
    source_ip: Any = ""
    subject_user_name: Any = ""
    target_user_name: Any = ""
    user: Any = ""


class _WindowsSystem(Struct, frozen=True, gc=False):
    computer: Any = ""


class _Windows(Struct, frozen=True, gc=False):
    system: _WindowsSystem = _WindowsSystem()
    eventdata: _WindowsFields = _WindowsFields()


class _AwsIdentity(Struct, frozen=True, gc=False, rename="camel"):
    user_name: Any = ""


class _Aws(Struct, frozen=True, gc=False):
    address: Any = field(default="", name="sourceIPAddress")
    identity: _AwsIdentity = field(default=_AwsIdentity(), name="userIdentity")


class _Data(Struct, frozen=True, gc=False):
    """The fields behind the history's columns `source.ip`, `user.name` and `source.user.name`."""

    id: Any = ""
    srcip: Any = ""
    src_ip: Any = ""
    srcuser: Any = ""
    dstuser: Any = ""
    win: _Windows = _Windows()
    aws: _Aws = _Aws()


class AlertFacts(Struct, frozen=True, gc=False):
    """The members of an alert that matter for the grouping."""

    timestamp: str
    rule: _Rule
    id: Any = ""
    agent: _Agent = _Agent()
    predecoder: _Header = _Header()
    data: _Data = _Data()


_decode_facts = msgspec.json.Decoder(AlertFacts).decode


def decode_alert_facts(line: bytes) -> AlertFacts:
    """Return the facts of one line of alerts.json. Raises `ValueError` with the reason if the line is no alert."""
    line = to_plain_line(line)
    try:
        return _decode_facts(line)
    except (ValueError, RecursionError):
        alert = parse_alert_line(line.decode("utf-8", "replace").encode())
    if alert is None:
        raise ValueError("it is no JSON object")
    data = alert.pop("data", None)
    try:
        facts = convert(alert, AlertFacts, strict=False)
    except msgspec.ValidationError as error:
        raise ValueError(str(error).replace("`", "")) from error
    # A log decides the shape of `data`, so an odd member must not hide the alert.
    members = data if isinstance(data, dict) else {}
    usable = {name: members[name] for name in _Data.__struct_fields__ if _is_usable(members, name)}
    return msgspec.structs.replace(facts, data=convert(usable, _Data))


def _is_usable(members: dict[str, Any], name: str) -> bool:
    try:
        convert({name: members[name]}, _Data)
    except (KeyError, ValueError):
        return False
    return True


def make_signal(facts: AlertFacts) -> Signal | None:
    """Return the signal of one alert, or None if the alert reports a state. Raises `ValueError` for an invalid time."""
    rule, agent, data = facts.rule, facts.agent, facts.data
    at = _parse_timestamp(facts.timestamp)
    if not _STATE_GROUPS.isdisjoint(rule.groups):
        return None
    windows = data.win.eventdata
    address = data.srcip or data.src_ip or windows.ip_address or windows.source_ip or data.aws.address
    address = _parse_address(address[:64]) if address and isinstance(address, str) else ""
    own_address = _parse_address(agent.ip[:64]) if agent.id != "000" else ""
    account = data.dstuser or windows.target_user_name or windows.user or data.aws.identity.user_name
    name = facts.predecoder.hostname if agent.id == "000" else ""
    host = Host(_cut(agent.id), _cut(name or agent.name))
    return Signal(
        host,
        _cut(str(rule.id)),
        "" if address == own_address else address,
        _cut(account or data.srcuser or windows.subject_user_name),
        max(0, min(rule.level, 16)),
        _cut(rule.description),
        _cut_techniques(rule.mitre.id),
        not _FAILED_LOGIN_GROUPS.isdisjoint(rule.groups),
        own_address,
        at,
        at,
        computer=name_computer(_cut(data.win.system.computer), host),
        outcome=_name_outcome(set(rule.groups), address not in ("", own_address), data.id),
        urgency=max((place for place, name in enumerate(QUEUE_GROUPS, 1) if name in rule.groups), default=0),
    )


def _read_subject(line: bytes, rule_id: str) -> str:
    alert = parse_alert_line(to_plain_line(line).decode("utf-8", "replace").encode())

    def read(path: str) -> Any:
        value: Any = alert
        for name in path.split("."):
            value = value.get(name) if isinstance(value, dict) else None
        return value

    scopes = [read("rule.layer"), *(read("rule.groups") or ())]
    for source in SUBJECT_SOURCES:
        if source.scopes and not any(scope in scopes for scope in source.scopes):
            continue
        values = list(map(read, source.paths))
        if source.item:
            values = sorted(item[source.item] for items in values for item in items or ())
        values = [item for value in values for item in (value if isinstance(value, list) else [value])]
        texts = (value for value in values if isinstance(value, str) and value not in ("", rule_id))
        if subject := ", ".join(text for text, _ in groupby(texts)):
            digest = blake2b(subject.encode(), digest_size=8).hexdigest()
            return subject if len(subject) <= MAX_TEXT_CHARS else f"{subject[: MAX_TEXT_CHARS - 17]}…{digest}"
    return ""


def _name_outcome(groups: set[str], has_address: bool, web_status: object) -> Outcome:
    fields = SignalFields()
    if groups.intersection(fields.entered_groups):
        return "entered"
    is_refused = isinstance(web_status, str | int) and re.fullmatch("4..|30[18]", str(web_status))
    is_failed = groups.intersection(fields.failed_groups) or (
        is_refused and groups.intersection(fields.web_groups)
    )
    return "failed" if is_failed or (has_address and groups.intersection(fields.probe_groups)) else ""


def collect_signals(
    lines: Iterable[bytes], signals: dict[tuple[object, ...], Signal] | None = None
) -> tuple[list[Signal], list[tuple[int, str]]]:
    """Return the signals of the lines in the order of their first alerts, and the malformed lines.

    A malformed line is given as its index and the reason. Empty lines are ignored. Calls that share the dict `signals`
    add to one result.
    """
    signals = {} if signals is None else signals
    malformed = []
    for index, line in enumerate(lines):
        try:
            signal = make_signal(decode_alert_facts(line))
        except ValueError as error:
            malformed += [(index, str(error))] if line.strip() else []
            continue
        if signal is None:
            continue
        signal.subject, at = _read_subject(line, signal.rule_id), signal.first_at
        key = (
            signal.host,
            signal.computer,
            signal.rule_id,
            signal.level,
            signal.subject,
            signal.address,
            signal.account,
            signal.outcome,
            at // MAX_SPAN_S,
        )
        if (earlier := signals.setdefault(key, signal)) is not signal:
            earlier.count += 1
            earlier.first_at, earlier.last_at = min(earlier.first_at, at), max(earlier.last_at, at)
    return list(signals.values()), malformed


def _cut(value: object) -> str:
    """Return a text that every encoder accepts, or "" for a value of another type."""
    if not isinstance(value, str):
        return ""
    text = value[:MAX_TEXT_CHARS]
    return text if text.isascii() else text.encode("utf-8", "replace").decode()


@lru_cache(1024)
def _cut_techniques(techniques: tuple[str, ...]) -> tuple[str, ...]:
    return tuple(map(_cut, techniques[:MAX_TECHNIQUES]))


@lru_cache(4096)
def _parse_address(text: str) -> str:
    """Return the usual form of an address that can belong to another host, or ""."""
    if _is_plain_ipv4(text):
        return text
    if (address := parse_ip_address(text)) is None:
        return ""
    return "" if address.is_loopback or address.is_unspecified or address.is_multicast else str(address)


@lru_cache(64)
def _parse_timestamp(text: str) -> float:
    try:
        moment = datetime.fromisoformat(text)
    except ValueError:
        raise ValueError("its timestamp is no ISO time") from None
    if not 1971 <= moment.year <= 2999:
        raise ValueError("its timestamp is out of range")
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()
