"""Formats the operating system description that keepalives report. Pure. The caller supplies the system's values.

    Linux |web01 |6.1.0 |#1 SMP … |x86_64 [Debian GNU/Linux|debian: 12 (bookworm)] - Wazuh v4.14.7
Source: docs/protocol/agent-channel.md 4.3.
"""

from __future__ import annotations

import re
import shlex
from dataclasses import dataclass

MAX_UNAME_BYTES = 511
"""Maximum size of the operating system description in a keepalive; Wazuh managers truncate a longer text."""

_NUMBER = re.compile(r"(?P<major>\d+)(?:\.\d+)?", re.ASCII)


@dataclass(frozen=True, slots=True, kw_only=True)
class UnameInfo:
    """The fields of `uname`."""

    sysname: str
    nodename: str
    release: str
    version: str
    machine: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Distribution:
    """Name and version of the Linux distribution."""

    name: str
    platform: str
    version: str


def parse_os_release_variables(text: str) -> dict[str, str]:
    """Return the variables of an os-release file, without their quotes."""
    values: dict[str, str] = {}
    for line in text.splitlines():
        name, equals, value = line.strip().partition("=")
        if equals and not name.startswith("#"):
            values[name] = _unquote(value)
    return values


def decode_os_release(text: str) -> Distribution | None:
    """Return the Linux distribution that an os-release file describes, or None if `NAME` or `ID` is missing."""
    values = parse_os_release_variables(text)
    version = values.get("VERSION") or values.get("VERSION_ID", "")
    codename = values.get("VERSION_CODENAME")
    if codename and "(" not in version:
        version = f"{version} ({codename})" if version else codename
    if not values.get("NAME") or not values.get("ID"):
        return None
    return Distribution(
        name=_remove_separators(values["NAME"]),
        platform=_remove_separators(values["ID"]),
        version=_remove_separators(version),
    )


def format_config_profile(distribution: Distribution | None) -> str:
    """Return the distribution's profile names for `<agent_config profile="...">`, such as `ubuntu, ubuntu22,
    ubuntu22.04`.
    """
    if distribution is None:
        return ""
    match = _NUMBER.match(distribution.version)
    names = [distribution.platform]
    if match is not None:
        names += [f"{distribution.platform}{match['major']}", f"{distribution.platform}{match[0]}"]
    return ", ".join(dict.fromkeys(names))


def _unquote(value: str) -> str:
    try:
        return "".join(shlex.split(value))
    except ValueError:
        return value.strip("\"'")


def _remove_separators(text: str) -> str:
    """Remove square brackets, vertical bars and unprintable characters, which would break the uname line of a
    keepalive.
    """
    return "".join(char for char in text if char.isprintable() and char not in "[]|")


def format_uname_line(system: UnameInfo, distribution: Distribution | None, version: str) -> str:
    """Format the first line of a keepalive, which describes the operating system.

    `version` is the protocol version, such as `v4.14.7`.
    """
    fields = [
        _remove_separators(part).replace(" - ", " ").strip()
        for part in (system.sysname, system.nodename, system.release, system.version, system.machine)
    ]
    tail = f" - Wazuh {version}"
    if distribution is None:
        head = " ".join(fields)
    else:
        head = " |".join(fields)
        tail = f" [{distribution.name}|{distribution.platform}: {distribution.version}]{tail}"
    room = MAX_UNAME_BYTES - len(tail.encode())
    return head.encode()[:room].decode("utf-8", "ignore") + tail
