"""Probes the network from this node when `garrison cluster doctor` on another node requests it."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from dataclasses import replace

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.network.placement import Placement
from garrison.cluster.network.survey import Survey, SurveyNetwork
from garrison.cluster.network.survey_client import add_agent_port_probes, probe_engine_member_ports
from garrison.coordination.dispatcher import handler
from garrison.coordination.identity.certificates import IdentityFiles
from garrison.coordination.nats.probe_client import Prober
from garrison.core.log import printable


class NetworkCommands:
    """Handles requests to probe the network from this node, one at a time.

    `placement` returns the node's current addresses and member list.
    """

    def __init__(
        self,
        deps: CommandDependencies,
        placement: Callable[[], Placement],
        files: IdentityFiles,
        warnings: Callable[[], list[str]],
        faults: Callable[[], list[str]],
    ) -> None:
        self._deps = deps
        self._placement = placement
        self._files = files
        self._warnings = warnings
        self._faults = faults
        self._lock = asyncio.Lock()

    @handler
    async def _probe_ports_of_other_nodes(self, request: SurveyNetwork) -> Survey:
        deps, placement = self._deps, self._placement()
        live, absent = deps.presence.list_live_nodes(), tuple(deps.known_nodes.list_absent())

        def run_probes() -> Survey:
            prober = Prober(self._files)
            return add_agent_port_probes(
                probe_engine_member_ports(deps.config, placement, prober), live, absent, prober
            )

        async with self._lock:
            survey = await asyncio.to_thread(run_probes)
        faults = [*survey.faults, *(printable(text, 900) for text in self._faults() if text)]
        return replace(survey, faults=faults, warnings=self._warnings())
