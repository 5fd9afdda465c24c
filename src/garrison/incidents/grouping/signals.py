"""Reduces the lines of alerts.json to signals: the few facts that the grouping needs. Pure.

This module says which member of an alert means what. The core reads the lines and sums them, in `native/src/signals`.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated

import msgspec
from msgspec import Meta, Struct

from garrison.alerts.plain_alert import ESCAPES_MARK
from garrison.analysis.native import SignalPlan, SignalSums
from garrison.core.severity import QUEUE_GROUPS
from garrison.incidents.model import (
    MAX_LEVEL,
    MAX_TECHNIQUES,
    MAX_TEXT_CHARS,
    MIN_SEVERE_LEVEL,
    ActivityKey,
    Amount,
    Host,
    Level,
    Moment,
    Outcome,
    Text,
    Urgency,
    name_topic,
)

MAX_SPAN_S = 60
"""Equal alerts within one such period become one signal."""


class Signal(Struct, array_like=True, gc=False):
    """One or more equal alerts that are close in time. The core writes the members in this order."""

    host: Host
    rule_id: Text
    address: Text
    """The source address, or "" if the alerts name no other host."""
    account: Text
    level: Level
    description: Text
    techniques: Annotated[tuple[Text, ...], Meta(max_length=MAX_TECHNIQUES)]
    is_failed_login: bool
    own_address: Text
    """The address of the host itself, if known."""
    first_at: Moment
    last_at: Moment
    count: Amount = 1
    computer: Text = ""
    """The result of `name_computer`."""
    outcome: Outcome = ""
    customer: Text = ""
    """The master sets it and `importance_factor` from the registry, whatever a node has sent."""
    importance_factor: float = 1.0
    subject: Text = ""
    """The thing that tells these alerts from others of their rule; see SUBJECT_SOURCES."""
    urgency: Urgency = 0

    @property
    def topic(self) -> str:
        """The key of the rule with its subject."""
        return name_topic(self.rule_id, self.subject) if self.subject else self.rule_id

    @property
    def key(self) -> ActivityKey:
        """The key of the activity that counts it."""
        return self.host, self.topic, self.address

    @property
    def is_always_listed(self) -> bool:
        """True if neither routine nor a verdict may keep it out of the queue."""
        return self.level >= MIN_SEVERE_LEVEL or self.urgency > 0

    def scope_key(self, key: str) -> str:
        """Return a key that no other customer has."""
        return scope_key(self.customer, key)


def scope_key(customer: str, key: str) -> str:
    """Return a key that no other customer has. The site's own keys have no prefix."""
    return f"{customer}/{key}" if customer else key


class SubjectSource(Struct, frozen=True):
    """The members whose values together are an alert's subject. Each is a text, or a list of texts."""

    paths: tuple[str, ...]
    scopes: tuple[str, ...] = ()
    """The rule needs one of these groups or layers, if there are any."""
    item: str = ""
    """With it, a path leads to a list of objects, and this member of each counts."""


SUBJECT_SOURCES = (
    SubjectSource(
        ("data.saved_search.title", "data.saved_search.values", "data.saved_search.id"), ("garrison_search",)
    ),
    SubjectSource(("look_back.value",)),
    SubjectSource(("look_back.feed",)),
    SubjectSource(("indicators",), ("intel", "threat_intel"), "value"),
    SubjectSource(("rule.sigma",), item="id"),
    SubjectSource(("data.dstuser",), ("password_found",)),
    SubjectSource(("syscheck.path", "syscheck.value_name")),
    SubjectSource(("data.osquery.name", "data.query", "data.file"), ("osquery",)),
    SubjectSource(("data.title", "data.file"), ("rootcheck",)),
    SubjectSource(
        tuple(
            f"data.win.eventdata.{name}"
            for name in ("threat Name", "threatName", "path", "new Value", "newValue")
        ),
        ("windows_defender",),
    ),
    SubjectSource(("data.signature", "data.indicator", "data.file")),
    SubjectSource(("data.win.eventdata.threat Name", "data.win.eventdata.threatName")),
    SubjectSource(("data.win.eventdata.targetFilename", "data.win.eventdata.imageLoaded")),
    # The stock rules have no aliases, so their alerts have only the makers' names.
    SubjectSource(("data.alert.signature", "data.attack", "data.virus", "data.virustotal.source.file")),
    SubjectSource(("data.aws.type", "data.office365.Name", "data.ms-graph.title", "data.yara_rule")),
    SubjectSource(
        ("data.audit.file.name",), ("audit_watch_write", "audit_watch_read", "audit_watch_attribute")
    ),
    SubjectSource(("data.threat.indicator.name",)),
    SubjectSource(("data.id",), ("ids",)),
    SubjectSource(("data.extra_data", "data.url"), ("virus",)),
)
"""The first source with a value counts."""


class SignalFields(Struct, frozen=True, kw_only=True):
    """The dotted paths of the members that make a signal. Of several paths, the first one with a value counts."""

    timestamp: str = "timestamp"
    rule_id: str = "rule.id"
    level: str = "rule.level"
    description: str = "rule.description"
    groups: str = "rule.groups"
    techniques: str = "rule.mitre.id"
    agent_id: str = "agent.id"
    agent_name: str = "agent.name"
    own_address: str = "agent.ip"
    sender_name: str = "predecoder.hostname"
    """The host's name in an alert of agent 000."""
    addresses: tuple[str, ...] = (
        "data.srcip",
        "data.src_ip",
        "data.win.eventdata.ipAddress",
        "data.win.eventdata.sourceIp",
        "data.aws.sourceIPAddress",
    )
    """The fields behind the history's column `source.ip`."""
    accounts: tuple[str, ...] = (
        "data.dstuser",
        "data.win.eventdata.targetUserName",
        "data.win.eventdata.user",
        "data.aws.userIdentity.userName",
        "data.srcuser",
        "data.win.eventdata.subjectUserName",
    )
    """The fields behind the history's columns `user.name` and `source.user.name`."""
    computers: tuple[str, ...] = ("data.win.system.computer",)
    layer: str = "rule.layer"
    subjects: tuple[SubjectSource, ...] = SUBJECT_SOURCES
    queue_groups: tuple[str, ...] = QUEUE_GROUPS
    log: str = "data"
    """A log decides the shape of this member, so an odd value in it is ignored. Elsewhere it makes the line malformed."""
    windows: str = "data.win"
    escapes_mark: str = ESCAPES_MARK
    manager: str = "manager"
    """With `escapes_mark`, it tells if the values in `windows` are escaped; see `garrison.alerts.plain_alert`."""
    state_groups: tuple[str, ...] = ("sca", "vulnerability-detector")
    """These rules report a state of the host and no activity. Their findings have pages of their own."""
    failed_login_groups: tuple[str, ...] = (
        "authentication_failed",
        "authentication_failures",
        "invalid_login",
    )
    failed_groups: tuple[str, ...] = (
        *("authentication_failed", "authentication_failures", "win_authentication_failed", "login_denied"),
        *("access_denied", "firewall_drop", "multiple_drops", "multiple_blocks", "aws_waf_block"),
        *("connection_attempt", "port_scan", "web_scan", "spam", "multiple_spam", "too_many_failures"),
    )
    """The outcome is `failed`. `invalid_login` is missing, because the stock set also gives it to a successful login."""
    entered_groups: tuple[str, ...] = ("authentication_success", "web_attack_success")
    """The outcome is `entered`, even beside one of `failed_groups`."""
    probe_groups: tuple[str, ...] = ("recon",)
    """The outcome is `failed` if the alert has a source address. Otherwise somebody explores the host from within."""
    web_groups: tuple[str, ...] = ("web",)
    """The outcome is `failed` if `web_status` is a code that begins with one of `refusals`."""
    web_status: str = "data.id"
    refusals: tuple[str, ...] = ("4", "301", "308")
    """A permanent redirect, as from HTTP to HTTPS, runs no application."""
    span_s: float = MAX_SPAN_S
    max_level: int = MAX_LEVEL
    max_text_chars: int = MAX_TEXT_CHARS
    max_techniques: int = MAX_TECHNIQUES


SIGNAL_PLAN = SignalPlan(msgspec.msgpack.encode(SignalFields()))

_decode_signals = msgspec.msgpack.Decoder(list[Signal]).decode


def collect_signals(lines: Iterable[bytes]) -> tuple[list[Signal], list[tuple[int, str]]]:
    """Return the signals of the lines in the order of their first alerts, and the malformed lines.

    A malformed line is given as its index and the reason. Empty lines are ignored.
    """
    sums = SignalSums(SIGNAL_PLAN)
    malformed = [(index, fault[2]) for index, line in enumerate(lines) if (fault := sums.add_lines(line))]
    return _decode_signals(sums.pack()), malformed
