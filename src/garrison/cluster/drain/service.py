"""Drains this node while it has a drain mark; `plan` decides which agents are asked and when."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from typing import Protocol

from garrison.cluster.drain.plan import DrainState, DrainView, plan_next_batch
from garrison.cluster.drain.store import DrainMarks
from garrison.cluster.rpc.failover import DrainPhase, DrainProgress
from garrison.cluster.status.lost_agents import MAX_NAMED
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, every

log = logging.getLogger(__name__)

CHECK_EVERY_S = 0.5


class DrainableServer(Protocol):
    """The agents' server, as far as a drain uses it."""

    def connected_ids(self) -> list[str]: ...

    def move(self, identity: str, refused_for_s: float) -> bool: ...

    def departing(self) -> int:
        """Return the number of connections that are still read after their agents were asked to leave."""
        ...


class Draining:
    """Drains this node, from the mark to the last agent."""

    def __init__(
        self,
        marks: DrainMarks,
        agents: DrainableServer | None,
        clock: Clock,
        *,
        node_of: Callable[[str], str | None],
        neighbors: Callable[[], Sequence[NodeInfo]],
        set_draining: Callable[[bool], None],
        is_flushed: Callable[[], bool],
    ) -> None:
        """`node_of` returns the other node that serves an agent. `set_draining` closes this node to new agents or opens
        it. `is_flushed` is True when the alerts of all events are on the disk."""
        self._marks = marks
        self._agents = agents
        self._clock = clock
        self._node_of = node_of
        self._neighbors = neighbors
        self._set_draining = set_draining
        self._is_flushed = is_flushed
        self._drain_state = DrainState()
        self._last_phase: DrainPhase = "open"
        marks.on_change(self._on_mark_changed)

    def _on_mark_changed(self) -> None:
        self._set_draining(self._marks.own() is not None)

    async def run(self, stop: Stop) -> None:
        """Run `check` periodically until `stop`."""
        await every(self._clock, CHECK_EVERY_S, self.check, stop, name="drain")

    async def check(self) -> None:
        """Ask the next agents to leave."""
        mark = self._marks.own()
        if mark is None:
            self._drain_state = DrainState()
        elif self._agents is not None:
            view = DrainView(
                now=self._clock.monotonic(),
                here=self._agents.connected_ids(),
                arrived=[
                    agent
                    for agent in (*self._drain_state.asked, *self._drain_state.strayed)
                    if self._node_of(agent)
                ],
                neighbors=self._neighbors(),
                is_forced=mark.forced,
            )
            batch, self._drain_state = plan_next_batch(view, self._drain_state)
            for agent in batch:
                self._agents.move(agent, 0.0)
        self._log_change()

    def progress(self) -> DrainProgress:
        """Return the present progress."""
        here = len(self._agents.connected_ids()) if self._agents is not None else 0
        is_read = self._agents is None or not self._agents.departing()
        drain_state = self._drain_state
        state: DrainPhase = "open"
        if self._marks.own() is not None:
            state = "drained" if not here and is_read and self._is_flushed() else "draining"
        return DrainProgress(
            state=state,
            agents=here,
            moved=drain_state.moved,
            under_way=sum(self._node_of(agent) is None for agent in drain_state.asked),
            strayed=drain_state.strayed[:MAX_NAMED],
            strayed_count=drain_state.strayed_count,
        )

    def _log_change(self) -> None:
        state = self.progress().state
        if state == "drained" and self._last_phase != "drained":
            log.info("This node is drained: it may be stopped without losing an event.")
        self._last_phase = state
