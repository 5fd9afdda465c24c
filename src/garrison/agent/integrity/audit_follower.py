"""Finds out which user and process changed a file (who-data), by adding Linux audit rules and following the auditd log.

The agent neither configures nor restarts auditd. It adds its rules with `auditctl` and removes them when it stops.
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
from garrison.agent.states.untrusted_files import open_regular_file

AUDIT_LOG = Path("/var/log/audit/audit.log")

MAX_READ_BYTES = 4 << 20
"""At most this much of the audit log's tail is read after a file change."""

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

MAX_CACHED_ENTRIES = 10_000
"""Maximum number of cached audit entries; system calls and files each have this limit."""

MAX_AGE_S = 60.0
"""Maximum age of an audit record that is attributed to a change. Audit records the opening of a file, not each write."""

_RECORD = re.compile(rb"(?:node=\S+ )?type=(SYSCALL|CWD|PATH) msg=audit\(((\d{1,12})\.\d+:\d+)\): ([^\x1d]*)")
_NO_LOGIN = 2**32 - 1
_NUMBERS = ("uid", "gid", "euid", "auid", "pid", "ppid")


def _decode_audit_value(value: str) -> str:
    try:
        return bytes.fromhex(value).decode("utf-8", "backslashreplace")
    except ValueError:
        return value.strip('"')


def _put_and_evict_oldest(cache: OrderedDict[K, T], key: K, value: T) -> None:
    cache[key] = value
    cache.move_to_end(key)
    if len(cache) > MAX_CACHED_ENTRIES:
        cache.popitem(last=False)


class WhodataCache:
    """Caches which user and process last changed each file, according to the Linux audit log.

    The two callbacks resolve user ids and group ids to names.
    """

    def __init__(self, get_user_name: Callable[[int], str], get_group_name: Callable[[int], str]) -> None:
        self._user, self._group = get_user_name, get_group_name
        self._calls: OrderedDict[bytes, dict[str, str | int]] = OrderedDict()
        self._files: OrderedDict[tuple[str, str], tuple[int, dict[str, str | int]]] = OrderedDict()

    def feed(self, line: bytes) -> None:
        """Parse one line of the audit log. Unrelated records and malformed lines are skipped."""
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
                _put_and_evict_oldest(self._calls, serial, self._parse_user_and_process(fields))
        elif (author := self._calls.get(serial)) is not None:
            if kind == b"CWD":
                author["cwd"] = _decode_audit_value(fields.get("cwd", ""))[:256]
            elif fields.get("nametype") != "PARENT":
                name = _decode_audit_value(fields.get("name", "")).rpartition("/")[2]
                _put_and_evict_oldest(self._files, (name, fields.get("inode", "")), (int(seconds), author))

    def _parse_user_and_process(self, fields: dict[str, str]) -> dict[str, str | int]:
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

    def pop_whodata_for_file(self, path: str, inode: str, unix_time: int) -> dict[str, str | int] | None:
        """Remove and return the user and process that changed this file, as the event's `audit` field.

        Returns None if there is no recent audit record.
        """
        names = (path.rpartition("/")[2], "(null)")  # calls such as fchmod have no name
        records = [record for name in names if (record := self._files.pop((name, inode), None))]
        seconds, author = max(records, key=lambda record: record[0], default=(0, None))
        return author if unix_time - seconds <= MAX_AGE_S else None


class AuditFollower:
    """Manages the agent's Linux audit rules, and reads the audit log into the who-data cache `authors`."""

    def __init__(self, warn: Callable[[str], None]) -> None:
        names = OwnerNames()
        self.authors = WhodataCache(names.user, names.group)
        self._warn = warn
        self._audited_paths: set[str] = set()
        self._position = (0, 0)
        """The audit log's inode, and the offset of its first unread line."""

    async def add_rule(self, path: str) -> None:
        """Add an audit rule that records changes at and below `path`.

        Each scan repeats this, because restarting auditd drops the rules.
        """
        if not (error_text := await _run_auditctl("-w", path)):
            self._audited_paths.add(path)
        elif "Rule exists" not in error_text:
            self._warn(f"Changes in '{path}' may lack their author, because auditctl failed: {error_text}")

    async def remove_rules(self) -> None:
        """Remove the audit rules that `add_rule` added."""
        while self._audited_paths:
            if error_text := await _run_auditctl("-W", path := self._audited_paths.pop()):
                self._warn(f"The audit rule for '{path}' was not removed: {error_text}")

    async def read_new_audit_records(self) -> None:
        """Read the new records of the audit log into the who-data cache."""
        try:
            await asyncio.to_thread(self._read_rotated_and_current_audit_log)
        except OSError as error:
            self._warn(f"Changes lack their author, because the audit log cannot be read: {error}")

    def _read_rotated_and_current_audit_log(self) -> None:
        rotated = AUDIT_LOG.with_name(AUDIT_LOG.name + ".1")
        was_rotated = rotated.exists() and rotated.stat().st_ino == self._position[0]
        for path in [rotated, AUDIT_LOG] if was_rotated else [AUDIT_LOG]:
            with open_regular_file(path) as file:
                self._feed_new_lines_to_whodata_cache(file)

    def _feed_new_lines_to_whodata_cache(self, file: BinaryIO) -> None:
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
    """Run `auditctl` to add (`-w`) or remove (`-W`) a watch on `path`.

    Returns the error text, or an empty string on success.
    """
    stage = CommandStage(("auditctl", option, path, "-p", "wa", "-k", AUDIT_KEY), joins_errors=True)
    try:
        output, status = await run_pipeline([stage], AUDITCTL_TIMEOUT_S)
    except OSError as error:
        return str(error)
    return "" if status == 0 else output.decode("utf-8", "replace").strip() or f"status {status}"
