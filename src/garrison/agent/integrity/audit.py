"""Finds the authors of file changes in records of the Linux audit system. Pure.

    type=SYSCALL msg=audit(1766077400.120:81): … success=yes … ppid=900 pid=912 auid=1000 uid=0 … key="wazuh_fim"
    type=CWD msg=audit(1766077400.120:81): cwd="/etc"
    type=PATH msg=audit(1766077400.120:81): item=1 name="hosts" inode=4711 … nametype=NORMAL

The kernel writes a text in hex when it holds a blank or a quote, so a file name cannot forge a field. A relative name
may start at an open folder that no record names. An author is therefore found by the file's last name and its inode.
"""

from __future__ import annotations

import re
from collections import OrderedDict
from collections.abc import Callable
from typing import TypeVar

T = TypeVar("T")
K = TypeVar("K")

AUDIT_KEY = "wazuh_fim"

MAX_REMEMBERED = 10_000
"""System calls and files, each."""

MAX_AGE_S = 60.0
"""Audit records the opening of a file, not each write."""

_RECORD = re.compile(rb"(?:node=\S+ )?type=(SYSCALL|CWD|PATH) msg=audit\(((\d{1,12})\.\d+:\d+)\): ([^\x1d]*)")
_NO_LOGIN = 2**32 - 1
_NUMBERS = ("uid", "gid", "euid", "auid", "pid", "ppid")


def _text(value: str) -> str:
    try:
        return bytes.fromhex(value).decode("utf-8", "backslashreplace")
    except ValueError:
        return value.strip('"')


def _remember(table: OrderedDict[K, T], key: K, value: T) -> None:
    table[key] = value
    table.move_to_end(key)
    if len(table) > MAX_REMEMBERED:
        table.popitem(last=False)


class ChangeAuthors:
    """The newest successful system call with AUDIT_KEY for each file. `user` and `group` return the name of an id."""

    def __init__(self, user: Callable[[int], str], group: Callable[[int], str]) -> None:
        self._user, self._group = user, group
        self._calls: OrderedDict[bytes, dict[str, str | int]] = OrderedDict()
        self._files: OrderedDict[tuple[str, str], tuple[int, dict[str, str | int]]] = OrderedDict()

    def feed(self, line: bytes) -> None:
        """Take one line of the audit log; other records and broken lines are skipped."""
        if (record := _RECORD.match(line)) is None:
            return
        kind, serial, seconds, text = record.groups()
        fields = dict(word.partition("=")[::2] for word in text.decode("ascii", "replace").split())
        if kind == b"SYSCALL":
            is_ours = (
                AUDIT_KEY in _text(fields.get("key", "")).split("\x01") and fields.get("success") == "yes"
            )
            if is_ours and all(re.fullmatch(r"\d{1,10}", fields.get(name, "")) for name in _NUMBERS):
                _remember(self._calls, serial, self._author(fields))
        elif (author := self._calls.get(serial)) is not None:
            if kind == b"CWD":
                author["cwd"] = _text(fields.get("cwd", ""))[:256]
            elif fields.get("nametype") != "PARENT":
                name = _text(fields.get("name", "")).rpartition("/")[2]
                _remember(self._files, (name, fields.get("inode", "")), (int(seconds), author))

    def _author(self, fields: dict[str, str]) -> dict[str, str | int]:
        uid, gid, effective, login, pid, parent = (int(fields[name]) for name in _NUMBERS)
        return {
            "user_id": str(uid),
            "user_name": self._user(uid),
            "group_id": str(gid),
            "group_name": self._group(gid),
            "effective_uid": str(effective),
            "effective_name": self._user(effective),
            "process_id": pid,
            "ppid": parent,
            "process_name": _text(fields.get("exe", ""))[:256],
            **({} if login == _NO_LOGIN else {"audit_uid": str(login), "audit_name": self._user(login)}),
        }

    def take(self, path: str, inode: str, unix_time: int) -> dict[str, str | int] | None:
        """The member `audit` for one change of this file; None when audit told nothing."""
        names = (path.rpartition("/")[2], "(null)")  # calls such as fchmod have no name
        found = [each for name in names if (each := self._files.pop((name, inode), None))]
        seconds, author = max(found, key=lambda each: each[0], default=(0, None))
        return author if unix_time - seconds <= MAX_AGE_S else None
