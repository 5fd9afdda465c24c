"""Orders the active responses of alerts, within a rate limit.

    verdict ──▶ a response for its rule? ──▶ within the limits of its agent and node? ──▶ `give`: the node carries it out

Each agent has a limit, and the node has one for all agents, because a host that sends forged logs can cause alerts.
"""

from __future__ import annotations

import logging
from collections.abc import Callable

from garrison.alerts.response import ResponseOrder, ResponseRefused, Responses
from garrison.analysis.event import Verdict
from garrison.config.model import ManagerConfig
from garrison.core.clock import Clock
from garrison.core.limits.rate import RateLimit

AGENT_BURST, AGENT_PER_S = 200, 20.0
"""Responses for one agent, at once and per second, so that forged logs cannot order more."""

NODE_BURST, NODE_PER_S = 2_000, 200.0
"""Responses of one node, at once and per second."""

LOGGED_PER_S = 1 / 60
"""Log lines about dropped responses."""

log = logging.getLogger(__name__)


class RuleOrders:
    """The active responses of one analyzer. `line_of` makes an alert line for a verdict that is not written as an
    alert."""

    def __init__(
        self,
        config: ManagerConfig,
        line_of: Callable[[Verdict], bytes],
        give: Callable[[ResponseOrder], None],
        clock: Clock,
    ) -> None:
        self._line_of = line_of
        self._give = give
        self._clock = clock
        self._agent_limit = RateLimit(burst=AGENT_BURST, per_s=AGENT_PER_S)
        self._node_limit = RateLimit(burst=NODE_BURST, per_s=NODE_PER_S)
        self._log_limit = RateLimit(burst=1, per_s=LOGGED_PER_S)
        self.dropped = 0
        """Number of responses that were not ordered, because of a rate limit or an invalid value."""
        self.use(config)

    def use(self, config: ManagerConfig) -> None:
        """Uses the responses of this configuration from the next verdict on."""
        cluster = config.cluster
        self._responses = Responses(config.responding, cluster.node_name if cluster.present else "")

    def consider(self, verdict: Verdict, alert: bytes | None, earlier: Verdict | None = None) -> None:
        """Orders the responses to a verdict. `alert` is its line if one was written.

        A response to the `earlier` verdict of the same event is not ordered again.
        """
        ordered = self._responses.of(verdict)
        if earlier is not None:
            ordered = tuple(
                active_response
                for active_response in ordered
                if active_response not in self._responses.of(earlier)
            )
        if not ordered:
            return
        agent, now = verdict.event.agent_id.decode("latin-1"), self._clock.monotonic()
        rule = verdict.rule.id if verdict.rule is not None else 0
        if not (self._agent_limit.allows(agent, now) and self._node_limit.allows("", now)):
            self.dropped += len(ordered)
            self._log_dropped(f"rule {rule}: too many at a time for logs of agent {agent}", "many", now)
            return
        try:
            orders = self._responses.orders(verdict, ordered, alert or self._line_of(verdict))
        except ResponseRefused as reason:
            self.dropped += len(ordered)
            self._log_dropped(f"rule {rule}, agent {agent}: {reason}", "withheld", now)
            return
        for order in orders:
            self._give(order)

    def _log_dropped(self, why: str, kind: str, now: float) -> None:
        if self._log_limit.allows(kind, now):
            log.warning("An active response is not ordered (logged once a minute). %s", why)
