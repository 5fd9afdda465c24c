"""Cuts the syslog header (timestamp, host, program) off a log, at fixed positions. Pure.

    Dec 29 10:00:01 host prog[12]: text      ->  timestamp, b"host", b"prog", log b"text"

Only the listed separators are checked, because stock decoders rely on it.
Source: docs/protocol/decoding.md 2.
"""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

_BLANK: Final = 0x20
_COLON: Final = 0x3A
_DASH: Final = 0x2D
_DOT: Final = 0x2E
_SLASH: Final = 0x2F
_T: Final = 0x54
_OPEN: Final = 0x5B
_CLOSE: Final = 0x5D

PROGRAM_KEY_BYTES: Final = 12
"""Length of the sort key of `program_key`."""

_NAME: Final = re.compile(rb"[A-Za-z0-9()\-./@_]*")
_USUAL: Final = re.compile(rb"([A-Za-z0-9()\-./@_]*+) ([A-Za-z0-9()\-./@_]*+)(?:\[[0-9]++\])?+: ?+")
_DIGITS: Final = re.compile(rb"[0-9]+")
_AIX: Final = re.compile(rb"\|[a-z][A-Za-z0-9]*:[A-Za-z0-9]* ")
_SHOWN_HOST: Final = re.compile(rb"[A-Z][a-z][a-z] [ 0123][0-9] [0-9][0-9]:[0-9][0-9]:[0-9][0-9] ([^ ]+)")
_ADDRESS_NOT_SHOWN: Final = re.compile(
    rb"[0-9]{4}-[0-9]{2}-[0-9]{2}T[0-9:.]{15}[+-][0-9]{2}:[0-9]{2} [0-9]+(?:\.[0-9]+){3} "
)
"""Stock outputs show no `hostname` for these logs, so ours do not either."""


@dataclass(slots=True, init=False)
class Header:
    """The parts of a header, None for missing ones, and the log after it.

    `follows_byte` is True if the byte right before the log belongs to the header and was not cut off, unlike the colon
    of `prog:log`. It decides the position after an empty match (docs/protocol/decoding.md 3.6).
    """

    log: bytes
    timestamp: bytes | None = None
    hostname: bytes | None = None
    program_name: bytes | None = None
    follows_byte: bool = False

    def __init__(
        self,
        log: bytes,
        timestamp: bytes | None = None,
        hostname: bytes | None = None,
        program_name: bytes | None = None,
        follows_byte: bool = False,
    ) -> None:
        self.log = log
        self.timestamp = timestamp
        self.hostname = hostname
        self.program_name = program_name
        self.follows_byte = follows_byte


def cut_header(message: bytes) -> Header:
    """Return the header of `message`, by the first matching form."""
    seen = message
    if message[1:3] == b"\xc3\xa4":
        seen = b"Ma" + message[3:] + b"\0"
    length = len(message)
    if length < 17:
        return Header(message)
    cut = _date_prefix_length(seen, length)
    if cut:
        return _host_and_program(message, cut)
    return _parse_other_form(seen, message, length)


def program_key(message: bytes) -> bytes:
    """Return a sort key that groups logs of the same program: the text after the date and host of the usual header."""
    if message[3:4] == b" " and message[15:16] == b" ":
        start = message.find(b" ", 16) + 1
        return message[start : start + PROGRAM_KEY_BYTES]
    return message[:PROGRAM_KEY_BYTES]


def output_hostname(full_log: bytes, header_host: bytes | None = None) -> bytes | None:
    """Return `predecoder.hostname` of outputs. `header_host` is the host in the parsed header.

    Without it, the word after the usual date is taken, because stock outputs show that.
    """
    if header_host:
        return None if full_log[4:5] == b"-" and _ADDRESS_NOT_SHOWN.match(full_log) else header_host
    match = _SHOWN_HOST.match(full_log) if full_log[3:4] == b" " else None
    return None if match is None or match[1].endswith(b":") else match[1]


def _date_prefix_length(m: bytes, length: int) -> int:
    """Return the number of bytes to cut for the forms A to E, 0 if none matches."""
    if m[3] == _BLANK and m[6] == _BLANK and m[9] == _COLON and m[12] == _COLON and m[15] == _BLANK:
        return 16
    if length >= 24 and m[4] == _DASH and m[7] == _DASH:
        if m[10] == _BLANK and m[13] == _COLON and m[16] == _COLON and m[19] == 0x2C:
            return 24
        if length >= 33 and m[10] == _T and m[13] == _COLON and m[16] == _COLON:
            iso = _iso_prefix_length(m)
            if iso:
                return iso
    is_numbered = 0x30 <= m[0] <= 0x39
    if length >= 21 and is_numbered and m[4] == _BLANK and m[8] == _BLANK and m[11] == _BLANK:
        if m[14] == _COLON and m[17] == _COLON and m[20] == _BLANK:
            return 21
    if length >= 33 and is_numbered and m[4] == _DASH and m[7] == _DASH and m[10] == _BLANK:
        if m[13] == _COLON and m[16] == _COLON and m[19] == _DOT and m[26] in b"+-" and m[31] == _BLANK:
            return 32
    return 0


def _iso_prefix_length(m: bytes) -> int:
    if m[22] == _COLON and m[25] == _BLANK:
        return 26
    if m[19] != _DOT:
        return 0
    if m[26] == _COLON:
        return 30
    return 33 if m[29] == _COLON else 32


def _host_and_program(m: bytes, cut: int) -> Header:
    timestamp = m[: cut - 1]
    start = cut + 1 if m[cut : cut + 1] == b" " else cut
    usual = _USUAL.match(m, start)
    if usual:
        end = usual.end()
        is_cut_away = end - usual.end(2) == 1
        header = Header(m[end:], timestamp, usual[1], usual[2], not is_cut_away)
        return _without_solaris_id(header)
    name = _NAME.match(m, start)
    end = name.end() if name else start
    if m.startswith(b": ", end):
        header = Header(m[end + 2 :], timestamp, None, m[start:end], True)
        return _without_solaris_id(header)
    if m[end : end + 1] != b" ":
        return Header(m[start:], timestamp, follows_byte=start > cut)
    return _parse_program(m, end + 1, timestamp, m[start:end])


def _parse_program(m: bytes, start: int, timestamp: bytes, hostname: bytes) -> Header:
    """Parse the rarer forms of a program after a host name."""
    if hostname and m.startswith(hostname + b" ", start):
        usual = _USUAL.match(m, start)  # nginx writes the host itself, and the syslog daemon adds it again
        if usual:
            return Header(m[usual.end() :], timestamp, hostname, usual[2], True)
    name = _NAME.match(m, start)
    end = name.end() if name else start
    unchanged = Header(m[start:], timestamp, hostname)
    if m[end : end + 1] == b"[":
        digits = _DIGITS.match(m, end + 1)
        if digits and m.startswith(b"] ", digits.end()):
            header = Header(m[digits.end() + 2 :], timestamp, hostname, m[start:end], True)
            return _without_solaris_id(header)
        return unchanged
    aix = _AIX.match(m, end)
    return _parse_aix_program(m, start, aix.end(), unchanged) if aix else unchanged


def _parse_aix_program(m: bytes, start: int, at: int, header: Header) -> Header:
    name = _NAME.match(m, at)
    end = name.end() if name else at
    if m.startswith(b": ", end):
        header.program_name, header.log, header.follows_byte = m[at:end], m[end + 2 :], True
        return _without_solaris_id(header)
    digits = _DIGITS.match(m, end + 1) if m[end : end + 1] == b"[" else None
    if digits:
        header.program_name = m[at:end]
        if m.startswith(b"]: ", digits.end()):
            header.log, header.follows_byte = m[digits.end() + 3 :], True
            return _without_solaris_id(header)
        header.log = m[start:end]
        return header
    header.program_name, header.log, header.follows_byte = m[at:], m[end:], True
    return _without_solaris_id(header)


def _without_solaris_id(header: Header) -> Header:
    """Remove `[ID 123 auth.info] ` from the start of the log."""
    if header.log.startswith(b"[ID "):
        end = header.log.find(b"]")
        if end >= 0:
            header.follows_byte = True
            header.log = header.log[end + 2 :]
    return header


def _parse_other_form(m: bytes, message: bytes, length: int) -> Header:
    """Parse the forms without host and program."""
    if (
        length >= 28
        and m[3] == m[7] == m[10] == m[19] == m[24] == m[26] == _BLANK
        and m[13] == m[16] == _COLON
    ):
        return Header(message[25:], message[:24])
    if length >= 24 and m[2] == _SLASH and m[5] == _DASH and m[8] == m[11] == _COLON:
        if m[14] == _DOT and m[21] == _BLANK:
            return Header(message[23:], message[:21], follows_byte=True)
    if length >= 28 and m[2] == m[5] == _SLASH and m[10] == _DASH and m[13] == m[16] == _COLON:
        if m[19] == _DOT and m[26] == _BLANK:
            return Header(message[28:], message[:26], follows_byte=True)
    if length >= 27 and m[0] == _OPEN and m[4] == m[8] == m[11] == m[20] == _BLANK:
        if m[14] == m[17] == _COLON and m[25] == _CLOSE:
            return Header(message[27:], message[1:25], follows_byte=True)
    if length >= 26 and m[0] == _OPEN and m[1] == _T and m[5] == m[16] == _BLANK:
        if m[10] == m[13] == _DOT and m[19] == _COLON:
            return _parse_asl(message)
    if length >= 32 and m[0] == 0x31 and m[1:4].isdigit() and m[13:14].isdigit():
        if m[10] == _DOT and m[14] == _BLANK and (m[21] == _BLANK or m[22] == _BLANK):
            start = 14
            while message[start : start + 1] == b" ":
                start += 1
            return Header(message[start:], message[: start - 1])
    return Header(message)


def _parse_asl(m: bytes) -> Header:
    """Parse `[Time 2006.12.28 15:53:55 UTC] [Facility auth] [Sender sshd] [PID 483] [Message text] [Host h]`."""
    header = Header(b"", follows_byte=True)
    log_start, log_end = 25, len(m)
    has_message = False
    at = 25
    while (opening := m.find(b"[", at)) >= 0:
        at = opening + 1
        end = m.find(b"]", at)
        if m.startswith(b"Sender ", at) and header.program_name is None:
            if end < 0:
                break
            header.program_name = m[at + 7 : end]
        elif m.startswith(b"Message ", at) and not has_message:
            has_message = True
            log_start = at + 8
            log_end = end if end >= 0 else len(m)
            if end < 0:
                break
        elif m.startswith(b"Host ", at):
            if end >= 0:
                header.hostname = m[at + 5 : end]
            if not has_message and end >= 0:
                log_end = min(log_end, end)
            break
        else:
            continue
        if not has_message:
            log_end = min(log_end, end)
        at = end
    header.log = m[log_start:log_end]
    return header
