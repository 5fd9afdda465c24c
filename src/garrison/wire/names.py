"""Rules for names of agents and groups, and comparison of versions. Pure.

Source: docs/protocol/agent-channel.md 2.4, 2.5, 4.2.
"""

from __future__ import annotations

import re

from garrison.core.errors import PeerError

_NAME = re.compile(r"[A-Za-z0-9_-][A-Za-z0-9._-]{1,127}")
_NOT_IN_NAME = re.compile(r"[^A-Za-z0-9._-]")
_GROUP_LIST = re.compile(r"[A-Za-z0-9.:;_\-=+!@(),]*")
_GROUP = re.compile(r"[A-Za-z0-9_.-]+")

MAX_GROUP_BYTES = 255
"""Maximum length of a group name, as in stock Wazuh managers."""

MAX_LIST_BYTES = 65535
MAX_GROUPS = 128
"""Maximum number of groups of one agent, as in stock Wazuh managers, so that both accept the same lists of groups."""

_PROHIBITED = "characters '\\/:*?\"<>|,' are prohibited"


class EnrollRefusal(PeerError):
    """An enrollment is refused; `text` follows `ERROR: ` in the reply to the agent."""

    def __init__(self, text: str) -> None:
        super().__init__("enrollment refused")
        self.text = text


def is_valid_agent_name(name: str) -> bool:
    """Return True for a valid agent name: 2 to 128 characters of `[A-Za-z0-9._-]`, not beginning with a dot."""
    return bool(_NAME.fullmatch(name))


def host_name_to_agent_name(host: str) -> str:
    """Return the host name without the characters that are invalid in an agent name. This is an agent's default name."""
    return _NOT_IN_NAME.sub("", host)


def parse_group_list(groups: str) -> tuple[str, ...]:
    """Check the syntax of a comma-separated list of groups, and return its distinct names.

    Raises `EnrollRefusal` with the message of stock Wazuh managers.

    This checks only the syntax of the list; `parse_and_validate_group_names` also checks each name.
    """
    if not groups:
        raise _invalid_group_error("Empty Group")
    shown = groups.encode()[:MAX_GROUP_BYTES].decode("utf-8", "ignore")
    if len(groups.encode()) > MAX_LIST_BYTES:
        raise _invalid_group_error(f"{shown}... multigroup is too large")
    names = groups.split(",")
    if " " in groups and len(names) > 1:
        raise _invalid_group_error(f"{shown}... white spaces are not allowed")
    if ",," in groups:
        raise _invalid_group_error(f"{shown}... consecutive ',' are not allowed")
    if not _GROUP_LIST.fullmatch(groups) or not groups.strip(","):
        raise _invalid_group_error(f"{shown}... {_PROHIBITED}")
    if groups.startswith(",") or groups.endswith(","):
        raise _invalid_group_error(f"{shown}... cannot start or end with ','")
    for name in names:
        if len(name.encode()) > MAX_GROUP_BYTES:
            raise _invalid_group_error(
                f"{name.encode()[:MAX_GROUP_BYTES].decode('utf-8', 'ignore')}... group is too large"
            )
    return tuple(dict.fromkeys(names))


def parse_and_validate_group_names(groups: str) -> tuple[str, ...]:
    """Validate a comma-separated list of groups, and return its distinct names.

    Each must be a valid folder name: `[a-zA-Z0-9_.-]`, not `.` or `..`. Raises `EnrollRefusal`.
    """
    names = parse_group_list(groups)
    for name in names:
        if not _GROUP.fullmatch(name) or name in (".", ".."):
            raise _invalid_group_error(name)
    return names


def _invalid_group_error(text: str) -> EnrollRefusal:
    return EnrollRefusal(f"Invalid group name: {text}")


def compare_versions(first: str, second: str, *, with_patch: bool = False) -> int:
    """Compare two Wazuh versions, and return -1, 0 or 1 if `first` is older than, equal to or newer than `second`.

    The major and minor numbers are compared, and the patch number too if `with_patch` is set. Only the first 9
    characters are read, and any text up to a `v` is ignored. Text without a number counts as version 0.
    """
    mine, other = _parse_version_numbers(first, with_patch), _parse_version_numbers(second, with_patch)
    return (mine > other) - (mine < other)


def _parse_version_numbers(version: str, with_patch: bool) -> tuple[int, ...]:
    text = version[:9].rpartition("v")[2]
    numbers = [int(match.group()) if (match := re.match(r"\d+", part)) else 0 for part in text.split(".")]
    numbers = ([*numbers, 0, 0, 0])[:3]
    return tuple(numbers if with_patch else numbers[:2])
