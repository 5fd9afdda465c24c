"""Asks the Linux audit system to record changes in folders, and follows the log of auditd.

The agent neither configures nor restarts auditd. It adds its rules with `auditctl` and removes them at its end.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable
from pathlib import Path
from typing import BinaryIO

from garrison.agent.integrity.audit import AUDIT_KEY, ChangeAuthors
from garrison.agent.inventory.system import OwnerNames
from garrison.agent.sources.command_source import run_pipeline
from garrison.agent.sources.shared import CommandStage
from garrison.agent.states.untrusted_files import open_regular

AUDIT_LOG = Path("/var/log/audit/audit.log")

MAX_READ_BYTES = 4 << 20
"""The end of the log that is read after a change."""

AUDITCTL_TIMEOUT_S = 5.0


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
        if not (fault := await _auditctl("-w", path)):
            self._ruled.add(path)
        elif "Rule exists" not in fault:
            self._warn(f"Changes in '{path}' may lack their author, because auditctl failed: {fault}")

    async def remove_rules(self) -> None:
        """Remove the rules that this object added."""
        while self._ruled:
            if fault := await _auditctl("-W", path := self._ruled.pop()):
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
                self._read(file)

    def _read(self, file: BinaryIO) -> None:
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


async def _auditctl(option: str, path: str) -> str:
    """The reason of a failure; empty after a success."""
    stage = CommandStage(("auditctl", option, path, "-p", "wa", "-k", AUDIT_KEY), joins_errors=True)
    try:
        output, status = await run_pipeline([stage], AUDITCTL_TIMEOUT_S)
    except OSError as error:
        return str(error)
    return "" if status == 0 else output.decode("utf-8", "replace").strip() or f"status {status}"
