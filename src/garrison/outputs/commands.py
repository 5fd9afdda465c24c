"""Handles the commands of `garrison outputs` and the corresponding button of the web console."""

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
    """Handles the commands that send a test alert or resend dead letters, on this or another node."""

    def __init__(self, deps: CommandDependencies, outputs: OutputSet) -> None:
        self._deps = deps
        self._outputs = outputs

    def _resolve_target_node_name(self, name: str) -> str:
        this_node = self._deps.link.node_name
        if name not in ("", this_node) and not self._deps.presence.is_live(name):
            raise Refused(f"no node '{printable(name)}' runs in this cluster", 1000)
        return name or this_node

    @handler
    async def _resend_dead_letters(self, request: ResendDeadLetters) -> QueuedLetters:
        return await self._deps.dispatcher.send_request(
            self._resolve_target_node_name(request.node), ResendOwnDeadLetters(request.output)
        )

    @handler
    async def _resend_local_dead_letters(self, request: ResendOwnDeadLetters) -> QueuedLetters:
        return QueuedLetters(await self._outputs.get_output(request.output).resend_dead_letters())

    @handler
    async def _send_test_alert(self, request: SendTestAlert) -> Acknowledged:
        return await self._deps.dispatcher.send_request(
            self._resolve_target_node_name(request.node), SendOwnTestAlert(request.output)
        )

    @handler
    async def _send_local_test_alert(self, request: SendOwnTestAlert) -> Acknowledged:
        await self._outputs.send_test_alert(request.output)
        return Acknowledged()
