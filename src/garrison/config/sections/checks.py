"""Checks of values that several sections share. Pure.

Each `..._check` returns None for a valid text, else a description of valid ones.
"""

from __future__ import annotations

import ipaddress
import re

_ZONE = re.compile(r"[A-Za-z0-9_.-]{1,64}")
_AGENT_NAME = re.compile(r"(?!\.)[A-Za-z0-9._-]{2,128}")
_EXECUTABLE = re.compile(r"(?!.*\.\.)[A-Za-z0-9_][A-Za-z0-9._-]{0,99}")
_REGEX_ITEM = re.compile(r"\\[dwspDWS.t\\()$|<]|[^\\]", re.DOTALL)
_HOST_LABEL = re.compile(r"(?!-)[A-Za-z0-9_-]{1,63}(?<!-)")


def is_address(text: str) -> bool:
    """True for an IPv4 or IPv6 address, with a plain zone (`fe80::1%eth0`) or none."""
    address, percent, zone = text.partition("%")
    if percent and not _ZONE.fullmatch(zone):
        return False
    try:
        ipaddress.ip_address(address)
    except ValueError:
        return False
    return not percent or ":" in address


def is_loopback(text: str) -> bool:
    """True for an address that reaches no other host; False for every name."""
    return is_address(text) and ipaddress.ip_address(text).is_loopback


def is_network(text: str) -> bool:
    """True for an address, or a network with its bits or mask."""
    if "%" in text:
        return False
    try:
        ipaddress.ip_network(text, strict=False)
    except ValueError:
        return False
    return True


def is_host(text: str) -> bool:
    """True for an address or a host name."""
    if is_address(text):
        return True
    labels = text.removesuffix(".").split(".")
    if len(labels) > 1 and labels[-1].isdigit():
        return False  # 300.1.1.1 is an address with a typing error
    return len(text) <= 253 and all(_HOST_LABEL.fullmatch(label) for label in labels)


def is_agent_name(text: str) -> bool:
    """True for a valid agent name: 2 to 128 of `[A-Za-z0-9._-]`, without `.` at the start."""
    return _AGENT_NAME.fullmatch(text) is not None


def is_executable(text: str) -> bool:
    """True for a plain path below `active-response/bin`, with the separators of Unix or Windows."""
    return all(_EXECUTABLE.fullmatch(part) for part in re.split(r"[/\\]", text.removeprefix("./")))


def stays_in_folder(text: str) -> bool:
    """True for a path without `..`. Stock agents refuse another path for an active response too."""
    return ".." not in re.split(r"[/\\]", text)


def is_file_name(text: str) -> bool:
    """True for a name that can become the name of a file."""
    return _EXECUTABLE.fullmatch(text) is not None


def is_inside_home(text: str) -> bool:
    """True for a relative path that does not leave the home folder."""
    return (
        not text.startswith("/") and ".." not in text.split("/") and text.isprintable() and len(text) <= 256
    )


def check_regex(text: str) -> str | None:
    """Check the syntax of an OS_Regex."""
    depth = at = 0
    while at < len(text):
        item = _REGEX_ITEM.match(text, at)
        if item is None:
            return f"a valid OS_Regex, which has no escape '{text[at : at + 2]}'"
        depth += {"(": 1, ")": -1}.get(item[0], 0)
        if not 0 <= depth <= 1 or (depth and item[0] == "|"):
            return "a valid OS_Regex, with parentheses in pairs, and without '(' or '|' inside of them"
        at = item.end()
    return "a valid OS_Regex, with parentheses in pairs" if depth else None
