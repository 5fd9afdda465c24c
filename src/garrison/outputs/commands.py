"""Answers `garrison outputs` and the console's button."""

from __future__ import annotations

from garrison.cluster.commands import CommandDependencies
from garrison.coordination.dispatcher import handler
from garrison.core.errors import Refused
from garrison.core.log import printable
from garrison.core.rpc import Acknowledged
from garrison.outputs.rpc import (
    QueuedLetters,
    ResendDeadLetters,
    ResendOwnDeadLetters,
    SendOwnTestAlert,
    SendTestAlert,
)
from garrison.outputs.service import OutputSet


class OutputCommands:
    """Sends test alerts and dead letters, here or on another node."""

    def __init__(self, deps: CommandDependencies, outputs: OutputSet) -> None:
        self._deps = deps
        self._outputs = outputs

    def _resolve_node(self, name: str) -> str:
        own = self._deps.link.node_name
        if name not in ("", own) and not self._deps.presence.is_live(name):
            raise Refused(f"no node '{printable(name)}' runs in this cluster", 1000)
        return name or own

    @handler
    async def _resend_dead_letters(self, request: ResendDeadLetters) -> QueuedLetters:
        return await self._deps.dispatcher.ask(
            self._resolve_node(request.node), ResendOwnDeadLetters(request.output)
        )

    @handler
    async def _resend_local_dead_letters(self, request: ResendOwnDeadLetters) -> QueuedLetters:
        return QueuedLetters(await self._outputs.named(request.output).resend_dead_letters())

    @handler
    async def _send_test_alert(self, request: SendTestAlert) -> Acknowledged:
        return await self._deps.dispatcher.ask(
            self._resolve_node(request.node), SendOwnTestAlert(request.output)
        )

    @handler
    async def _send_local_test_alert(self, request: SendOwnTestAlert) -> Acknowledged:
        await self._outputs.test(request.output)
        return Acknowledged()
