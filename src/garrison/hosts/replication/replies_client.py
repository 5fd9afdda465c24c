"""Carries out the outcomes of this node's batches: answers to agents, requests for assessments, and log lines."""

from __future__ import annotations

import logging
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Iterable

from garrison.core.clock import Clock
from garrison.core.limits.rate import RateLimit, WindowLimit
from garrison.core.log import printable
from garrison.core.tasks import Stop, Wakeup, run_all
from garrison.hosts.schema import SECOND, format_agent_id, to_timestamp_us
from garrison.hosts.store.batch import BatchOutcome
from garrison.wire.control import encode_assessment_request

log = logging.getLogger(__name__)

MAX_ANSWER_AGE_S = 3600
"""Older checks get no answer, because newer ones follow."""
MAX_WAITING_BYTES = 16 << 20
"""Answers that were not yet sent."""
MAX_AT_ONCE = 16
"""Answers to agents that are under way at the same time."""
DUMP_AFTER_S = 360.0
"""The analysis requests missing results at once, and agents answer within 300 s."""
MAX_DUMPS = 100_000
"""Policies with missing results."""
STALLED_S = 15.0
"""A synchronization without a message for this time has lost rows or answers, so the node asks for the rest."""
MAX_RESUMED = 1000
"""Stalled synchronizations that one round asks for. The others follow in the next rounds."""
PROBLEM_S = 3600.0
"""The status names an agent for this time after a refused message."""
_DAY = 86400


class HostReplies:
    """The replies of the node `name`. `send` takes an agent's id and a control message."""

    def __init__(self, name: str, send: Callable[[str, bytes], Awaitable[object]], clock: Clock) -> None:
        self._name = name
        self._send = send
        self._clock = clock
        self._waiting: deque[tuple[int, bytes]] = deque()
        self._waiting_bytes = 0
        self._wakeup = Wakeup()
        self._dumps: dict[tuple[int, str], float] = {}
        self._dump_limit = WindowLimit(8, _DAY)
        self.dropped = Counter({"refused": 0, "answers": 0})
        """Messages beyond the limits of their agent or unreadable, at least one for each batch; and unsent answers."""
        self._incomplete: dict[str, tuple[float, str]] = {}
        self._resumed: dict[tuple[int, bytes, str], tuple[float, float]] = {}
        """The time of the next request, and the pause before it, by agent, request and session."""
        self._told = WindowLimit(1, _DAY)
        self._log_limit = RateLimit(burst=20, per_s=0.1)

    def take(self, outcome: BatchOutcome) -> None:
        """Take the outcome of any node's batch."""
        age_s = (to_timestamp_us(self._clock.now()) - outcome.moment) / SECOND
        is_own = outcome.sender == self._name and age_s < MAX_ANSWER_AGE_S
        for agent, policy, is_complete in outcome.policies:
            if is_complete:
                self._dumps.pop((agent, policy), None)
            elif is_own and len(self._dumps) < MAX_DUMPS:
                self._dumps.setdefault((agent, policy), self._clock.monotonic() + DUMP_AFTER_S)
            elif is_own:
                self.dropped["answers"] += 1
        if is_own:
            for agent, message in outcome.answers:
                self._enqueue_message(agent, message)
            for agent, fault in outcome.faults.items():
                self.report(format_agent_id(agent), fault)

    def report(self, agent: str, fault: str) -> None:
        """Log the first fault of an agent in a day."""
        now = self._clock.monotonic()
        self.dropped["refused"] += 1
        self._incomplete[agent] = now, fault
        if not self._told.take(agent, now) and self._log_limit.allows("", now):
            log.warning("The state of agent %s may be incomplete: %s.", agent, printable(fault, 250))

    def problem(self) -> str:
        """Return a text about the agents whose messages were refused within PROBLEM_S; empty without any."""
        since = self._clock.monotonic() - PROBLEM_S
        self._incomplete = {agent: last for agent, last in self._incomplete.items() if last[0] > since}
        if not self._incomplete:
            return ""
        agent, (_, fault) = max(self._incomplete.items(), key=lambda pair: pair[1])
        others = f" and of {len(self._incomplete) - 1} more" if len(self._incomplete) > 1 else ""
        return f"the state of agent {agent}{others} may be incomplete: {printable(fault, 250)}"

    def resume(self, stalled: Iterable[tuple[int, bytes, str]]) -> None:
        """Send the requests of stalled synchronizations, given as agent, request and session. The pauses double."""
        now, known, room = self._clock.monotonic(), self._resumed, MAX_RESUMED
        self._resumed = {}
        for sync in stalled:
            due, pause_s = known.get(sync, (now, STALLED_S))
            if due <= now and room:
                self._enqueue_message(*sync[:2])
                due, pause_s, room = now + 2 * pause_s, 2 * pause_s, room - 1
            self._resumed[sync] = due, pause_s

    def request_results(self) -> None:
        """Request the results that are still missing after DUMP_AFTER_S."""
        now = self._clock.monotonic()
        for agent, policy in [key for key, due in self._dumps.items() if due <= now]:
            del self._dumps[agent, policy]
            if ":" not in policy and not self._dump_limit.take(format_agent_id(agent), now):
                self._enqueue_message(agent, encode_assessment_request(policy, is_first=False))

    def _enqueue_message(self, agent: int, message: bytes) -> None:
        if self._waiting_bytes < MAX_WAITING_BYTES:  # otherwise the agent's next check gets the answer
            self._waiting.append((agent, message))
            self._waiting_bytes += len(message)
            self._wakeup.set()
        else:
            self.dropped["answers"] += 1

    async def run(self, stop: Stop) -> None:
        """Send the answers until `stop`."""
        while await self._wakeup.wait(stop):
            await run_all(
                *(self._send_queued_messages() for _ in range(min(MAX_AT_ONCE, len(self._waiting)))),
                name="hosts.answer",
            )

    async def _send_queued_messages(self) -> None:
        while self._waiting:
            agent, message = self._waiting.popleft()
            self._waiting_bytes -= len(message)
            await self._send(format_agent_id(agent), message)
