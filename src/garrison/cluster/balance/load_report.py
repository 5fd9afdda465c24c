"""Publishes this node's load in its entry of the node list, for balancing and for load reports."""

from __future__ import annotations

from collections.abc import Callable

from garrison.cluster.balance.rate import SmoothedEventRate, round_to_two_significant_digits
from garrison.coordination.presence import Presence
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, run_periodically

REPORT_INTERVAL_S = 1.0


class LoadReporter:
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
        """Set up load reporting.

        `events` returns the event count since the node started; `max_agents` returns 0 on a node that serves no agents.
        """
        self._presence = presence
        self._clock = clock
        self._agents = agents
        self._max_agents = max_agents
        self._events = events
        self._rate = SmoothedEventRate()

    async def run(self, stop: Stop) -> None:
        """Publish this node's load every second until `stop` is set."""
        await run_periodically(self._clock, REPORT_INTERVAL_S, self.publish_load, stop, name="load")

    async def publish_load(self) -> None:
        """Publish this node's agent count, agent capacity and event rate in the cluster's node list."""
        agents = self._agents()
        rate = self._rate.feed(self._events(), self._clock.monotonic(), agents)
        self._presence.update_node_info(
            agents=agents,
            most_agents=self._max_agents(),
            events_per_s=round_to_two_significant_digits(rate),
        )
