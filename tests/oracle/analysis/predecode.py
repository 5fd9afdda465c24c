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


_NAME: Final = re.compile(rb"[A-Za-z0-9()\-./@_]*")
_USUAL: Final = re.compile(rb"([A-Za-z0-9()\-./@_]*+) ([A-Za-z0-9()\-./@_]*+)(?>(?:\[[0-9]++\])?): ?+")
_DIGITS: Final = re.compile(rb"[0-9]+")
_AIX: Final = re.compile(rb"\|[a-z][A-Za-z0-9]*:[A-Za-z0-9]* ")


@dataclass(slots=True)
class Header:
    """A parsed syslog header and the log text after it. Timestamp, host and program are None if missing.

    `follows_byte` mirrors a Wazuh detail: it is True if the header byte just before the log text was left intact. It is
    False after `prog:log`, where the colon is cut off. It decides where decoding continues after an empty pattern match
    (docs/protocol/decoding.md 3.6).
    """

    log: bytes
    timestamp: bytes | None = None
    hostname: bytes | None = None
    program_name: bytes | None = None
    follows_byte: bool = False


def split_syslog_header(message: bytes) -> Header:
    """Split `message` into its syslog header fields and the remaining log, using the first header form that matches."""
    normalized = message
    if message[1:3] == b"\xc3\xa4":
        normalized = b"Ma" + message[3:] + b"\0"
    length = len(message)
    if length < 17:
        return Header(message)
    cut = _date_prefix_length(normalized, length)
    if cut:
        return _parse_host_and_program(message, cut)
    return _parse_non_syslog_header(normalized, message, length)


def _date_prefix_length(message: bytes, message_length: int) -> int:
    """Return the length of the timestamp at the start of a log, or 0 if there is none.

    The recognized formats are the syslog and ISO forms A to E in docs/protocol/decoding.md 2.
    """
    if (
        message[3] == _BLANK
        and message[6] == _BLANK
        and message[9] == _COLON
        and message[12] == _COLON
        and message[15] == _BLANK
    ):
        return 16
    if message_length >= 24 and message[4] == _DASH and message[7] == _DASH:
        if message[10] == _BLANK and message[13] == _COLON and message[16] == _COLON and message[19] == 0x2C:
            return 24
        if message_length >= 33 and message[10] == _T and message[13] == _COLON and message[16] == _COLON:
            iso = _iso_timestamp_prefix_length(message)
            if iso:
                return iso
    is_numbered = 0x30 <= message[0] <= 0x39
    if (
        message_length >= 21
        and is_numbered
        and message[4] == _BLANK
        and message[8] == _BLANK
        and message[11] == _BLANK
    ):
        if message[14] == _COLON and message[17] == _COLON and message[20] == _BLANK:
            return 21
    if (
        message_length >= 33
        and is_numbered
        and message[4] == _DASH
        and message[7] == _DASH
        and message[10] == _BLANK
    ):
        if (
            message[13] == _COLON
            and message[16] == _COLON
            and message[19] == _DOT
            and message[26] in b"+-"
            and message[31] == _BLANK
        ):
            return 32
    return 0


def _iso_timestamp_prefix_length(message: bytes) -> int:
    if message[22] == _COLON and message[25] == _BLANK:
        return 26
    if message[19] != _DOT:
        return 0
    if message[26] == _COLON:
        return 30
    return 33 if message[29] == _COLON else 32


def _parse_host_and_program(message: bytes, prefix_length: int) -> Header:
    timestamp = message[: prefix_length - 1]
    start = prefix_length + 1 if message[prefix_length : prefix_length + 1] == b" " else prefix_length
    usual = _USUAL.match(message, start)
    if usual:
        end = usual.end()
        is_cut_away = end - usual.end(2) == 1
        header = Header(message[end:], timestamp, usual[1], usual[2], not is_cut_away)
        return _strip_solaris_id(header)
    name = _NAME.match(message, start)
    end = name.end() if name else start
    if message.startswith(b": ", end):
        header = Header(message[end + 2 :], timestamp, None, message[start:end], True)
        return _strip_solaris_id(header)
    if message[end : end + 1] != b" ":
        return Header(message[start:], timestamp, follows_byte=start > prefix_length)
    return _parse_unusual_program_name(message, end + 1, timestamp, message[start:end])


def _parse_unusual_program_name(message: bytes, start: int, timestamp: bytes, hostname: bytes) -> Header:
    """Parse the less common forms of the program name that follows the host in a syslog header."""
    if hostname and message.startswith(hostname + b" ", start):
        usual = _USUAL.match(
            message, start
        )  # nginx writes the host itself, and the syslog daemon adds it again
        if usual:
            return Header(message[usual.end() :], timestamp, hostname, usual[2], True)
    name = _NAME.match(message, start)
    end = name.end() if name else start
    unchanged = Header(message[start:], timestamp, hostname)
    if message[end : end + 1] == b"[":
        digits = _DIGITS.match(message, end + 1)
        if digits and message.startswith(b"] ", digits.end()):
            header = Header(message[digits.end() + 2 :], timestamp, hostname, message[start:end], True)
            return _strip_solaris_id(header)
        return unchanged
    aix = _AIX.match(message, end)
    return _parse_aix_program(message, start, aix.end(), unchanged) if aix else unchanged


def _parse_aix_program(message: bytes, start: int, program_start: int, header: Header) -> Header:
    name = _NAME.match(message, program_start)
    end = name.end() if name else program_start
    if message.startswith(b": ", end):
        header.program_name, header.log, header.follows_byte = (
            message[program_start:end],
            message[end + 2 :],
            True,
        )
        return _strip_solaris_id(header)
    digits = _DIGITS.match(message, end + 1) if message[end : end + 1] == b"[" else None
    if digits:
        header.program_name = message[program_start:end]
        if message.startswith(b"]: ", digits.end()):
            header.log, header.follows_byte = message[digits.end() + 3 :], True
            return _strip_solaris_id(header)
        header.log = message[start:end]
        return header
    header.program_name, header.log, header.follows_byte = message[program_start:], message[end:], True
    return _strip_solaris_id(header)


def _strip_solaris_id(header: Header) -> Header:
    """Remove `[ID 123 auth.info] ` from the start of the log."""
    if header.log.startswith(b"[ID "):
        end = header.log.find(b"]")
        if end >= 0:
            header.follows_byte = True
            header.log = header.log[end + 2 :]
    return header


def _parse_non_syslog_header(normalized_message: bytes, message: bytes, message_length: int) -> Header:
    """Parse a header that is only a timestamp, or an Apple System Log header.

    If no form matches, the whole message is the log.
    """
    if (
        message_length >= 28
        and normalized_message[3]
        == normalized_message[7]
        == normalized_message[10]
        == normalized_message[19]
        == normalized_message[24]
        == normalized_message[26]
        == _BLANK
        and normalized_message[13] == normalized_message[16] == _COLON
    ):
        return Header(message[25:], message[:24])
    if (
        message_length >= 24
        and normalized_message[2] == _SLASH
        and normalized_message[5] == _DASH
        and normalized_message[8] == normalized_message[11] == _COLON
    ):
        if normalized_message[14] == _DOT and normalized_message[21] == _BLANK:
            return Header(message[23:], message[:21], follows_byte=True)
    if (
        message_length >= 28
        and normalized_message[2] == normalized_message[5] == _SLASH
        and normalized_message[10] == _DASH
        and normalized_message[13] == normalized_message[16] == _COLON
    ):
        if normalized_message[19] == _DOT and normalized_message[26] == _BLANK:
            return Header(message[28:], message[:26], follows_byte=True)
    if (
        message_length >= 27
        and normalized_message[0] == _OPEN
        and normalized_message[4]
        == normalized_message[8]
        == normalized_message[11]
        == normalized_message[20]
        == _BLANK
    ):
        if normalized_message[14] == normalized_message[17] == _COLON and normalized_message[25] == _CLOSE:
            return Header(message[27:], message[1:25], follows_byte=True)
    if (
        message_length >= 26
        and normalized_message[0] == _OPEN
        and normalized_message[1] == _T
        and normalized_message[5] == normalized_message[16] == _BLANK
    ):
        if normalized_message[10] == normalized_message[13] == _DOT and normalized_message[19] == _COLON:
            return _parse_apple_system_log(message)
    if (
        message_length >= 32
        and normalized_message[0] == 0x31
        and normalized_message[1:4].isdigit()
        and normalized_message[13:14].isdigit()
    ):
        if (
            normalized_message[10] == _DOT
            and normalized_message[14] == _BLANK
            and (normalized_message[21] == _BLANK or normalized_message[22] == _BLANK)
        ):
            start = 14
            while message[start : start + 1] == b" ":
                start += 1
            return Header(message[start:], message[: start - 1])
    return Header(message)


def _parse_apple_system_log(message: bytes) -> Header:
    """Parse `[Time 2006.12.28 15:53:55 UTC] [Facility auth] [Sender sshd] [PID 483] [Message text] [Host h]`."""
    header = Header(b"", follows_byte=True)
    log_start, log_end = 25, len(message)
    has_message = False
    position = 25
    while (opening := message.find(b"[", position)) >= 0:
        position = opening + 1
        end = message.find(b"]", position)
        if message.startswith(b"Sender ", position) and header.program_name is None:
            if end < 0:
                break
            header.program_name = message[position + 7 : end]
        elif message.startswith(b"Message ", position) and not has_message:
            has_message = True
            log_start = position + 8
            log_end = end if end >= 0 else len(message)
            if end < 0:
                break
        elif message.startswith(b"Host ", position):
            if end >= 0:
                header.hostname = message[position + 5 : end]
            if not has_message and end >= 0:
                log_end = min(log_end, end)
            break
        else:
            continue
        if not has_message:
            log_end = min(log_end, end)
        position = end
    header.log = message[log_start:log_end]
    return header
