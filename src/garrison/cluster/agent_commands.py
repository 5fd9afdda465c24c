"""Commands about registered agents: list, show, add and remove them."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace

from msgspec.structs import asdict, astuple

from garrison.cluster import answers
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.node_commands import live_nodes
from garrison.cluster.rpc.agents import (
    AddAgent,
    AddedAgent,
    AgentDetails,
    KeyLine,
    ListAgents,
    ListedAgent,
    RemoveAgent,
    ReplaceAfter,
    ShowAgent,
    ShowKeyLine,
    normalize_agent_id,
)
from garrison.config.model import ForceConfig
from garrison.coordination.dispatcher import handler
from garrison.core import version
from garrison.core.errors import PeerError, Refused
from garrison.core.rpc import Acknowledged
from garrison.registry.enrollment_store import NewAgent
from garrison.wire.address import parse_registered
from garrison.wire.names import is_valid_name

MAX_ROWS_AT_ONCE = 2000
"""Rows of the agent list that are built without a pause."""


class AgentCommands:
    """Reads and changes the registry for tools on this host."""

    def __init__(self, deps: CommandDependencies) -> None:
        self._deps = deps

    @handler
    async def _list_agents(self, request: ListAgents) -> Sequence[ListedAgent]:
        deps = self._deps
        nodes, states = request.nodes, request.statuses
        if nodes:
            live_nodes(deps, nodes)
        rows = [self._build_manager_row()]
        for number, agent in enumerate(deps.registry.agents(), 1):
            rows.append(answers.agent_row(agent, deps.status_table.get(agent.id)))
            if number % MAX_ROWS_AT_ONCE == 0:
                await asyncio.sleep(0)
        return answers.filter_agents(rows, nodes, states)

    def _build_manager_row(self) -> ListedAgent:
        deps = self._deps
        return answers.manager_row(deps.host_name, version.PROTOCOL, deps.link.node_name)

    @handler
    async def _show_agent(self, request: ShowAgent) -> AgentDetails:
        identity = normalize_agent_id(request.id)
        if identity == answers.MANAGER_ID:
            return AgentDetails(*astuple(self._build_manager_row()))
        agent, status = self._deps.agent(identity), self._deps.status_table.get(identity)
        return answers.agent_details(agent, status, is_synced=self._deps.has_present_files(agent))

    @handler
    async def _show_key_line(self, request: ShowKeyLine) -> KeyLine:
        return KeyLine(self._deps.agent(normalize_agent_id(request.id)).entry.line())

    @handler
    async def _add_agent(self, request: AddAgent) -> AddedAgent:
        name = request.name
        if not is_valid_name(name):
            expected = "2 to 128 letters, digits, '.', '_', '-', not beginning with a dot"
            raise Refused(f"Invalid name '{name[:60]}' given. Name must contain {expected}.", 9005)
        try:
            ip = parse_registered(request.ip)
        except PeerError as error:
            raise Refused(f"Invalid IP '{request.ip}'. Please enter a valid IP Address.", 9006) from error
        identity = request.id or None
        if identity is not None and not identity.isdigit():
            raise Refused(f"Invalid ID '{identity}' given. ID must be numeric (max 8 digits).", 9010)
        order = NewAgent(
            name=name,
            ip=ip,
            id=identity.zfill(3) if identity else None,
            key=request.key or None,
            force=_resolve_force_config(request.force, self._deps.config.auth.force),
            reserved_name=self._deps.host_name,
        )
        agent = await self._deps.registry.enroll(order)
        return AddedAgent(agent.id, agent.key)

    @handler
    async def _remove_agent(self, request: RemoveAgent) -> Acknowledged:
        await self._deps.registry.remove(
            normalize_agent_id(request.id), request.purge or self._deps.config.auth.purge
        )
        return Acknowledged()


def _resolve_force_config(given: ReplaceAfter | None, configured: ForceConfig) -> ForceConfig:
    """Return when a new agent may replace an old one: never without `given`."""
    if given is None:
        return replace(configured, enabled=False)
    times = {name: seconds for name, seconds in asdict(given).items() if seconds is not None}
    return replace(configured, enabled=True, **times)
