"""Answers `garrison cluster doctor` of another node with the network as this node sees it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.network.placement import Placement
from garrison.cluster.network.survey import Survey, SurveyNetwork
from garrison.cluster.network.survey_client import survey_members, with_agent_ports
from garrison.coordination.dispatcher import handler
from garrison.coordination.identity.certificates import IdentityFiles
from garrison.coordination.nats.probe_client import Prober


class NetworkCommands:
    """Runs one survey at a time. `placement` returns the present one."""

    def __init__(
        self, deps: CommandDependencies, placement: Callable[[], Placement], files: IdentityFiles
    ) -> None:
        self._deps = deps
        self._placement = placement
        self._files = files
        self._turn = asyncio.Lock()

    @handler
    async def _survey_network(self, request: SurveyNetwork) -> Survey:
        deps, placement = self._deps, self._placement()
        live, absent = deps.presence.nodes(), tuple(deps.known_nodes.absent())

        def survey() -> Survey:
            prober = Prober(self._files)
            return with_agent_ports(survey_members(deps.config, placement, prober), live, absent, prober)

        async with self._turn:
            return await asyncio.to_thread(survey)
