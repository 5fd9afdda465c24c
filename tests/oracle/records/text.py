"""Formats the records of alerts.log, archives.log and firewall.log. Source: docs/protocol/alerts.md 3, 7.2."""

from __future__ import annotations

import re
from typing import Final

from garrison.alerts.labels import Labels
from garrison.alerts.render import format_fim_lines
from garrison.analysis.event import Event, Verdict
from garrison.core.log import FOREIGN_BYTES, printable

KEEPALIVE_LOCATION: Final = b"ossec-keepalive"
MAX_TOKEN_BYTES: Final = 1023
"""Maximum length of each value substituted into `custom_alert_output`, as in Wazuh."""
LINE_END: Final = b"\n"

_ADDRESS_LINES: Final[tuple[tuple[str, bytes], ...]] = (
    ("srcip", b"Src IP: "),
    ("srcport", b"Src Port: "),
    ("dstip", b"Dst IP: "),
    ("dstport", b"Dst Port: "),
    ("dstuser", b"User: "),
)
_KEPT_IN_LINE: Final = FOREIGN_BYTES | {"\t"}
_KEPT_IN_LINES: Final = FOREIGN_BYTES | set("\n\r\t")
_LONE_RETURN: Final = re.compile(rb"\r(?!\n|\Z)")
"""A lone carriage return: the text after it would hide the beginning of the line on a terminal."""
_HEADS: Final = rb"\*\* Alert|Rule: \d|Src (?:IP|Port|Location): |Dst (?:IP|Port|Location): |User: "
_LIKE_FIRST_LINE: Final = re.compile(_HEADS)
_LIKE_NEXT_LINE: Final = re.compile(
    rb"\n(?=\n|\Z|\d{4} [A-Z][a-z]{2} \d\d |Attributes:|What changed:|Tags:|" + _HEADS + rb")"
)
_FIREWALL_FIELDS: Final = ("action", "protocol", "srcip", "srcport", "dstip", "dstport")
_FIREWALL_WORDS: Final = {b"DROP": b"drb", b"CLOSED": b"ct", b"ALLOW": b"apo"}


def location_with_host(event: Event) -> bytes:
    """Return the event's location with its host in front, as the plain-text logs show it: `(web01)
    10.0.0.5->/var/log/x`, or `gate->/var/log/x`.
    """
    return _escape_bytes_to_one_line(
        event.location if event.location.startswith(b"(") else event.hostname + b"->" + event.location
    )


def _escape_bytes_to_one_line(text: bytes) -> bytes:
    """Escape the line breaks and control characters in untrusted text, so that it stays on one line."""
    return _escape_unprintable_characters(text, _KEPT_IN_LINE)


def _escape_multiline(text: bytes, *, is_written_by_analyzer: bool = False) -> bytes:
    """Escape control characters in untrusted multi-line text, and indent lines that could forge a record in alerts.log.

    Pass `is_written_by_analyzer` for text that Garrison itself generated; its lines are not indented.
    """
    text = _LONE_RETURN.sub(rb"\\x0d", _escape_unprintable_characters(text, _KEPT_IN_LINES))
    return text if is_written_by_analyzer else _LIKE_NEXT_LINE.sub(b"\n\t", text)


def _escape_unprintable_characters(text: bytes, allowed_chars: frozenset[str]) -> bytes:
    shown = printable(text.decode("utf-8", "surrogateescape"), None, allowed_chars=allowed_chars)
    return shown.encode("utf-8", "surrogateescape")


def _escape_full_log(text: bytes, *, is_written_by_analyzer: bool = False) -> bytes:
    """Escape a log message for alerts.log, and also indent its first line if that could be mistaken for a record
    header.
    """
    shown = _escape_multiline(text, is_written_by_analyzer=is_written_by_analyzer)
    return b"\t" + shown if _LIKE_FIRST_LINE.match(shown) else shown


def format_alert_text(verdict: Verdict, alert_id: str, timestamp: bytes, labels: Labels = ()) -> bytes:
    """Format one record of alerts.log. `timestamp` is the event's formatted time. The verdict must have a rule."""
    rule, event = verdict.rule, verdict.event
    assert rule is not None
    mail = b" mail " if verdict.is_mailed else b""
    lines = [
        b"** Alert %s:%s - %s" % (alert_id.encode(), mail, rule.groups),
        b"%s %s" % (timestamp, location_with_host(event)),
    ]
    for label, shown in labels:
        lines.append(_escape_bytes_to_one_line(f"{label}: {shown}".encode("utf-8", "surrogateescape")))
    numbers = f"{rule.id} (level {rule.level})".encode()
    lines.append(b"Rule: %s -> '%s'" % (numbers, _escape_bytes_to_one_line(verdict.description)))
    if static := event.static:
        for key, head in _ADDRESS_LINES:
            if key in static:
                lines.append(head + _escape_bytes_to_one_line(static[key]))
    lines.append(_escape_full_log(event.full_log, is_written_by_analyzer=event.extra is not None))
    if event.extra is not None:
        lines += format_fim_lines(event.extra)
    elif event.dynamic:
        lines += _format_field_lines(event.dynamic)
    for match in rule.matches:
        text = f"sigma.{match.id}: level {match.level}: {match.title}"
        lines.append(
            _escape_bytes_to_one_line((f"{text} ({match.author})" if match.author else text).encode())
        )
    for log in verdict.previous:
        lines.append(_escape_full_log(log))
    lines.append(LINE_END)
    return LINE_END.join(lines)


def _format_field_lines(fields: list[tuple[bytes, bytes]]) -> list[bytes]:
    """Return `name: value` for each field that has a value."""
    return [
        _escape_bytes_to_one_line(name) + b": " + _escape_multiline(value) for name, value in fields if value
    ]


def format_archive_line(event: Event, timestamp: bytes) -> bytes:
    """Return one line of archives.log."""
    return b"%s %s %s\n" % (
        timestamp,
        location_with_host(event),
        _escape_multiline(event.full_log, is_written_by_analyzer=event.extra is not None),
    )


def should_archive(event: Event) -> bool:
    """Return True if the event belongs in the archives. Only agent keepalive events are excluded."""
    return event.location != KEEPALIVE_LOCATION and not event.location.endswith(b"->" + KEEPALIVE_LOCATION)


def format_firewall_line(event: Event, timestamp: bytes) -> bytes | None:
    """Format a firewall event as a line of firewall.log.

    Returns None for other events, and if the action, the protocol, an address or a port is missing.
    """
    if event.category != "firewall":
        return None
    values = [event.static.get(name) for name in _FIREWALL_FIELDS]
    if not all(values):
        return None
    action, protocol, srcip, srcport, dstip, dstport = (
        _escape_bytes_to_one_line(value or b"") for value in values
    )
    return b"%s %s %s %s %s:%s->%s:%s\n" % (
        timestamp,
        location_with_host(event),
        _normalize_firewall_action(action),
        protocol,
        srcip,
        srcport,
        dstip,
        dstport,
    )


def _normalize_firewall_action(action: bytes) -> bytes:
    lowered = action.lower()
    for normalized, initials in _FIREWALL_WORDS.items():
        if lowered[:1] in (initials[n : n + 1] for n in range(len(initials))):
            return normalized
    if b"drop" in lowered:
        return b"DROP"
    return b"ALLOW" if b"accept" in lowered or b"allow" in lowered else b"UNKNOWN"


_TOKEN: Final = re.compile(
    rb"\$(TIMESTAMP|FTELL|RULEALERT|HOSTNAME|LOCATION|RULEID|RULELEVEL|RULECOMMENT|RULEGROUP|SRCIP|DSTUSER|FULLLOG)"
)


def format_custom_alert(layout: bytes, verdict: Verdict, alert_id: str) -> bytes:
    """Format an alert with the `custom_alert_output` layout. Tokens that appear inside the log text are not expanded."""
    rule, event = verdict.rule, verdict.event
    assert rule is not None
    seconds, _, offset = alert_id.partition(".")
    values = {
        b"TIMESTAMP": seconds.encode(),
        b"FTELL": offset.encode(),
        b"RULEALERT": b"mail " if verdict.is_mailed else b"",
        b"HOSTNAME": _escape_bytes_to_one_line(event.hostname) or b"None",
        b"LOCATION": _escape_bytes_to_one_line(event.location) or b"None",
        b"RULEID": b"%d" % rule.id,
        b"RULELEVEL": b"%d" % rule.level,
        b"RULECOMMENT": _escape_bytes_to_one_line(verdict.description),
        b"RULEGROUP": rule.groups,
        b"SRCIP": _escape_bytes_to_one_line(event.static.get("srcip") or b"None"),
        b"DSTUSER": _escape_bytes_to_one_line(event.static.get("dstuser") or b"None"),
        b"FULLLOG": _escape_bytes_to_one_line(event.full_log.replace(b"\r", b"\\r").replace(b"\n", b"\\n")),
    }
    return _TOKEN.sub(lambda match: values[match[1]][:MAX_TOKEN_BYTES], layout) + LINE_END
