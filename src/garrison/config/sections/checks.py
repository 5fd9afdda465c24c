"""Validators for configuration values that several sections share. Pure.

Each `is_...` function returns a bool. `find_os_regex_syntax_problem` returns None for a valid text, and otherwise
describes the valid syntax.
"""

from __future__ import annotations

import ipaddress
import re

_ZONE = re.compile(r"[A-Za-z0-9_.-]{1,64}")
_AGENT_NAME = re.compile(r"(?!\.)[A-Za-z0-9._-]{2,128}")
_EXECUTABLE = re.compile(r"(?!.*\.\.)[A-Za-z0-9_][A-Za-z0-9._-]{0,99}")
_REGEX_ITEM = re.compile(r"\\[dwspDWS.t\\()$|<]|[^\\]", re.DOTALL)
_HOST_LABEL = re.compile(r"(?!-)[A-Za-z0-9_-]{1,63}(?<!-)")


def is_ip_address(text: str) -> bool:
    """Return True if `text` is an IPv4 or IPv6 address.

    An IPv6 address may have a simple zone name, as in `fe80::1%eth0`.
    """
    address, percent, zone = text.partition("%")
    if percent and not _ZONE.fullmatch(zone):
        return False
    try:
        ipaddress.ip_address(address)
    except ValueError:
        return False
    return not percent or ":" in address


def is_loopback(text: str) -> bool:
    """Return True if `text` is a loopback IP address. Host names, even `localhost`, give False."""
    return is_ip_address(text) and ipaddress.ip_address(text).is_loopback


def is_ip_or_network(text: str) -> bool:
    """Return True if `text` is an IP address, or a network with a prefix length or netmask."""
    if "%" in text:
        return False
    try:
        ipaddress.ip_network(text, strict=False)
    except ValueError:
        return False
    return True


def is_ip_or_host_name(text: str) -> bool:
    """Return True if `text` is an IP address or a valid host name."""
    if is_ip_address(text):
        return True
    labels = text.removesuffix(".").split(".")
    if len(labels) > 1 and labels[-1].isdigit():
        return False  # 300.1.1.1 is an address with a typing error
    return len(text) <= 253 and all(_HOST_LABEL.fullmatch(label) for label in labels)


def is_agent_name(text: str) -> bool:
    """Return True if `text` is a valid agent name: 2 to 128 characters from `[A-Za-z0-9._-]`, not starting with `.`."""
    return _AGENT_NAME.fullmatch(text) is not None


def is_valid_executable_path(text: str) -> bool:
    """Return True if `text` is a plain relative path below `active-response/bin`, with Unix or Windows separators."""
    return all(_EXECUTABLE.fullmatch(part) for part in re.split(r"[/\\]", text.removeprefix("./")))


def has_no_path_traversal(text: str) -> bool:
    """Return True if the path has no `..` component. Stock agents require the same of active response paths."""
    return ".." not in re.split(r"[/\\]", text)


def is_safe_file_name(text: str) -> bool:
    """Return True if `text` is safe to use as a file name."""
    return _EXECUTABLE.fullmatch(text) is not None


def is_inside_home(text: str) -> bool:
    """True for a relative path that does not leave the home folder."""
    return (
        not text.startswith("/") and ".." not in text.split("/") and text.isprintable() and len(text) <= 256
    )


def find_os_regex_syntax_problem(text: str) -> str | None:
    """Check the syntax of an OS_Regex. Return None if it is valid, else a description of what is expected."""
    depth = position = 0
    while position < len(text):
        item = _REGEX_ITEM.match(text, position)
        if item is None:
            return f"a valid OS_Regex, which has no escape '{text[position : position + 2]}'"
        depth += {"(": 1, ")": -1}.get(item[0], 0)
        if not 0 <= depth <= 1 or (depth and item[0] == "|"):
            return "a valid OS_Regex, with parentheses in pairs, and without '(' or '|' inside of them"
        position = item.end()
    return "a valid OS_Regex, with parentheses in pairs" if depth else None
