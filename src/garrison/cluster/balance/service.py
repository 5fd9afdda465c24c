"""Balances agents on the master: plans a batch, moves it, follows the agents, and evaluates the result; see `state`."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Collection, Sequence
from dataclasses import dataclass, replace

from garrison.cluster.admission.plan import Reason
from garrison.cluster.balance import state as batches
from garrison.cluster.balance.plan import (
    BalancePlan,
    BalanceSettings,
    Move,
    compute_load_spread,
    compute_unevenness,
    loads,
    plan_moves,
)
from garrison.cluster.balance.state import (
    PASSED_ON_FOR_S,
    REFUSED_FOR_S,
    AgentPlacement,
    BalanceState,
    Health,
)
from garrison.cluster.drain.store import DrainMarks
from garrison.cluster.rpc.failover import PlannedShare, RebalancePreview, RebalanceProgress
from garrison.config.model import BalanceConfig
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.lease import Lease
from garrison.coordination.presence import Presence
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, Refused
from garrison.core.tasks import Stop, every
from garrison.registry.statuses.model import AgentStatus
from garrison.registry.statuses.store import AgentStatusTable
from garrison.wire.names import compare_versions

log = logging.getLogger(__name__)

CHECK_EVERY_S = 1.0

MAX_UNHELPFUL = 2
"""Batches without an improvement, after which requested balancing ends."""

RETRY_AFTER_S = 15.0
"""Pause after a batch without an improvement."""

RECONNECT_SINCE = "v4.3.0"
"""Agents from this version on reconnect when they are asked to."""


MoveAgents = Callable[[str, Sequence[str], float], Awaitable[Collection[str]]]
"""(node, agents, time that it refuses them) -> the agents that were connected and were asked to leave."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BalancerDependencies:
    """The parts of a node that balancing uses. `members` returns the addresses of the engine's members."""

    lease: Lease
    presence: Presence
    marks: DrainMarks
    status_table: AgentStatusTable
    members: Callable[[], Sequence[str]]
    is_connected: Callable[[], bool]
    order: MoveAgents


class Balancer:
    """Balances periodically when this is configured, and at once on request."""

    def __init__(self, config: BalanceConfig, deps: BalancerDependencies, clock: Clock) -> None:
        self._config = config
        self._deps = deps
        self._clock = clock
        self._state = self._initial_state()
        self._seen: dict[str, float] = {}
        self._elected_at = clock.monotonic()
        self._trouble_at = -1e9
        self._requested: BalanceSettings | None = None
        self._outcome = ""
        self._last_outcome = ""
        deps.lease.on_change(self._on_master_elected)

    def _initial_state(self) -> BalanceState:
        interval_s = float(self._config.interval_s)
        return BalanceState(pause_s=interval_s, next_at=self._clock.monotonic() + interval_s)

    def _on_master_elected(self, holder: str | None) -> None:
        self._elected_at = self._clock.monotonic()

    async def run(self, stop: Stop) -> None:
        """Run `check` periodically until `stop`."""
        await every(self._clock, CHECK_EVERY_S, self.check, stop, name="balance")

    async def check(self) -> None:
        """Check the nodes once, and move at most one batch."""
        now = self._clock.monotonic()
        self._track_live_nodes(now)
        if not self._deps.lease.is_held():
            self._requested, self._state = None, self._initial_state()
            return
        if self._state.batch is not None:
            self._track_batch(now)
        elif now >= self._state.next_at:
            if self._requested is not None:
                await self._plan_batch(self._requested, now)
            elif self._config.enabled:
                await self._plan_batch(self.configured(), now)

    def configured(self, tolerance_percent: int | None = None) -> BalanceSettings:
        """Return the configured settings, with another tolerance if one is given."""
        percent = tolerance_percent or self._config.tolerance_percent
        return BalanceSettings(tolerance=percent / 100, batch=self._config.batch_size)

    def start(self, settings: BalanceSettings) -> None:
        """Balance batch after batch, until the nodes are within the tolerance or until moves do not help."""
        if self._requested is None and self._state.batch is None:
            self._state = replace(
                self._state, moved=0, unhelpful=0, has_landed=False, next_at=self._clock.monotonic()
            )
        self._requested, self._outcome = settings, ""

    # -- the steps of a check -------------------------------------------------------------------------------------

    def _track_batch(self, now: float) -> None:
        batch = self._state.batch
        assert batch is not None
        places = {agent: place for agent in batch.left if (place := self._find_placement(agent)) is not None}
        self._state = batches.track_batch(self._state, places, now)
        if not batches.is_batch_over(self._state, now):
            return
        batch = self._state.batch
        assert batch is not None
        node_loads, was_first = loads(self._list_serving_nodes()), not self._state.has_landed
        self._state = batches.evaluate_batch(
            self._state, compute_unevenness(node_loads), float(self._config.interval_s), now
        )
        summary = f"{batch.landed} went to another node, {batch.returned} could not"
        log.info(
            "Balancing: of %d agents %s; the nodes lie %.0f agents apart",
            batch.size,
            summary,
            compute_load_spread(node_loads),
        )
        if was_first and batch.returned:
            self._finish(f"no more agents are moved: {batch.last_failure}")
        if self._requested is None or not self._state.unhelpful:
            return
        if not batch.size:
            self._finish("no agent could be asked to move: see logs/ossec.log of the master")
        elif self._state.unhelpful >= MAX_UNHELPFUL:
            self._finish(f"moving agents does not bring the nodes closer: of the last {batch.size} {summary}")
        else:
            self._state = replace(self._state, next_at=now + RETRY_AFTER_S)

    async def _plan_batch(self, settings: BalanceSettings, now: float) -> None:
        why = batches.find_move_blocker(self.health())
        if why is not None:
            self._pause(now, f"no agent is moved: {why}")
            return
        made = self._build_plan(settings, now)
        if made.is_balanced:
            self._pause(now, "balanced")
        elif not made.moves:
            self._pause(now, "the agents that are left cannot be moved now")
        else:
            await self._start_batch(
                made if self._state.has_landed else replace(made, moves=made.moves[:1]), now
            )

    def _pause(self, now: float, outcome: str) -> None:
        self._state = replace(self._state, has_landed=False, next_at=now + self._state.pause_s)
        self._finish(outcome)

    def _finish(self, outcome: str) -> None:
        if self._requested is not None:
            self._requested, self._outcome = None, outcome
        if outcome != self._last_outcome:
            log.info("Balancing: %s", outcome)
            self._last_outcome = outcome

    async def _start_batch(self, made: BalancePlan, now: float) -> None:
        places = {
            move.agent: place
            for move in made.moves
            if (place := self._find_placement(move.agent)) is not None
        }
        givers = sorted({move.node for move in made.moves})
        for node in givers:  # before any agent is on its way
            await self._request_moves(
                node, [move.agent for move in made.moves if move.node != node], PASSED_ON_FOR_S
            )
        moved: list[Move] = []
        for node in givers:
            agents = [move.agent for move in made.moves if move.node == node]
            gone = await self._request_moves(node, agents, REFUSED_FOR_S)
            moved += [Move(agent, node) for agent in agents if agent in gone]
        self._last_outcome = ""
        self._state = batches.start_batch(self._state, moved, places, compute_unevenness(made.loads), now)

    async def _request_moves(self, node: str, agents: Sequence[str], refused_for_s: float) -> Collection[str]:
        try:
            return await self._deps.order(node, agents, refused_for_s) if agents else ()
        except (CoordinationError, Refused) as error:
            log.warning("Balancing: %s did not move agents: %s", node, error)
            return ()

    # -- the cluster ----------------------------------------------------------------------------------------------

    def _track_live_nodes(self, now: float) -> None:
        for node_info in self._deps.presence.nodes():
            self._seen[node_info.name] = now
        for name in [name for name, at in self._seen.items() if now - at >= batches.AWAY_FOR_S]:
            del self._seen[name]
        if batches.find_cluster_problem(self.health()) is not None:
            self._trouble_at = now

    def health(self) -> Health:
        """Return the facts that decide whether agents may be moved now."""
        deps = self._deps
        node_infos = deps.presence.nodes()
        live = {node_info.name for node_info in node_infos}
        members = {node_info.address for node_info in node_infos if node_info.is_member}
        away = [name for name in self._seen if name not in live]
        away += [address for address in deps.members() if address not in members]
        return Health(
            has_quorum=deps.is_connected() and deps.lease.is_held(),
            elected_for_s=self._clock.monotonic() - self._elected_at,
            away=away,
            drained=tuple(deps.marks.all()),
            closed={
                node_info.name: node_info.closed
                for node_info in node_infos
                if node_info.closed not in ("", Reason.FULL.value)
            },
            takers=len(self._list_serving_nodes()),
            healthy_for_s=self._clock.monotonic() - self._trouble_at,
        )

    def _list_serving_nodes(self) -> list[NodeInfo]:
        serving_nodes = [node_info for node_info in self._deps.presence.nodes() if node_info.serves_agents]
        return sorted(serving_nodes, key=lambda node: node.name)

    def _find_placement(self, agent: str) -> AgentPlacement | None:
        status = self._deps.status_table.get(agent)
        return AgentPlacement(status.node, status.session) if status is not None and status.is_live else None

    def _build_plan(self, settings: BalanceSettings, now: float) -> BalancePlan:
        by_node: dict[str, list[AgentStatus]] = {}
        for status in self._deps.status_table.all():
            if status.state == "active" and batches.may_move(self._state, status.id, now):
                by_node.setdefault(status.node, []).append(status)
        candidates = {
            node: [status.id for status in sorted(statuses, key=_move_priority_key)]
            for node, statuses in by_node.items()
        }
        return plan_moves(self._list_serving_nodes(), candidates, settings)

    # -- reports ------------------------------------------------------------------------------------------------------

    def preview(self, settings: BalanceSettings) -> RebalancePreview:
        """Return the plan for now, without moving agents."""
        made = self._build_plan(settings, self._clock.monotonic())
        return RebalancePreview(
            balanced=made.is_balanced,
            tolerance_percent=round(settings.tolerance * 100),
            nodes=[build_planned_share(node, made) for node in self._list_serving_nodes()],
            why_not=batches.find_move_blocker(self.health()),
            automatic=self._config.enabled,
            pinned=len(self._state.pinned),
        )

    def progress(self) -> RebalanceProgress:
        """Return the progress of requested balancing; `outcome` says how the last request ended."""
        batch = self._state.batch
        return RebalanceProgress(
            running=self._requested is not None,
            outcome=self._outcome,
            moved=self._state.moved,
            under_way=len(batch.left) if batch is not None else 0,
            pinned=len(self._state.pinned),
        )


def build_planned_share(node: NodeInfo, made: BalancePlan) -> PlannedShare:
    """Return a node's part of the plan for tools."""
    gives = sum(move.node == node.name for move in made.moves)
    return PlannedShare(node.agents, node.events_per_s, round(made.loads[node.name], 1), node.name, gives)


def _move_priority_key(status: AgentStatus) -> tuple[bool, float, str]:
    """Sort agents that can reconnect on request first. Among them, the latest come first, because they arrived while
    another node was down."""
    version = (status.version or "").removeprefix("Wazuh ")
    is_old = not version or compare_versions(version, RECONNECT_SINCE) < 0
    return is_old, -status.since, status.id
