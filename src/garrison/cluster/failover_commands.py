"""Reports everything about moving masters and agents in one answer: terms, drains, balance and events.

Operators need this answer while a node is down. Each part therefore has its own time limit. A missing part is None, and
`unknown` has the reason.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable

from garrison.cluster.audit.changes import NODE_KINDS, AuditEntry
from garrison.cluster.commands import CommandDependencies
from garrison.cluster.rpc.failover import (
    BalanceReport,
    FailoverReport,
    ListedDrain,
    ListTerms,
    LoadShare,
    PlannedMove,
    Rebalance,
    RebalancePreview,
    RebalanceProgress,
    ShowFailover,
    ShowOwnDrain,
    ShowRebalance,
)
from garrison.cluster.rpc.status import ListChanges
from garrison.coordination.dispatcher import handler
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, Refused
from garrison.core.rpc import A

PART_WITHIN_S = 3.0
"""Time for one part of the report. A slower part is missing in the answer."""

MAX_EVENTS = 200
"""Events in the history of the report."""


class FailoverCommands:
    """Combines the answers of the commands for leadership, drains, balance and the journal."""

    def __init__(self, deps: CommandDependencies, clock: Clock) -> None:
        self._deps = deps
        self._run = deps.dispatcher.run
        self._clock = clock

    @handler
    async def _build_failover_report(self, request: ShowFailover) -> FailoverReport:
        unknown: dict[str, str] = {}
        parts = await asyncio.gather(
            _await_report_part("terms", self._run(ListTerms()), unknown),
            _await_report_part("drains", self._list_drained_nodes(), unknown),
            _await_report_part("balance", self._fetch_balance_report(), unknown),
            _await_report_part("events", self._list_node_events(), unknown),
        )
        return FailoverReport(self._clock.now().timestamp(), self._deps.lease.holder(), *parts, unknown)

    async def _list_drained_nodes(self) -> list[ListedDrain]:
        marks = sorted(self._deps.drains.all().items())
        live = [node for node, _ in marks if self._deps.presence.is_live(node)]
        progress, _ = await self._deps.dispatcher.call_all(live, ShowOwnDrain())
        return [ListedDrain(node, mark.at, mark.forced, progress.get(node)) for node, mark in marks]

    async def _fetch_balance_report(self) -> BalanceReport:
        if self._deps.lease.holder() is None:
            raise Refused("the cluster has no master now", 3023)
        plan, progress = await asyncio.gather(self._run(Rebalance(dry_run=True)), self._run(ShowRebalance()))
        return build_balance_report(plan, progress)

    async def _list_node_events(self) -> list[AuditEntry]:
        changes = await self._run(ListChanges())
        return [change for change in changes if change.kind in NODE_KINDS][:MAX_EVENTS]


async def _await_report_part(name: str, part: Awaitable[A], unknown: dict[str, str]) -> A | None:
    """Return the answer of the part. After an error or a timeout, return None and put the reason into `unknown`."""
    try:
        async with asyncio.timeout(PART_WITHIN_S):
            return await part
    except TimeoutError:
        unknown[name] = "no answer in time"
    except (CoordinationError, Refused) as error:
        unknown[name] = str(error)
    return None


def build_balance_report(plan: RebalancePreview, progress: RebalanceProgress) -> BalanceReport:
    """Return the load of each node, and the number of agents that it should give away."""
    return BalanceReport(
        is_on=plan.automatic,
        tolerance_percent=plan.tolerance_percent,
        is_balanced=plan.balanced,
        why_not=plan.why_not,
        shares={node.name: LoadShare(node.agents, node.events_per_s, node.load) for node in plan.nodes},
        plan=[PlannedMove(node.name, node.gives) for node in plan.nodes if node.gives],
        progress=progress,
    )
