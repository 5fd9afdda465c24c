"""Formats the parts of the text files that the core does not know: times, and the lines of a file integrity alert. Pure.

Control characters are escaped, and a line of a diff that looks like a line of the record gets a tab in front. The core
does the same for logs. Source: docs/protocol/alerts.md 3, 7.2.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from datetime import datetime, tzinfo
from typing import Any, Final

from garrison.alerts.rotation import MONTHS
from garrison.alerts.stored_text import encode_log_text
from garrison.core.log import FOREIGN_BYTES, printable

TEXT_END: Final = b"\n\n"
LINE_END: Final = b"\n"

_KEPT_IN_LINES: Final = FOREIGN_BYTES | set("\n\r\t")
_LONE_RETURN: Final = re.compile(rb"\r(?!\n|\Z)")
"""A lone carriage return: the text after it would hide the beginning of the line on a terminal."""
_HEADS: Final = rb"\*\* Alert|Rule: \d|Src (?:IP|Port|Location): |Dst (?:IP|Port|Location): |User: "
_LIKE_NEXT_LINE: Final = re.compile(
    rb"\n(?=\n|\Z|\d{4} [A-Z][a-z]{2} \d\d |Attributes:|What changed:|Tags:|" + _HEADS + rb")"
)
_ATTRIBUTE_LINES: Final = (
    ("perm_after", "Permissions"),
    ("win_perm_after", "Permissions"),
    ("mtime_after", "Date"),
    ("inode_after", "Inode"),
)
_DIGEST_LINES: Final = (
    ("md5_after", "MD5"),
    ("sha1_after", "SHA1"),
    ("sha256_after", "SHA256"),
    ("attrs_after", "File attributes"),
)
_AUDIT_LINES: Final = (
    ("user", "name", "User name"),
    ("login_user", "name", "Audit name"),
    ("effective_user", "name", "Effective name"),
    ("group", "name", "Group name"),
    ("process", "id", "Process id"),
    ("process", "name", "Process name"),
    ("process", "cwd", "Process cwd"),
    ("process", "parent_name", "Parent process name"),
    ("process", "ppid", "Parent process id"),
    ("process", "parent_cwd", "Parent process cwd"),
)


def format_timestamp(unix_time: float, zone: tzinfo | None = None) -> bytes:
    """Format a Unix time like `2026 Nov 25 03:22:55`, in `zone` or else in the system's time zone."""
    local = datetime.fromtimestamp(unix_time, zone)
    return f"{local.year:04d} {MONTHS[local.month - 1]} {local:%d %H:%M:%S}".encode()


def format_fim_lines(syscheck: Mapping[str, Any]) -> list[bytes]:
    """Format the attribute, audit, diff and tag lines of a file integrity alert for alerts.log.

    `syscheck` is the alert's object of that name.
    """
    lines = ["Attributes:"]
    lines += _format_fim_attribute_lines(syscheck, (("size_after", "Size"),))
    lines += _format_fim_attribute_lines(syscheck, _ATTRIBUTE_LINES)
    for name_key, id_key, title in (
        ("uname_after", "uid_after", "User"),
        ("gname_after", "gid_after", "Group"),
    ):
        if syscheck.get(name_key):
            lines.append(
                _escape_str_to_one_line(f" - {title}: {syscheck[name_key]} ({syscheck.get(id_key, '')})")
            )
    lines += _format_fim_attribute_lines(syscheck, _DIGEST_LINES)
    audit = syscheck.get("audit") or {}
    for part, key, title in _AUDIT_LINES:
        if value := (audit.get(part) or {}).get(key):
            lines.append(_escape_str_to_one_line(f" - (Audit) {title}: {value}"))
    if syscheck.get("diff"):
        diff = _escape_diff(str(syscheck["diff"]))
        lines += ["", "What changed:", diff.decode("utf-8", "surrogateescape")]
    if syscheck.get("tags"):
        lines += ["", "Tags:", *(_escape_str_to_one_line(f" - {tag}") for tag in syscheck["tags"])]
    return list(map(encode_log_text, lines))


def _escape_diff(diff: str) -> bytes:
    text = encode_log_text(diff).decode(
        "utf-8", "surrogateescape"
    )  # invalid bytes may join to a control character
    shown = encode_log_text(printable(text, None, allowed_chars=_KEPT_IN_LINES))
    return _LIKE_NEXT_LINE.sub(b"\n\t", _LONE_RETURN.sub(rb"\\x0d", shown))


def _escape_str_to_one_line(text: str) -> str:
    return printable(text, None, allowed_chars=FOREIGN_BYTES)


def _format_fim_attribute_lines(
    syscheck: Mapping[str, Any], titles: tuple[tuple[str, str], ...]
) -> list[str]:
    return [
        _escape_str_to_one_line(f" - {title}: {_format_fim_attribute_value(key, syscheck[key])}")
        for key, title in titles
        if syscheck.get(key)
    ]


def _format_fim_attribute_value(key: str, value: Any) -> str:
    if key == "mtime_after":
        return datetime.fromisoformat(str(value)).ctime()
    if key == "win_perm_after":
        return ", ".join(_format_windows_acl_entry(entry) for entry in value)
    return ", ".join(map(str, value)) if isinstance(value, list) else str(value)


def _format_windows_acl_entry(entry: Mapping[str, Any]) -> str:
    kinds = [kind for kind in ("allowed", "denied") if entry.get(kind)]
    return ", ".join(f"{entry.get('name', '')} ({kind}): {'|'.join(entry[kind])}" for kind in kinds)
