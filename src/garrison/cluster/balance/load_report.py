"""Publishes this node's load in its entry of the node list, for balancing and for load reports."""

from __future__ import annotations

from collections.abc import Callable

from garrison.cluster.balance.rate import Rate, round_rate
from garrison.coordination.presence import Presence
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, every

CHECK_EVERY_S = 1.0


class LoadReport:
    """Publishes how many agents and events this node serves, and how many agents it can serve."""

    def __init__(
        self,
        presence: Presence,
        clock: Clock,
        *,
        agents: Callable[[], int],
        max_agents: Callable[[], int],
        events: Callable[[], int],
    ) -> None:
        """`events` counts events since the start of the node. `max_agents` is 0 for a node that serves no agents."""
        self._presence = presence
        self._clock = clock
        self._agents = agents
        self._max_agents = max_agents
        self._events = events
        self._rate = Rate()

    async def run(self, stop: Stop) -> None:
        """Run `check` periodically until `stop`."""
        await every(self._clock, CHECK_EVERY_S, self.check, stop, name="load")

    async def check(self) -> None:
        """Publish the present load."""
        agents = self._agents()
        rate = self._rate.feed(self._events(), self._clock.monotonic(), agents)
        self._presence.change(
            agents=agents,
            most_agents=self._max_agents(),
            events_per_s=round_rate(rate),
        )
