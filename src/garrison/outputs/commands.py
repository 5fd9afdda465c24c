"""Answers `garrison outputs test` and the console's button."""

from __future__ import annotations

from garrison.cluster.commands import CommandDependencies
from garrison.fabric.dispatcher import handler
from garrison.ground.errors import Refused
from garrison.ground.log import printable
from garrison.ground.questions import Acknowledged
from garrison.outputs.questions import SendOwnTestAlert, SendTestAlert
from garrison.outputs.serve import OutputSet


class OutputCommands:
    """Sends test alerts, here or on another node."""

    def __init__(self, deps: CommandDependencies, outputs: OutputSet) -> None:
        self._deps = deps
        self._outputs = outputs

    @handler
    async def _test(self, asked: SendTestAlert) -> Acknowledged:
        own = self._deps.link.node_name
        if asked.node not in ("", own) and not self._deps.presence.is_live(asked.node):
            raise Refused(f"no node '{printable(asked.node)}' runs in this cluster", 1000)
        return await self._deps.dispatcher.ask(asked.node or own, SendOwnTestAlert(asked.output))

    @handler
    async def _test_own(self, asked: SendOwnTestAlert) -> Acknowledged:
        await self._outputs.test(asked.output)
        return Acknowledged()
