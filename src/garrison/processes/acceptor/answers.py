"""Answers the questions of acceptors: agents, their claims, and the bundles of their groups."""

from __future__ import annotations

from collections.abc import Callable

from garrison.core.errors import PeerError
from garrison.ingest.admission import FULL
from garrison.ingest.ports import AgentServerDependencies
from garrison.processes.acceptor.bundle_sums import BundleSums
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
    PingHub,
    ReadBundle,
    ReadLastCounters,
    Release,
    Request,
    ServedElsewhere,
    Value,
)
from garrison.registry.model import Agent
from garrison.wire.counters import Counters

PART_BYTES = 256 << 10
"""Part of a bundle in one answer."""


class AcceptorAnswers:
    """The knowledge that the hub shares with its acceptors. `max_agents` limits the agents of the whole node."""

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
        self._sums = BundleSums(deps.bundles)
        self._pairs: dict[str, Counters] = {}
        self._sent_agents: set[str] = set()
        """Ids of agents whose records were sent to acceptors."""

    async def answer(self, acceptor: AcceptorHandle, request: Request) -> Value:
        """The answer to a question of `acceptor`."""
        match request:
            case LookUpAgent(identity=identity, address=address):
                return await self._find_agent(acceptor, identity, address)
            case Claim(identity=identity):
                return await self._claim_agent(acceptor, identity)
            case MayTake(identity=identity):
                return await self._deps.cluster.may_take(identity)
            case AskProbeAnswer(probe=probe):
                return await self._deps.answer_probe(probe)
            case PingHub():
                return True
            case AssignDefaultGroup(identity=identity):
                await self._deps.cluster.assign_default_group(identity)
                return True
            case ReadBundle(groups=groups, md5=md5, offset=offset):
                bundle = self._deps.bundles.bundle(groups)
                if bundle is None or bundle.md5 != md5:
                    return None
                return (await bundle.read())[offset : offset + PART_BYTES]
        raise PeerError("a question that the hub does not know")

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
        return LookedUpAgent(agent, pair, self._sums.of(agent.groups))

    async def _fetch_last_counters(self, identity: str, asking: AcceptorHandle) -> Counters | None:
        """The agent's last counters, from the acceptor that serves it or from the last report."""
        holder = self._claims.holder(identity)
        if holder is not None and holder != asking.number:
            answer = await self._acceptors[holder].ask(ReadLastCounters(identity), None)
            if isinstance(answer, LastCounters) and answer.pair is not None:
                return answer.pair
        return self._pairs.get(identity)

    async def _claim_agent(self, acceptor: AcceptorHandle, identity: str) -> Claimed:
        """Gives the agent to `acceptor`, unless another acceptor has a fresh connection of it."""
        for _ in range(len(self._acceptors) + 1):
            holder = self._claims.holder(identity)
            if holder is None and len(self._claims) >= self._max_agents():
                return Claimed(FULL)
            if holder is None or holder == acceptor.number:
                self._claims.take(identity, acceptor.number)
                return Claimed(None)
            answer = await self._acceptors[holder].ask(Release(identity), None)
            if answer is False:
                return Claimed("")
            if answer is None:  # it ends or hangs: it must not serve the agent when it goes on
                self._acceptors[holder].deserted.add(identity)
                self._acceptors[holder].child.send(ServedElsewhere(identity, acceptor.name))
            self._claims.leave(identity, holder)
        return Claimed("")

    def record_counters(self, identity: str, pair: Counters) -> None:
        """Remembers the last counters of an agent that left."""
        self._pairs[identity] = max(pair, self._pairs.get(identity, pair))

    def changed_bundles(self) -> list[Message]:
        """The messages about bundles that changed."""
        return [BundleChanged(groups, md5) for groups, md5 in self._sums.changed()]

    def agent_changed(self, agent: Agent) -> list[Message]:
        """The messages about a new record of an agent; empty when no acceptor knows the agent."""
        messages: list[Message] = []
        if agent.id in self._sent_agents:
            messages += [
                BundleChanged(groups, md5) for groups, md5 in self._sums.unsent_checksums(agent.groups)
            ]
            messages.append(AgentChanged(agent))
        if agent.removed:
            self._sent_agents.discard(agent.id)
            self._pairs.pop(agent.id, None)
        return messages
