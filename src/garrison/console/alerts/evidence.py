"""Selects the evidence of an alert: who did what and where. Pure.

`pages.alerts.fetch_evidence` calls it for a list of alerts, and the macro in `alerts/evidence.html` shows the result.
The tables name the fields of the starter decoders and of the public 4.x decoders. A log decides the shape of `data`,
so every field may hold any JSON value.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from itertools import islice
from typing import Any, NamedTuple

from garrison.console.alerts.rows import (
    MAX_FIELD_CHARS,
    MAX_SHOWN_CHARS,
    AlertRow,
    build_equality_query,
    format_alert_value,
    get_nested,
    reveal_direction_marks,
    to_alert_row,
    truncate_text,
)
from garrison.console.columns import FIELD_NAME
from garrison.console.entities import TextPiece, split_field_value, split_text
from garrison.console.languages import N_
from garrison.console.marks import format_place
from garrison.core.windows_values import join_field_name

MAX_SHOWN_FIELDS = 100
"""Further fields of an alert appear only in its JSON."""
MAX_DIFF_LINES = 400
MAX_SIGMA_RULES = 24
"""Further matching rules of an alert appear only in its JSON."""
MAX_HITS = 20
"""Further hits of indicators appear only in the alert's JSON."""
MAX_CONDITION_CHARS = 200
"""A longer value gets no link to the alerts with the same value."""
_MAX_DEPTH = 6

Pieces = tuple[TextPiece, ...]
_Table = Sequence[tuple[str, str]]
"""Titles, each with the fields of which the first one with a value is shown."""

_W, _G = "data.win.eventdata.", "data.gcp.protoPayload."
_LEADS: _Table = (
    (
        N_("Command line"),
        f"{_W}commandLine {_W}scriptBlockText {_W}imagePath data.command data.columns.cmdline",
    ),
    (N_("File"), "syscheck.path"),
    (N_("Request"), "data.url data.requestURI"),
    (N_("Action"), f"data.aws.eventName {_G}methodName data.office365.Operation data.github.action"),
)
_WHO: _Table = (
    (
        N_("Acting user"),
        f"data.srcuser {_W}subjectUserName {_W}sourceUser syscheck.audit.login_user.name data.user.username "
        f"data.office365.UserId data.github.actor {_G}authenticationInfo.principalEmail",
    ),
    (
        N_("User"),
        f"data.dstuser {_W}targetUserName {_W}user data.audit.acct syscheck.audit.effective_user.name "
        "syscheck.audit.user.name data.aws.userIdentity.userName data.aws.userIdentity.arn data.userPrincipalName",
    ),
    (N_("Login ID"), "data.audit.auid"),
    (
        N_("Source address"),
        f"data.srcip data.src_ip {_W}ipAddress {_W}sourceIp data.aws.sourceIPAddress data.office365.ClientIP "
        f"{_G}requestMetadata.callerIp",
    ),
    (N_("Source host"), f"{_W}workstationName data.srchost"),
    (N_("Logon type"), f"{_W}logonType"),
    (N_("Integrity level"), f"{_W}integrityLevel"),
    (N_("Client"), "data.user_agent data.aws.userAgent"),
)
_WHAT: _Table = (
    (
        N_("Program"),
        f"{_W}image {_W}newProcessName {_W}sourceImage {_W}processName data.audit.exe "
        "syscheck.audit.process.name data.image data.process predecoder.program_name",
    ),
    (
        N_("Started by"),
        f"{_W}parentCommandLine {_W}parentImage {_W}parentProcessName data.parent_image "
        "syscheck.audit.process.parent_name",
    ),
    (N_("Action"), "syscheck.event data.action data.verb data.audit.type"),
    (
        N_("Target"),
        f"{_W}targetImage {_W}targetObject {_W}targetFilename {_W}imageLoaded {_W}queryName {_W}serviceName "
        f"{_W}taskName {_W}pipeName {_W}objectName {_W}shareName syscheck.value_name data.resource "
        f"data.aws.requestParameters.userName data.aws.requestParameters.bucketName {_G}resourceName "
        "data.objectRef.name data.audit.file.name data.file data.package data.vulnerability.package.name",
    ),
    (
        N_("Value"),
        f"{_W}details {_W}grantedAccess data.alert.signature data.vulnerability.cve data.sca.check.title",
    ),
    (
        N_("Result"),
        f"data.aws.errorCode data.aws.responseElements.ConsoleLogin data.audit.res {_W}status "
        "data.sca.check.result data.result data.status",
    ),
    (N_("Succeeded"), "data.audit.success"),
    (N_("Event ID"), "data.win.system.eventID"),
)
_WHERE: _Table = (
    (N_("Agent address"), "agent.ip"),
    (N_("Destination address"), f"data.dstip data.dest_ip {_W}destinationIp"),
    (N_("Port"), f"data.dstport data.dest_port {_W}destinationPort"),
    (N_("Folder"), f"{_W}currentDirectory data.audit.cwd data.pwd syscheck.audit.process.cwd"),
    (N_("Container"), "data.container data.pod"),
    (N_("Service"), f"data.aws.eventSource {_G}serviceName data.office365.Workload"),
    (N_("Cloud account"), "data.aws.recipientAccountId data.aws.userIdentity.accountId"),
    (N_("Region"), "data.aws.awsRegion"),
    (N_("Location"), "data.win.system.channel location"),
)
_FILE_ATTRIBUTES = (
    ("size", N_("Size")),
    ("perm", N_("Permissions")),
    ("uname", N_("Owner")),
    ("gname", N_("Group")),
)
_HASHES = f"syscheck.sha256_after syscheck.sha1_after syscheck.md5_after {_W}hashes {_W}hash"

_HUNK = re.compile(r"[0-9,]{1,20}[acd]([0-9]{1,9})(?:,[0-9]{1,9})?")


class Fact(NamedTuple):
    """A value with its untranslated title."""

    title: str
    pieces: Pieces


class AlertField(NamedTuple):
    """One field of an alert. `condition` finds the alerts with the same value; it is empty if no query can."""

    name: str
    pieces: Pieces
    condition: str


class DiffLine(NamedTuple):
    """One line of a file's change. `kind` is `added`, `removed`, `note`, or `place` for a line number."""

    kind: str
    pieces: Pieces


class Hit(NamedTuple):
    """A listing at the time of an alert. `value` is the feed's entry, and `field` has the `observed` value."""

    feed: str
    value: str
    field: str
    observed: str
    age_days: str
    tags: Sequence[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class SigmaMatch:
    """A Sigma rule that matched. `false_positives` is None if the rule's notes are not available."""

    id: str
    title: str
    author: str
    explanation: str
    false_positives: Sequence[str] | None


@dataclass(frozen=True, slots=True, kw_only=True)
class Evidence:
    """An opened alert or event. `lead` stands on top; it is None if the log has that place."""

    row: AlertRow
    lead: Fact | None
    who: Sequence[Fact]
    what: Sequence[Fact]
    where: Sequence[Fact]
    places: Sequence[Fact]
    hits: Sequence[Hit]
    layer: str
    diff: Sequence[DiffLine]
    sigma: Sequence[SigmaMatch]
    log: str
    log_pieces: Pieces
    is_log_first: bool
    fields: Sequence[AlertField]
    has_more_fields: bool
    json: str


def build_evidence(
    alert: Mapping[str, Any], sigma_rules: Mapping[str, Any] | None = None, *, is_event: bool = False
) -> Evidence:
    """Return the evidence of an alert. `sigma_rules` has the API's items of its Sigma rules, by their id."""
    log, lead = truncate_text(format_alert_value(alert.get("full_log"))), _find_lead(alert)
    who, what = list(_iter_facts(alert, _WHO)), [*_iter_facts(alert, _WHAT), *_iter_details(alert)]
    fields = list(islice(_iter_fields(alert), MAX_SHOWN_FIELDS + 1))
    is_structured = log.startswith("{") and len(who) + len(what) > 1
    return Evidence(
        row=to_alert_row(alert, is_event=is_event),
        lead=lead,
        who=who,
        what=what,
        where=[*_iter_hosts(alert), *_iter_facts(alert, _WHERE)],
        places=list(_iter_places(alert)),
        hits=list(_iter_hits(alert)),
        layer=_read_field(alert, "rule.layer"),
        diff=_parse_diff(_read_field(alert, "syscheck.diff")),
        sigma=[_make_sigma_match(match, sigma_rules or {}) for match in _list_sigma_matches(alert)],
        log=log,
        log_pieces=split_text(reveal_direction_marks(log)),
        is_log_first=bool(log) and lead is None and not is_structured,
        fields=fields[:MAX_SHOWN_FIELDS],
        has_more_fields=len(fields) > MAX_SHOWN_FIELDS,
        json=truncate_text(json.dumps(alert, ensure_ascii=False, indent=2)),
    )


def list_sigma_rule_ids(alerts: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the ids of the Sigma rules that these alerts name."""
    ids = {format_alert_value(match.get("id")) for alert in alerts for match in _list_sigma_matches(alert)}
    return sorted(rule_id for rule_id in ids if re.fullmatch("[0-9]{1,6}", rule_id))


def split_shown_value(field: str, text: str, limit: int = MAX_FIELD_CHARS) -> Pieces:
    """Return a value in pieces. A mark that reverses the direction of text becomes visible."""
    text = reveal_direction_marks(text)
    return split_field_value(field, text) if len(text) <= limit else split_text(truncate_text(text, limit))


def _read_field(alert: Mapping[str, Any], field: str) -> str:
    text = format_alert_value(get_nested(alert, *field.split(".")))
    return "" if text == "-" else text


def _find_first_value(alert: Mapping[str, Any], fields: str) -> tuple[str, str]:
    return next(((field, text) for field in fields.split() if (text := _read_field(alert, field))), ("", ""))


def _iter_facts(alert: Mapping[str, Any], table: _Table) -> Iterator[Fact]:
    for title, fields in table:
        field, text = _find_first_value(alert, fields)
        if text:
            yield Fact(title, split_shown_value(field, text))


def _find_lead(alert: Mapping[str, Any]) -> Fact | None:
    """Return the command line, or else the file, the web request or the call of a cloud API."""
    if command := _join_audit_arguments(alert):
        return Fact(_LEADS[0][0], split_shown_value("", command, MAX_SHOWN_CHARS))
    for title, fields in _LEADS:
        field, text = _find_first_value(alert, fields)
        if field == "data.url":
            text = f"{_read_field(alert, 'data.protocol')} {text}".strip()
        if text:
            return Fact(title, split_shown_value(field, text, MAX_SHOWN_CHARS))
    return None


def _join_audit_arguments(alert: Mapping[str, Any]) -> str:
    """Return the command line from the arguments of the 4.x decoder, or "" if that decoder has left one out."""
    call = get_nested(alert, "data", "audit", "execve")
    if not isinstance(call, dict) or call.get("argc") != str(len(call) - 1):
        return ""
    return " ".join(format_alert_value(call.get(f"a{index}")) for index in range(len(call) - 1))


def _iter_details(alert: Mapping[str, Any]) -> Iterator[Fact]:
    """Yield the status of a web request, the changed attributes of a file, and the strongest hash."""
    if _read_field(alert, "data.url") and re.fullmatch(
        "[1-5][0-9]{2}", status := _read_field(alert, "data.id")
    ):
        yield Fact(N_("HTTP status"), (TextPiece(status),))
    for name, title in _FILE_ATTRIBUTES:
        if before := _read_field(alert, f"syscheck.{name}_before"):
            field = f"syscheck.{name}_after"
            after = split_shown_value(field, _read_field(alert, field))
            yield Fact(title, (*split_shown_value(field, before), TextPiece(" → "), *after))
    text = re.sub(r"IMPHASH=\w*", "", _find_first_value(alert, _HASHES)[1])
    if hashes := [piece for piece in split_text(text) if piece.is_entity]:
        yield Fact(N_("Hash"), (max(hashes, key=lambda piece: len(piece.text)),))


def _iter_hosts(alert: Mapping[str, Any]) -> Iterator[Fact]:
    """Yield the agent, and the host that the log names if that is another one, such as a syslog sender."""
    agent = _read_field(alert, "agent.name")
    field, named = _find_first_value(alert, "predecoder.hostname data.win.system.computer")
    is_other = named and named.lower().partition(".")[0] != agent.lower().partition(".")[0]
    if is_other:
        yield Fact(N_("Host"), split_shown_value(field, named))
    if agent:
        yield Fact(N_("Agent") if is_other else N_("Host"), split_shown_value("agent.name", agent))


def _iter_places(alert: Mapping[str, Any]) -> Iterator[Fact]:
    for member, title in (
        ("GeoLocation", N_("Source place")),
        ("DestinationGeoLocation", N_("Destination place")),
    ):
        if isinstance(place := alert.get(member), dict) and (text := format_place(place)):
            yield Fact(title, (TextPiece(_shorten(text)),))


def _iter_hits(alert: Mapping[str, Any]) -> Iterator[Hit]:
    hits = alert.get("indicators")
    for hit in hits[:MAX_HITS] if isinstance(hits, list) else ():
        if isinstance(hit, dict):
            feed, value, field, observed, age_days, tags = (_shorten(hit.get(name)) for name in Hit._fields)
            yield Hit(feed, value, field, observed, age_days, tags.split(", ") if tags else [])


def _shorten(value: Any) -> str:
    return reveal_direction_marks(truncate_text(format_alert_value(value), MAX_FIELD_CHARS))


def _parse_diff(text: str) -> list[DiffLine]:
    """Return the lines of a change in the default format of diff(1), which agents send."""
    lines = [line for line in re.split("\r?\n", truncate_text(text)) if line]
    diff = []
    for line in lines[:MAX_DIFF_LINES]:
        if hunk := _HUNK.fullmatch(line):
            diff.append(DiffLine("place", (TextPiece(hunk[1]),)))
        elif line.startswith(("<", ">")):
            kind = "removed" if line[0] == "<" else "added"
            diff.append(DiffLine(kind, split_shown_value("", line[1:].removeprefix(" "), MAX_SHOWN_CHARS)))
        elif line != "---":
            diff.append(DiffLine("note", (TextPiece(line),)))
    return diff + [DiffLine("note", (TextPiece("…"),))] * (len(lines) > MAX_DIFF_LINES)


def _list_sigma_matches(alert: Mapping[str, Any]) -> list[dict[str, Any]]:
    matches = get_nested(alert, "rule", "sigma")
    if not isinstance(matches, list):
        return []
    return [match for match in matches[:MAX_SIGMA_RULES] if isinstance(match, dict)]


def _make_sigma_match(match: Mapping[str, Any], sigma_rules: Mapping[str, Any]) -> SigmaMatch:
    rule = sigma_rules.get(rule_id := format_alert_value(match.get("id")), {})
    notes = (
        rule if rule.get("uuid") == match.get("uuid") else {}
    )  # an imported alert can have the id of another rule
    return SigmaMatch(
        id=rule_id,
        title=format_alert_value(match.get("description")),
        author=format_alert_value(match.get("author")),
        explanation=notes.get("explanation", ""),
        false_positives=notes.get("false_positives"),
    )


def _iter_fields(alert: Mapping[str, Any]) -> Iterator[AlertField]:
    """Yield the decoded fields first. The log, the diff, the hits and the Sigma matches have places of their own."""
    for top in sorted(alert, key=lambda name: name not in ("data", "syscheck")):
        for name, value in _iter_leaves(alert[top], top, 1):
            if name in ("full_log", "syscheck.diff", "rule.sigma", "indicators"):
                continue
            text = format_alert_value(value)
            is_single = not isinstance(value, dict | list) or (isinstance(value, list) and len(value) == 1)
            is_searchable = (
                is_single
                and name not in ("node", "timestamp")
                and FIELD_NAME.fullmatch(join_field_name(name))
                and len(text) <= MAX_CONDITION_CHARS
                and "\0" not in text
            )
            yield AlertField(
                reveal_direction_marks(truncate_text(name, MAX_FIELD_CHARS)),
                split_shown_value(name, text),
                build_equality_query(join_field_name(name), text) if is_searchable else "",
            )


def _iter_leaves(value: Any, path: str, depth: int) -> Iterator[tuple[str, Any]]:
    if isinstance(value, dict) and depth < _MAX_DEPTH:
        for name, child in value.items():
            yield from _iter_leaves(child, f"{path}.{name}", depth + 1)
    elif value not in (None, ""):
        yield path, value
