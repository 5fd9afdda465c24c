"""Decoders written in code: JSON, name=value, CEF, audit, SonicWall, PF, Symantec Web Security, forwarded alerts. Pure.

Each function gets the event, the text after the decoder's offset (None: nothing to read) and the decoder with the
options. Source: docs/protocol/decoding.md 5.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final

from garrison.analysis.decoders import cjson
from garrison.analysis.decoders.audit_text import parse_audit_arguments, parse_audit_texts
from garrison.analysis.decoders.device_formats import FieldPair, event_format_values, parse_named_values
from garrison.analysis.decoders.fields import FIELD_NAMES, Name, add_dynamic, add_field, raw_text
from garrison.analysis.decoders.members import Members
from garrison.analysis.event import FORWARDED, Event, ForwardedAlert
from garrison.analysis.patterns.languages import RegexPattern
from garrison.analysis.program import DecoderNode

Plugin = Callable[[Event, bytes | None, DecoderNode], None]

ENVELOPE: Final = "Envelope_Decoder"
"""After this plugin the analyzer runs the decoders once more, on the inner log."""

MAX_CSV_BYTES = 65_535
"""Length of a joined array, as in 4.x: longer ones are dropped."""

_JSON_STATIC = {
    "srcip": "srcip",
    "dstip": "dstip",
    "srcport": "srcport",
    "dstport": "dstport",
    "protocol": "protocol",
    "action": "action",
    "srcuser": "srcuser",
    "dstuser": "dstuser",
    "id": "id",
    "status": "status",
    "url": "url",
    "data": "data",
    "extra_data": "extra_data",
    "systemname": "system_name",
}


def decode_json(event: Event, text: bytes | None, owner: DecoderNode) -> None:
    """Add the members of a JSON object as fields; names of nested members are joined with dots."""
    if text is None:
        return
    try:
        value = cjson.parse_quickly(text)
    except cjson.NotJson as error:
        if text.startswith(b"{"):
            event.refusal = f"invalid JSON: {error}"
        return
    if type(value) is Members:
        event.replaced += value.replaced
    if isinstance(value, (dict, Members)):
        _flatten(event, value, owner)


def _flatten(event: Event, value: Any, owner: DecoderNode) -> None:
    """Add all members as fields, in the order of the text. An own stack replaces recursion."""
    outer: list[tuple[Iterator[tuple[str, Any]], str, dict[str, Name]]] = []
    members, prefix, known = _iter_members(value), "", FIELD_NAMES.at("")
    while True:
        for name, member in members:
            kind = type(member)
            if kind is str:
                shown = member
            elif kind is dict or kind is Members:
                outer.append((members, prefix, known))
                members, prefix = _iter_members(member), f"{prefix}{name}."
                known = FIELD_NAMES.at(prefix)
                break
            else:
                other = _format_member(member, owner)
                if other is None:
                    continue
                shown = other
            if prefix or not _fill_static(event, name, shown):
                add_field(event, known.get(name) or FIELD_NAMES.add(known, prefix, name), raw_text(shown))
        else:
            if not outer:
                return
            members, prefix, known = outer.pop()


def _iter_members(value: Any) -> Iterator[tuple[str, Any]]:
    return iter(value.items() if type(value) is dict else value)


def _format_member(member: Any, owner: DecoderNode) -> str | None:
    if isinstance(member, str):
        return member
    if member is None:
        return None if owner.discards_null else "null"
    if isinstance(member, bool):
        return "true" if member else "false"
    if isinstance(member, (int, float)):
        return cjson.format_number(member)
    if owner.joins_arrays:
        return _join_elements(member) or None
    return cjson.format_array(member)


def _join_elements(values: list[Any]) -> str:
    """Return the elements separated by commas, without objects and arrays; empty if the result is too long."""
    pieces: list[str] = []
    size = 0
    for place, value in enumerate(values):
        if isinstance(value, list | dict | Members):
            continue
        shown = value if isinstance(value, str) else _shown_in_csv(value)
        piece = shown + "," if place + 1 < len(values) else shown
        size += len(piece)
        if size > MAX_CSV_BYTES:
            return ""
        pieces.append(piece)
    return "".join(pieces)


def _shown_in_csv(value: float | bool | None) -> str:
    """Return a scalar of an array. Null is always shown, because `json_null_field` does not apply inside arrays."""
    if value is None:
        return "null"
    if isinstance(value, bool):
        return "true" if value else "false"
    return cjson.format_number(value)


def _fill_static(event: Event, name: str, shown: str) -> bool:
    """Fill a static field if the name of a top-level member is one; False for all others."""
    static = _JSON_STATIC.get(name)
    if static is not None:
        event.static[static] = raw_text(shown)
    elif name == "user" and "dstuser" not in event.static:
        event.static["dstuser"] = raw_text(shown)
    else:
        return False
    return True


def decode_envelope(event: Event, text: bytes | None, owner: DecoderNode) -> None:
    """Add the members of an entry of `journalctl -o json` or of Docker's json-file log, and make its text the log."""
    decode_json(event, text, owner)
    members = event.by_name
    inner = members.get(b"message") or members.get(b"log") or b""
    event.log = inner.rstrip(b"\r\n")
    event.size = len(event.log)
    event.program_name = members.get(b"syslog_identifier") or members.get(b"_comm")


def decode_named_values(event: Event, text: bytes | None, owner: DecoderNode) -> None:
    """Add the pairs `name=value` as fields."""
    _add_pairs(event, parse_named_values(text or b""))


def decode_event_format(event: Event, text: bytes | None, owner: DecoderNode) -> None:
    """Add the header and the attributes of a CEF or LEEF event as fields."""
    pairs = event_format_values(text or b"")
    if pairs is None:
        event.refusal = "incomplete CEF or LEEF header"
    else:
        _add_pairs(event, pairs)


def _add_pairs(event: Event, pairs: Iterable[FieldPair]) -> None:
    """Add the pairs that have a value. The first of equal names counts, so that later text cannot replace a field."""
    for name, value in pairs:
        if not name or not value or value == b"N/A":
            continue
        static = "dstuser" if name == b"user" else _JSON_STATIC.get(name.lower().decode("latin-1"))
        if static is not None:
            event.static.setdefault(static, value)
        elif name.lower() not in event.by_name:
            add_dynamic(event, name, value)


_AUDIT_FIELDS = {
    b"exe": b"audit.exe",
    b"key": b"audit.key",
    b"comm": b"audit.command",
    b"cwd": b"audit.cwd",
    b"name": b"file",
}


def decode_audit(event: Event, text: bytes | None, owner: DecoderNode) -> None:
    """Add the texts of the Linux audit log that may be in hexadecimal digits, and the arguments of a new process."""
    texts = parse_audit_texts(text or b"")
    for name, field in _AUDIT_FIELDS.items():
        if name in texts:
            add_dynamic(event, field, texts[name])
    if b"exe" in texts:
        event.static["data"] = texts[b"exe"]
    if b"acct" in texts:
        event.static["dstuser"] = texts[b"acct"]
    if arguments := parse_audit_arguments(text or b""):
        add_dynamic(event, b"audit.arguments", b" ".join([b'%s="%s"' % pair for pair in arguments.items()]))


_SONIC_HEAD = RegexPattern(rb"pri=(\d) c=(\d+) m=(\d+) ")
_SONIC_ADDRESSES = RegexPattern(rb"src=(\d+.\d+.\d+.\d+):(\d+):\S+ dst=(\d+.\d+.\d+.\d+):(\d+):")
_SONIC_WEB = RegexPattern(rb"result=(\d+) dstname=(\S+) arg=(\S+)$")
_PROTOCOL = re.compile(rb"[A-Za-z0-9()\-.@_]{0,6}")
_SONIC_ACTIONS = {
    **dict.fromkeys((b"98", b"597", b"598"), b"pass"),
    **dict.fromkeys((b"36", b"37", b"38", b"173", b"174"), b"drop"),
    b"537": b"close",
}


def decode_sonicwall(event: Event, text: bytes | None, owner: DecoderNode) -> None:
    """Add the fields of a SonicWall line. Its category and message number decide the event's category."""
    event.category = "syslog"
    head = _SONIC_HEAD.extract(event.log)
    if head is None:
        return
    status, category, identity = head.captures
    event.static["status"], event.static["id"] = status, identity
    rest = event.log[head.last :]
    match = _SONIC_ADDRESSES.extract(rest)
    if match is None:
        return
    for name, value in zip(("srcip", "srcport", "dstip", "dstport"), match.captures, strict=True):
        event.static[name] = value
    tail = rest[match.last :]
    after = tail.partition(b" ")[2]
    if after.startswith(b"proto="):
        protocol = _PROTOCOL.match(after, 6)
        event.static["protocol"] = protocol[0] if protocol else b""
    if category == b"32":
        event.category = "ids"
    elif identity in _SONIC_ACTIONS:
        event.category = "firewall"
        event.static["action"] = _SONIC_ACTIONS[identity]
    elif identity == b"97":
        event.category = "squid"
        web = _SONIC_WEB.extract(after)
        if web is not None:
            event.static["id"] = web.captures[0]
            event.static["url"] = web.captures[1] + web.captures[2]


def decode_pf(event: Event, text: bytes | None, owner: DecoderNode) -> None:
    """Add the fields of a line of OpenBSD's pf."""
    rest = event.log.partition(b")")[2]
    action = {b" p": b"pass", b" b": b"block"}.get(rest[:2])
    if action is None:
        return
    event.static["action"] = action
    rest = rest.partition(b":")[2]
    source, blank, rest = rest[1:].partition(b" ") if rest.startswith(b" ") else (b"", b"", b"")
    if not blank:
        return
    _set_endpoint(event, "src", source)
    destination, colon, rest = rest[2:].partition(b":") if rest.startswith(b"> ") else (b"", b"", b"")
    if not colon:
        return
    _set_endpoint(event, "dst", destination)
    kind = rest.lstrip(b" ")[:1]
    if kind:
        event.static["protocol"] = {b"u": b"UDP", b"i": b"ICMP"}.get(kind, b"TCP")


def _set_endpoint(event: Event, side: str, address: bytes) -> None:
    """Split `192.168.2.10.16290` at the fourth dot into address and port; the port may be missing."""
    parts = address.split(b".", 4)
    event.static[f"{side}ip"] = b".".join(parts[:4])
    if len(parts) > 4:
        event.static[f"{side}port"] = parts[4]


_SYMANTEC_FIELDS = {b"10=": ("dstuser", 128), b"11=": ("srcip", 128), b"60=": ("url", 1024)}
_SYMANTEC_ID_BYTES = 9


def decode_symantec(event: Event, text: bytes | None, owner: DecoderNode) -> None:
    """Add the fields of the numbered pairs of Symantec Web Security; the first of equal numbers counts."""
    log, place = event.log, event.log.find(b",") + 1
    seen: set[str] = set()
    while 0 < place < len(log):
        name, length = _SYMANTEC_FIELDS.get(log[place : place + 3], ("", 0))
        if name and name not in seen:
            event.static[name] = log[place + 3 :].partition(b",")[0][:length]
            seen.add(name)
        elif log[place : place + 2] in (b"3=", b"2=") and "id" not in seen:
            event.static["id"] = log[place : place + _SYMANTEC_ID_BYTES]
            seen.add("id")
            place += _SYMANTEC_ID_BYTES  # the next comma is searched after these bytes, whatever they contain
        place = log.find(b",", place) + 1


_FORWARDED = re.compile(
    rb"(?:Alert Level:|ossec: Alert Level)[^;]*;(?:(?!: ).)*: (\d{1,9}) [^;]*; Location: ([^;]*);", re.DOTALL
)
_FORWARDED_PART = re.compile(rb" (?! )([^:;]*): ([^;]*);")
MAX_FORWARDED_BYTES = 4_094
"""Length of the log in a forwarded alert, as in 4.x."""


def decode_forwarded_alert(event: Event, text: bytes | None, owner: DecoderNode) -> None:
    """Read `Alert Level: 3; Rule: 5502 - Closed.; Location: gate->/var/log/x; srcip: 1.1.1.1; user: root; the log
    itself`.

    `Analyzer` decides whether this ruleset has the rule.
    """
    event.category = FORWARDED
    head = _FORWARDED.match(event.log)
    if head is None:
        return
    parts: dict[bytes, bytes] = {}
    at = head.end()
    while (part := _FORWARDED_PART.match(event.log, at)) is not None:
        parts[part[1]] = part[2]
        at = part.end()
    event.forwarded = ForwardedAlert(
        rule_id=int(head[1]),
        place=head[2],
        log=event.log[at:].lstrip(b" ")[:MAX_FORWARDED_BYTES],
        srcip=parts.get(b"srcip"),
        dstuser=parts.get(b"user"),
    )


PLUGINS: dict[str, Plugin] = {
    "JSON_Decoder": decode_json,
    "SonicWall_Decoder": decode_sonicwall,
    "PF_Decoder": decode_pf,
    "SymantecWS_Decoder": decode_symantec,
    "OSSECAlert_Decoder": decode_forwarded_alert,
    "KeyValue_Decoder": decode_named_values,
    "Audit_Decoder": decode_audit,
    "CEF_Decoder": decode_event_format,
    ENVELOPE: decode_envelope,
}
