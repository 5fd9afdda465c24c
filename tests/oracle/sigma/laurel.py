"""Converts an event of laurel, a plugin of auditd, back to audit records. Pure.

    {"ID":"1.0:7","SYSCALL":{"exe":"/usr/bin/id","PPID":{"exe":"/bin/sh"}},"EXECVE":{"ARGV":["id","a b"]}}
        ->  type=SYSCALL msg=audit(1.0:7): exe="/usr/bin/id" parent_exe="/bin/sh"
            type=EXECVE msg=audit(1.0:7): a0="id" a1=612062

The decoders, rules and Sigma sources for auditd then serve both formats. As in the kernel's log, a text with a space
or a quote becomes hexadecimal, so it cannot pose as another field. A field `type` becomes `subtype`, so it cannot
begin another record.
Source: laurel-about(7).
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Any
from urllib.parse import unquote_to_bytes

from tests.oracle.analysis.cjson import Members, Number, parse
from tests.oracle.analysis.fields import to_original_bytes

MAX_GROWTH = 16

_HEAD = re.compile(rb' ?(?:@cee: ?)?(\{ ?"ID": ?"(\d++\.\d++:\d++)")')
_NAME = re.compile(r"[\w-]++", re.ASCII)
_PLAIN = re.compile(rb"[!#-&(-~]*+")
_CONTROL = re.compile(rb"[\x00-\x1f]")
_QUOTED = frozenset(
    "acct apparmor cmd comm cwd exe key name operation parent_exe path profile AUID ID UID".split()
)


def convert_laurel_event(log: bytes) -> bytes | None:
    """Return the audit records of a laurel event, joined in one line; None for any other log."""
    head = _HEAD.match(log)
    if head is None:
        return None
    try:
        event = parse(log[head.start(1) :])
    except ValueError:  # the JSON decoder reports it
        return None
    records, room_bytes = [], MAX_GROWTH * len(log)
    for kind, content in event:
        for record in content if type(content) is list else [content]:
            if type(record) is Members and _NAME.fullmatch(kind) and kind != "PARENT_INFO":
                fields = list(_format_fields(kind, record))
                if kind == "SYSCALL":
                    if program := _find_parent_program(event, record):
                        fields.append(_format_field("parent_exe", program))
                records.append(b"type=%b msg=audit(%b): %b" % (kind.encode(), head[2], b" ".join(fields)))
                if (room_bytes := room_bytes - len(records[-1])) < 0:
                    return b""  # too long
    return b" ".join(records) or None


def _find_parent_program(event: Members, call: Members) -> str:
    """Return the path of the parent's program, or an empty text. Its place depends on laurel's version."""
    for owner, name in ((call, "PPID"), (call, "SPAWNED_BY"), (event, "PARENT_INFO")):
        if program := _as_text(_get_member(_get_object(owner, name), "exe")):
            return program
    return ""


def _format_fields(kind: str, record: Members) -> Iterator[bytes]:
    """Yield the fields of one record. Programs outside of the kernel put theirs into `msg`."""
    for name, value in (*record, *_get_object(record, "msg")):
        if name == "ARGV" and type(value) is list:
            yield from _format_arguments(kind, [_as_text(argument) for argument in value])
        elif name == "ARGV_STR" and "ARGV" not in dict(record):
            yield from _format_arguments(kind, _as_text(value).split(" "))
        elif name == "msg" and type(value) is str:  # laurel 0.5 leaves it as the kernel wrote it
            message = _CONTROL.sub(b" ", unquote_to_bytes(to_original_bytes(value)))
            yield b"msg='%b'" % message.replace(b" type=", b" subtype=")
        elif name == "denied":  # the permissions of an SELinux record
            yield b"denied"
        elif (text := _as_text(value)) and _NAME.fullmatch(name):
            yield _format_field("subtype" if name == "type" else name, text)


def _format_arguments(kind: str, arguments: list[str]) -> Iterator[bytes]:
    if kind == "PROCTITLE":
        yield b"proctitle=" + _encode_value("\0".join(arguments), is_quoted=True)
    elif kind == "EXECVE":
        for number, argument in enumerate(arguments):
            yield b"a%d=%b" % (number, _encode_value(argument, is_quoted=True))
    else:
        for number, argument in enumerate(arguments):
            yield _format_field(f"a{number}", argument)


def _format_field(name: str, text: str) -> bytes:
    is_quoted = name in _QUOTED
    if not is_quoted and text.startswith(("0x", "0o")):
        text = text[2:] if text[1] == "x" else "0" + text[2:]
    return b"%b=%b" % (name.encode(), _encode_value(text, is_quoted=is_quoted))


def _encode_value(text: str, *, is_quoted: bool) -> bytes:
    """Return a text as the kernel writes it. laurel writes `%`, `+` and unprintable bytes in percent encoding."""
    value = unquote_to_bytes(to_original_bytes(text))
    if not _PLAIN.fullmatch(value):
        return value.hex().upper().encode()
    return b'"%b"' % value if is_quoted else value


def _get_member(record: Members, name: str) -> Any:
    return next((value for own, value in record if own == name), None)


def _get_object(record: Members, name: str) -> Members:
    member = _get_member(record, name)
    return member if type(member) is Members else Members()


def _as_text(value: Any) -> str:
    if isinstance(value, Number):
        return value.text if value.text.lstrip("-").isdigit() else ""
    return value if isinstance(value, str) else ""
