"""Orders and requests to connected agents. The node that serves an agent passes them on.

An order (restart, scan, reconnect, active response) has no answer of the agent. A request has one.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.control.delivery_client import Delivery
from garrison.cluster.rpc.agents import (
    AskAgent,
    AskOwnAgent,
    BlockAddress,
    ListedResponse,
    ListResponses,
    OrderOutcome,
    OrderResponse,
    OrderToAgents,
    ReconnectAgents,
    RelayedReply,
    ReleaseAgent,
    ReleaseOutcome,
    RestartAgents,
    ScanAgents,
    SendToOwnAgents,
    SentToAgents,
    ShowAgentTraffic,
    ShowOwnAgentTraffic,
    normalize_agent_id,
)
from garrison.coordination.dispatcher import handler
from garrison.core.errors import Refused
from garrison.ingest.ports import AgentTraffic
from garrison.wire import control

MAX_RESPONSE_BYTES = 50_000
"""Size of an active response with its arguments."""


RESTART = b'{"version":1,"origin":{"name":"","module":""},"command":"restart-wazuh0",' + (
    b'"parameters":{"extra_args":[],"alert":{"data":{"srcip":"null"}}}}'
)


class AgentOrderCommands:
    """Sends orders and requests to agents of the whole cluster."""

    def __init__(self, deps: CommandDependencies) -> None:
        self._deps = deps
        self._delivery = Delivery(deps.link, deps.status_table, deps.agents)

    @handler
    async def _restart_agent(self, request: RestartAgents) -> OrderOutcome:
        return await self._send_command(request, control.encode_execd(RESTART))

    @handler
    async def _scan_agent(self, request: ScanAgents) -> OrderOutcome:
        return await self._send_command(request, control.SYSCHECK_RESTART)

    @handler
    async def _reconnect_agent(self, request: ReconnectAgents) -> OrderOutcome:
        return await self._send_command(request, control.FORCE_RECONNECT)

    @handler
    async def _block_address(self, request: BlockAddress) -> OrderOutcome:
        name, ip = request.response, request.ip
        if name not in await self._list_active_response_names():
            raise Refused("Selected active response does not exist.", 1655)
        message = _encode_active_response(name, {"name": "", "module": ""}, [], {"data": {"srcip": ip}})
        return await self._send_command(request, control.encode_execd(message))

    @handler
    async def _run_active_response(self, request: OrderResponse) -> OrderOutcome:
        name, words, alert = request.response, request.arguments, request.alert
        if not name.startswith("!") and name not in await self._list_active_response_names():
            raise Refused("Command used is not defined in the configuration", 1652)
        message = _encode_active_response(
            name, {"name": self._deps.link.node_name, "module": "api"}, words, alert
        )
        if len(message) > MAX_RESPONSE_BYTES:
            raise Refused("the response with its arguments is too long for an agent", 1000)
        return await self._send_command(request, control.encode_execd(message))

    @handler
    async def _list_active_responses(self, request: ListResponses) -> Sequence[ListedResponse]:
        path = self._deps.home.ar_conf
        rows = []
        for line in path.read_text("utf-8", "replace").splitlines() if path.is_file() else []:
            words = [word.strip() for word in line.split(" - ")]
            if len(words) == 3:
                rows.append(ListedResponse(words[0], words[1]))
        return rows

    async def _list_active_response_names(self) -> set[str]:
        return {response.name for response in await self._list_active_responses(ListResponses())}

    async def _send_command(self, request: OrderToAgents, message: bytes) -> OrderOutcome:
        deps, is_for_all = self._deps, request.ids is None and request.id == "all"
        if request.ids is not None:
            agents = [
                agent
                for identity in request.ids
                if (agent := deps.registry.agent(normalize_agent_id(identity)))
            ]
        else:
            agents = deps.registry.agents() if is_for_all else [deps.agent(normalize_agent_id(request.id))]
        live = [agent for agent in agents if (status := deps.status_table.get(agent.id)) and status.is_live]
        sent = await self._delivery.send((agent.id for agent in live), message)
        return OrderOutcome(
            reached=[agent.id for agent in live if agent.id in sent],
            missed=[agent.id for agent in (live if is_for_all else agents) if agent.id not in sent],
        )

    @handler
    async def _send_controls(self, request: SendToOwnAgents) -> SentToAgents:
        return await self._delivery.send_controls(request)

    @handler
    async def _relay_agent_request(self, asked: AskAgent) -> RelayedReply:
        identity = normalize_agent_id(asked.id)
        request = AskOwnAgent(identity, asked.target, asked.payload)
        return await self._deps.dispatcher.ask(self._find_serving_node(identity), request)

    def _find_serving_node(self, identity: str) -> str:
        self._deps.agent(identity)
        status = self._deps.status_table.get(identity)
        if status is None or not status.is_live or not status.node:
            raise Refused("Agent is not active", 1707)
        return status.node

    @handler
    async def _show_traffic(self, request: ShowAgentTraffic) -> AgentTraffic:
        identity = normalize_agent_id(request.id)
        return await self._deps.dispatcher.ask(
            self._find_serving_node(identity), ShowOwnAgentTraffic(identity)
        )

    @handler
    async def _show_local_traffic(self, request: ShowOwnAgentTraffic) -> AgentTraffic:
        agents = self._deps.agents
        if agents is None or (traffic := await agents.traffic(normalize_agent_id(request.id))) is None:
            raise Refused("Agent is not active", 1707)
        return traffic

    @handler
    async def _send_request(self, request: AskOwnAgent) -> RelayedReply:
        if not request.target.isidentifier() or self._deps.agents is None:
            raise Refused("not a module of an agent", 1000)
        answer = await self._deps.agents.send_request(
            normalize_agent_id(request.id), request.target, request.payload.encode()
        )
        return RelayedReply(answer.decode("utf-8", "replace"))

    @handler
    async def _release_agent(self, request: ReleaseAgent) -> ReleaseOutcome:
        agents = self._deps.agents
        return ReleaseOutcome(agents is None or await agents.release_agent(normalize_agent_id(request.id)))


def _encode_active_response(
    name: str, origin: Mapping[str, str], words: Sequence[str], alert: Mapping[str, Any]
) -> bytes:
    message = {
        "version": 1,
        "origin": origin,
        "command": name,
        "parameters": {"extra_args": words, "alert": alert},
    }
    return json.dumps(message, separators=(",", ":")).encode()
