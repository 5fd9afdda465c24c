"""Decodes the quoted and hex-encoded strings in Linux audit log records. Pure.

The kernel writes a text in quotes, or in hexadecimal digits if it has a space, a quote or a byte outside ASCII. It cuts
a long argument into `a1[0]`, `a1[1]` and so on, which may continue in further EXECVE records.
Source: the Linux audit field dictionary.
"""

from __future__ import annotations

import re

_VALUE = rb'(?:"([^"]*+)"|((?>(?:[0-9A-F]{2})+))(?![^\s\x1d\']))'
_TEXT = re.compile(rb" (acct|comm|cwd|exe|key|name)=" + _VALUE)
_EXECVE = re.compile(rb"(?:^|(?<!\S)type=)EXECVE (.*?)(?= type=|$)", re.DOTALL)
_COMMAND = re.compile(rb" (?:proctitle|cmd)=" + _VALUE)
_ARGUMENT = re.compile(rb"(?<!\S)(a\d++)(?:\[\d++\])?=" + _VALUE)


def _decode_value(quoted: bytes, hex_digits: bytes) -> bytes:
    return bytes.fromhex(hex_digits.decode()).replace(b"\0", b" ") if hex_digits else quoted


def parse_audit_string_fields(log: bytes) -> dict[bytes, bytes]:
    """Return the first decoded value of each of the audit fields `acct`, `comm`, `cwd`, `exe`, `key` and `name`."""
    texts: dict[bytes, bytes] = {}
    for name, quoted, digits in _TEXT.findall(log):
        if name not in texts:
            texts[name] = _decode_value(quoted, digits)
    return texts


def parse_audit_command_line(log: bytes) -> bytes:
    """Return the command line of a PROCTITLE or USER_CMD record, or empty bytes. The kernel cuts a title at 128 bytes."""
    match = _COMMAND.search(log) if b" proctitle=" in log or b" cmd=" in log else None
    return b"" if match is None else _decode_value(*match.groups(b""))


def parse_audit_arguments(log: bytes) -> dict[bytes, bytes]:
    """Return the decoded arguments in EXECVE audit records, keyed `a0`, `a1` and so on. Split arguments are joined."""
    chunks: dict[bytes, list[bytes]] = {}
    for record in _EXECVE.findall(log) if b"EXECVE " in log else ():
        for name, quoted, digits in _ARGUMENT.findall(record):
            chunks.setdefault(name, []).append(_decode_value(quoted, digits))
    return {name: b"".join(parts) for name, parts in chunks.items()}
