"""Records each successful command that changes something, and returns the journal to tools."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any

from garrison.cluster.audit.changes import MAX_ABOUT, AuditEntry, Kind
from garrison.cluster.audit.entries import describe_command
from garrison.cluster.audit.store import AuditLog
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.rpc.status import ListChanges
from garrison.coordination.dispatcher import handler
from garrison.core.clock import Clock
from garrison.core.log import printable
from garrison.core.rpc import A, Request

Describer = Callable[[Any, Any], tuple[Kind, str] | None]
"""Takes a command and its answer, as `entries.describe_command` does."""


class AuditCommands:
    """Reads and writes the audit log. `describers` know the commands of features outside the cluster."""

    def __init__(
        self,
        deps: CommandDependencies,
        audit_log: AuditLog,
        clock: Clock,
        describers: Sequence[Describer] = (),
    ) -> None:
        self._deps = deps
        self._audit_log = audit_log
        self._clock = clock
        self._describers: Sequence[Describer] = (describe_command, *describers)

    @handler
    async def _list_changes(self, request: ListChanges) -> Sequence[AuditEntry]:
        return await self._audit_log.read()

    async def note(self, kind: Kind, about: str, who: str) -> None:
        """Record a change that was not made by a command."""
        await self._audit_log.note(self._build_entry(who, kind, printable(about, 250)[:MAX_ABOUT]))

    async def run(self, request: Request[A], who: str) -> A:
        """Return the answer to a command, and record its change under the account `who`."""
        answer = await self._deps.dispatcher.run(request, who)
        for describe in self._describers:
            if (entry := describe(request, answer)) is not None:
                await self._audit_log.note(self._build_entry(who, *entry))
        return answer

    def _build_entry(self, who: str, kind: Kind, about: str) -> AuditEntry:
        return AuditEntry(
            at=self._clock.now().timestamp(),
            who=printable(who, 100)[:128],
            node=self._deps.link.node_name,
            kind=kind,
            about=about,
        )
