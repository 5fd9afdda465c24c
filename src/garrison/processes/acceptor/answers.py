"""Handles, in the main process, the requests of acceptor processes: agent lookups, agent claims and group bundles."""

from __future__ import annotations

from collections.abc import Callable

from garrison.core.errors import PeerError
from garrison.ingest.admission import REFUSAL_NODE_FULL
from garrison.ingest.ports import AgentServerDependencies
from garrison.processes.acceptor.bundle_sums import SentBundleChecksums
from garrison.processes.acceptor.claims import AcceptorClaims
from garrison.processes.acceptor.handle import AcceptorHandle
from garrison.processes.messages import (
    AgentChanged,
    AskProbeAnswer,
    AssignDefaultGroup,
    BundleChanged,
    Claim,
    Claimed,
    LastCounters,
    LookedUpAgent,
    LookUpAgent,
    MayTake,
    Message,
    PingMain,
    ReadBundle,
    ReadLastCounters,
    Release,
    Request,
    ServedElsewhere,
    Value,
)
from garrison.registry.model import Agent
from garrison.wire.counters import Counters

BUNDLE_CHUNK_BYTES = 256 << 10
"""Maximum number of bytes of a group configuration bundle that the main process sends to an acceptor in one response."""


class AcceptorRequestHandler:
    """Responds to the requests of acceptor processes from the data of the main process.

    `max_agents` limits the agents of the whole node.
    """

    def __init__(
        self,
        deps: AgentServerDependencies,
        acceptors: list[AcceptorHandle],
        claims: AcceptorClaims,
        max_agents: Callable[[], int],
        *,
        has_counters: bool,
    ) -> None:
        self._deps = deps
        self._acceptors = acceptors
        self._claims = claims
        self._max_agents = max_agents
        self._has_counters = has_counters
        self._sums = SentBundleChecksums(deps.bundles)
        self._pairs: dict[str, Counters] = {}
        self._sent_agents: set[str] = set()
        """Ids of agents whose records were sent to acceptors."""

    async def handle_request(self, acceptor: AcceptorHandle, request: Request) -> Value:
        """Handle one request from an acceptor process, and return the response."""
        match request:
            case LookUpAgent(identity=identity, address=address):
                return await self._find_agent(acceptor, identity, address)
            case Claim(identity=identity):
                return await self._claim_agent(acceptor, identity)
            case MayTake(identity=identity):
                return await self._deps.cluster.can_serve_agent(identity)
            case AskProbeAnswer(probe=probe):
                return await self._deps.answer_probe(probe)
            case PingMain():
                return True
            case AssignDefaultGroup(identity=identity):
                await self._deps.cluster.assign_default_group(identity)
                return True
            case ReadBundle(groups=groups, md5=md5, offset=offset):
                bundle = self._deps.bundles.get_bundle(groups)
                if bundle is None or bundle.md5 != md5:
                    return None
                return (await bundle.read())[offset : offset + BUNDLE_CHUNK_BYTES]
        raise PeerError("a request that the main process does not know")

    async def _find_agent(
        self, acceptor: AcceptorHandle, identity: str | None, address: str | None
    ) -> LookedUpAgent:
        keys = self._deps.keys
        agent = await keys.find(identity) if identity is not None else await keys.find_address(address or "")
        if agent is None:
            return LookedUpAgent(None, None, None)
        pair = await self._fetch_last_counters(agent.id, acceptor) if self._has_counters else None
        agent = keys.agent(agent.id) or agent
        self._sent_agents.add(agent.id)
        return LookedUpAgent(agent, pair, self._sums.get_checksum_and_mark_sent(agent.groups))

    async def _fetch_last_counters(self, agent_id: str, requester: AcceptorHandle) -> Counters | None:
        """Return the agent's last message counters.

        They come from another acceptor that currently serves the agent, or else from the agent's last disconnection.
        Return None if they are unknown.
        """
        holder = self._claims.get_acceptor(agent_id)
        if holder is not None and holder != requester.number:
            response = await self._acceptors[holder].request_or_default(ReadLastCounters(agent_id), None)
            if isinstance(response, LastCounters) and response.pair is not None:
                return response.pair
        return self._pairs.get(agent_id)

    async def _claim_agent(self, acceptor: AcceptorHandle, agent_id: str) -> Claimed:
        """Try to assign the agent to `acceptor`, and return the outcome.

        The claim is refused if the node is full, or if the agent has a recently active connection at another acceptor.
        """
        for _ in range(len(self._acceptors) + 1):
            holder = self._claims.get_acceptor(agent_id)
            if holder is None and len(self._claims) >= self._max_agents():
                return Claimed(REFUSAL_NODE_FULL)
            if holder is None or holder == acceptor.number:
                self._claims.assign_agent(agent_id, acceptor.number)
                return Claimed(None)
            response = await self._acceptors[holder].request_or_default(Release(agent_id), None)
            if response is False:
                return Claimed("")
            if (
                response is None
            ):  # the acceptor is stopping or hangs: it must not serve the agent if it continues
                self._acceptors[holder].deserted.add(agent_id)
                self._acceptors[holder].child.send(ServedElsewhere(agent_id, acceptor.name))
            self._claims.release_agent(agent_id, holder)
        return Claimed("")

    def store_last_message_counters(self, agent_id: str, counters: Counters) -> None:
        """Store the last message counters of an agent that disconnected, for the acceptor that serves the agent next."""
        self._pairs[agent_id] = max(counters, self._pairs.get(agent_id, counters))

    def pop_bundle_updates(self) -> list[Message]:
        """Return a message for the acceptors about each group bundle whose checksum has changed since it was last
        sent.
        """
        return [BundleChanged(groups, md5) for groups, md5 in self._sums.pop_changed_checksums()]

    def build_agent_updates(self, agent: Agent) -> list[Message]:
        """Return the messages that notify the acceptors of a changed agent record; empty if no acceptor knows the
        agent.
        """
        messages: list[Message] = []
        if agent.id in self._sent_agents:
            messages += [
                BundleChanged(groups, md5) for groups, md5 in self._sums.pop_unsent_checksums(agent.groups)
            ]
            messages.append(AgentChanged(agent))
        if agent.removed:
            self._sent_agents.discard(agent.id)
            self._pairs.pop(agent.id, None)
        return messages
