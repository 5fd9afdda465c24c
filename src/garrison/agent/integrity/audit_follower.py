"""Finds the authors of file changes: sets rules of the Linux audit system, and follows the log of auditd.

The agent neither configures nor restarts auditd. It adds its rules with `auditctl` and removes them at its end.
"""

from __future__ import annotations

import asyncio
import os
import re
from collections import OrderedDict
from collections.abc import Callable
from pathlib import Path
from typing import BinaryIO, TypeVar

from garrison.agent.inventory.system import OwnerNames
from garrison.agent.sources.command_source import run_pipeline
from garrison.agent.sources.shared import CommandStage
from garrison.agent.states.untrusted_files import open_regular

AUDIT_LOG = Path("/var/log/audit/audit.log")

MAX_READ_BYTES = 4 << 20
"""The end of the log that is read after a change."""

AUDITCTL_TIMEOUT_S = 5.0


# Finds the authors of file changes in records of the Linux audit system.
#
#     type=SYSCALL msg=audit(1766077400.120:81): … success=yes … ppid=900 pid=912 auid=1000 uid=0 … key="wazuh_fim"
#     type=CWD msg=audit(1766077400.120:81): cwd="/etc"
#     type=PATH msg=audit(1766077400.120:81): item=1 name="hosts" inode=4711 … nametype=NORMAL
#
# The kernel writes a text in hex when it holds a blank or a quote, so a file name cannot forge a field. A relative name
# may start at an open folder that no record names. An author is therefore found by the file's last name and its inode.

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


def _decode_audit_value(value: str) -> str:
    try:
        return bytes.fromhex(value).decode("utf-8", "backslashreplace")
    except ValueError:
        return value.strip('"')


def _put_bounded(table: OrderedDict[K, T], key: K, value: T) -> None:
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
                AUDIT_KEY in _decode_audit_value(fields.get("key", "")).split("\x01")
                and fields.get("success") == "yes"
            )
            if is_ours and all(re.fullmatch(r"\d{1,10}", fields.get(name, "")) for name in _NUMBERS):
                _put_bounded(self._calls, serial, self._parse_author(fields))
        elif (author := self._calls.get(serial)) is not None:
            if kind == b"CWD":
                author["cwd"] = _decode_audit_value(fields.get("cwd", ""))[:256]
            elif fields.get("nametype") != "PARENT":
                name = _decode_audit_value(fields.get("name", "")).rpartition("/")[2]
                _put_bounded(self._files, (name, fields.get("inode", "")), (int(seconds), author))

    def _parse_author(self, fields: dict[str, str]) -> dict[str, str | int]:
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
            "process_name": _decode_audit_value(fields.get("exe", ""))[:256],
            **({} if login == _NO_LOGIN else {"audit_uid": str(login), "audit_name": self._user(login)}),
        }

    def take(self, path: str, inode: str, unix_time: int) -> dict[str, str | int] | None:
        """The member `audit` for one change of this file; None when audit told nothing."""
        names = (path.rpartition("/")[2], "(null)")  # calls such as fchmod have no name
        records = [record for name in names if (record := self._files.pop((name, inode), None))]
        seconds, author = max(records, key=lambda record: record[0], default=(0, None))
        return author if unix_time - seconds <= MAX_AGE_S else None


class AuditFollower:
    """The audit rules of the agent, and the `authors` that they found."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        names = OwnerNames()
        self.authors = ChangeAuthors(names.user, names.group)
        self._warn = warn
        self._ruled: set[str] = set()
        self._position = (0, 0)
        """The inode of the log, and the offset of its first unread line."""

    async def add_rule(self, path: str) -> None:
        """Have changes at and below `path` recorded. Each scan repeats this, because a restart of auditd drops rules."""
        if not (fault := await _run_auditctl("-w", path)):
            self._ruled.add(path)
        elif "Rule exists" not in fault:
            self._warn(f"Changes in '{path}' may lack their author, because auditctl failed: {fault}")

    async def remove_rules(self) -> None:
        """Remove the rules that this object added."""
        while self._ruled:
            if fault := await _run_auditctl("-W", path := self._ruled.pop()):
                self._warn(f"The audit rule for '{path}' was not removed: {fault}")

    async def catch_up(self) -> None:
        """Read the new records."""
        try:
            await asyncio.to_thread(self._read_logs)
        except OSError as error:
            self._warn(f"Changes lack their author, because the audit log cannot be read: {error}")

    def _read_logs(self) -> None:
        rotated = AUDIT_LOG.with_name(AUDIT_LOG.name + ".1")
        was_rotated = rotated.exists() and rotated.stat().st_ino == self._position[0]
        for path in [rotated, AUDIT_LOG] if was_rotated else [AUDIT_LOG]:
            with open_regular(path) as file:
                self._read_new_records(file)

    def _read_new_records(self, file: BinaryIO) -> None:
        status, (inode, offset) = os.fstat(file.fileno()), self._position
        if inode != status.st_ino or offset > status.st_size:
            offset = 0
        if status.st_size - offset > MAX_READ_BYTES:
            file.seek(status.st_size - MAX_READ_BYTES)
            file.readline()  # the rest of a line may be the text of a user
        else:
            file.seek(offset)
        *lines, unfinished = file.read(MAX_READ_BYTES).split(b"\n")
        self._position = (status.st_ino, file.tell() - len(unfinished))
        for line in lines:
            self.authors.feed(line)


async def _run_auditctl(option: str, path: str) -> str:
    """The reason of a failure; empty after a success."""
    stage = CommandStage(("auditctl", option, path, "-p", "wa", "-k", AUDIT_KEY), joins_errors=True)
    try:
        output, status = await run_pipeline([stage], AUDITCTL_TIMEOUT_S)
    except OSError as error:
        return str(error)
    return "" if status == 0 else output.decode("utf-8", "replace").strip() or f"status {status}"
