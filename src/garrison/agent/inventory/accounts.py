"""Reads the local users and groups for the inventory.

Only the algorithm of a password hash is reported, never the hash.

Sources: docs/protocol/host-states.md 1.1; passwd(5), group(5), shadow(5), crypt(5).
"""

from __future__ import annotations

import ctypes
from collections import defaultdict
from collections.abc import Iterator
from pathlib import Path

import psutil

from garrison.agent.inventory.tables import UNKNOWN, Columns
from garrison.agent.states.untrusted_files import read_optional_text, read_required_text
from garrison.config.sections.reading import parse_whole_number

_AGING = (
    "min_days_between_changes max_days_between_changes warning_days_before_expiration inactive_days".split()
)
_SUDO_GROUPS = {"sudo", "wheel", "admin"}


def _parse_colon_separated(text: str, field_count: int) -> list[list[str]]:
    lines = (line.split(":") for line in text.split("\n") if line[:1] not in "#+-:")
    return [fields for fields in lines if len(fields) == field_count]


def read_passwd_entries(root: Path) -> list[list[str]]:
    """Return the seven fields of each valid line of etc/passwd. Raises `OSError`."""
    return [
        entry
        for entry in _parse_colon_separated(read_required_text(root / "etc/passwd"), 7)
        if None not in map(parse_whole_number, entry[2:4])
    ]


def _read_group_entries(root: Path) -> list[list[str]]:
    return [
        entry
        for entry in _parse_colon_separated(read_required_text(root / "etc/group"), 4)
        if parse_whole_number(entry[2]) is not None
    ]


def read_groups(root: Path) -> Iterator[Columns]:
    """Yield an inventory row for each local group. Its members include the users whose primary group it is."""
    primary = defaultdict(list)
    for entry in read_passwd_entries(root):
        primary[entry[3]].append(entry[0])
    for name, _, number, members in _read_group_entries(root):
        yield {
            "group_name": name,
            "group_id": int(number),
            "group_id_signed": ctypes.c_int32(int(number)).value,
            "group_is_hidden": 0,
            "group_users": ":".join(sorted({*members.split(","), *primary[number]} - {""})) or UNKNOWN,
            "group_description": UNKNOWN,
            "group_uuid": UNKNOWN,
        }


def read_users(root: Path) -> Iterator[Columns]:
    """Yield an inventory row for each local user, with the newest login session of those who are logged in."""
    groups = defaultdict(list)
    for group in read_groups(root):
        for member in str(group["group_users"]).split(":"):
            groups[member].append(str(group["group_name"]))
    shadow = {
        record[0]: record for record in _parse_colon_separated(read_optional_text(root / "etc/shadow"), 9)
    }
    sessions = {record.name: record for record in sorted(psutil.users(), key=lambda record: record.started)}
    for name, _, uid, gid, full_name, home, shell in read_passwd_entries(root):
        row: Columns = {
            "user_name": name,
            "user_id": int(uid),
            "user_uid_signed": ctypes.c_int32(int(uid)).value,
            "user_group_id": int(gid),
            "user_group_id_signed": ctypes.c_int32(int(gid)).value,
            "user_full_name": full_name,
            "user_home": home,
            "user_shell": shell,
            "user_groups": ":".join(groups[name]) or UNKNOWN,
            "user_roles": UNKNOWN if _SUDO_GROUPS.isdisjoint(groups[name]) else "sudo",
            "user_is_hidden": 0,
            "user_is_remote": 0,
            "login_status": int(name in sessions),
        }
        if (session := sessions.get(name)) is not None:
            row |= {
                "login_type": "user",
                "login_tty": session.terminal or UNKNOWN,
                "host_ip": session.host or UNKNOWN,
                "process_pid": session.pid or 0,
                "user_last_login": int(session.started),
            }
        yield row | (_shadow_entry_to_password_columns(shadow[name]) if name in shadow else {})


def _shadow_entry_to_password_columns(shadow_entry: list[str]) -> Columns:
    secret = shadow_entry[1]
    changed, *aging, expires = (
        -1 if (days := parse_whole_number(text)) is None else days for text in shadow_entry[2:8]
    )
    parts = secret.lstrip("!").split("$")
    return {
        "user_password_status": "empty" if not secret else "locked" if secret[0] in "!*" else "active",
        "user_password_hash_algorithm": parts[1][:8] if len(parts) > 2 and not parts[0] else "",
        "user_password_last_change": max(changed, 0) * 86400.0,
        "user_password_expiration_date": max(expires * 86400, -1),
        **{f"user_password_{name}": days for name, days in zip(_AGING, aging, strict=True)},
    }
