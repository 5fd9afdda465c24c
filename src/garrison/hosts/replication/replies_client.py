"""Does the follow-up work after a batch of host state messages is stored.

It responds to agents' integrity checks, requests missing SCA results, and logs refused messages.
"""

from __future__ import annotations

import logging
from collections import Counter, deque
from collections.abc import Awaitable, Callable, Iterable

from garrison.core.clock import Clock
from garrison.core.limits.rate import RateLimit, WindowLimit
from garrison.core.log import printable
from garrison.core.tasks import Stop, Wakeup, run_concurrently
from garrison.hosts.schema import SECOND, format_agent_id, to_timestamp_us
from garrison.hosts.store.batch import BatchOutcome
from garrison.wire.control import encode_assessment_request

log = logging.getLogger(__name__)

MAX_CHECK_AGE_S = 3600
"""Integrity checks older than this get no response, because newer checks follow."""
MAX_WAITING_BYTES = 16 << 20
"""Maximum total size of the responses that wait to be sent to agents."""
MAX_CONCURRENT_SENDS = 16
"""Maximum number of responses that are sent to agents concurrently."""
DUMP_REQUEST_DELAY_S = 360.0
"""Delay before missing SCA results are requested again.

The analysis requests them at once, and agents respond within 300 s.
"""
MAX_INCOMPLETE_SCA_POLICIES = 100_000
"""Maximum number of SCA policies with missing results that are tracked."""
SYNC_STALL_TIMEOUT_S = 15.0
"""Time without a message after which a table synchronization counts as stalled.

The node then asks the agent for the remaining rows.
"""
MAX_RESUMED_SYNCS = 1000
"""Maximum number of stalled synchronizations that are resumed in one round. The others follow in later rounds."""
REFUSAL_REPORT_S = 3600.0
"""Time for which the node's status lists an agent after one of its messages was refused."""
_DAY = 86400


class HostReplies:
    """Sends control messages to agents in response to their host state messages, such as responses to integrity checks.

    `name` is this node's name. The callback `send` takes an agent id and a control message.
    """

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
        """Counts of refused agent messages (`refused`) and of responses that were not sent (`answers`).

        A message is refused if it is unreadable or exceeds its agent's quota. Several refusals in one batch may count
        as one.
        """
        self._incomplete: dict[str, tuple[float, str]] = {}
        self._resumed: dict[tuple[int, bytes, str], tuple[float, float]] = {}
        """Backoff state of each stalled synchronization: the time of the next request and the current delay.

        The key is (agent, request, session).
        """
        self._warning_limit = WindowLimit(1, _DAY)
        self._log_limit = RateLimit(burst=20, per_s=0.1)

    def queue_responses_for_batch(self, outcome: BatchOutcome) -> None:
        """Queue the responses to agents that result from applying a batch of host state messages.

        Only the node that sent the batch responds.

        Also record refused messages and SCA policies with missing results.

        A batch from another node only marks SCA policies as complete.
        """
        age_s = (to_timestamp_us(self._clock.now()) - outcome.moment) / SECOND
        is_own = outcome.sender == self._name and age_s < MAX_CHECK_AGE_S
        for agent, policy, is_complete in outcome.policies:
            if is_complete:
                self._dumps.pop((agent, policy), None)
            elif is_own and len(self._dumps) < MAX_INCOMPLETE_SCA_POLICIES:
                self._dumps.setdefault((agent, policy), self._clock.monotonic() + DUMP_REQUEST_DELAY_S)
            elif is_own:
                self.dropped["answers"] += 1
        if is_own:
            for agent, message in outcome.answers:
                self._enqueue_message(agent, message)
            for agent, reason in outcome.faults.items():
                self.record_refused_message(format_agent_id(agent), reason)

    def record_refused_message(self, agent: str, reason: str) -> None:
        """Record that an agent's message was refused, and log a warning at most once a day for that agent."""
        now = self._clock.monotonic()
        self.dropped["refused"] += 1
        self._incomplete[agent] = now, reason
        if not self._warning_limit.count_request(agent, now) and self._log_limit.try_acquire("", now):
            log.warning("The state of agent %s may be incomplete: %s.", agent, printable(reason, 250))

    def describe_recent_refusals(self) -> str:
        """Return a status message about the agents whose host state messages were recently refused.

        Return an empty string if there are no such agents.
        """
        since = self._clock.monotonic() - REFUSAL_REPORT_S
        self._incomplete = {agent: last for agent, last in self._incomplete.items() if last[0] > since}
        if not self._incomplete:
            return ""
        agent, (_, reason) = max(self._incomplete.items(), key=lambda pair: pair[1])
        others = f" and of {len(self._incomplete) - 1} more" if len(self._incomplete) > 1 else ""
        return f"the state of agent {agent}{others} may be incomplete: {printable(reason, 250)}"

    def resume_stalled_syncs(self, stalled: Iterable[tuple[int, bytes, str]]) -> None:
        """Ask agents to continue stalled synchronizations, with exponential backoff.

        Each item of `stalled` is (agent, request, session).
        """
        now, previous, room = self._clock.monotonic(), self._resumed, MAX_RESUMED_SYNCS
        self._resumed = {}
        for sync in stalled:
            due, pause_s = previous.get(sync, (now, SYNC_STALL_TIMEOUT_S))
            if due <= now and room:
                self._enqueue_message(*sync[:2])
                due, pause_s, room = now + 2 * pause_s, 2 * pause_s, room - 1
            self._resumed[sync] = due, pause_s

    def request_missing_sca_results(self) -> None:
        """Ask agents for the SCA results that are still missing after DUMP_REQUEST_DELAY_S."""
        now = self._clock.monotonic()
        for agent, policy in [key for key, due in self._dumps.items() if due <= now]:
            del self._dumps[agent, policy]
            if ":" not in policy and not self._dump_limit.count_request(format_agent_id(agent), now):
                self._enqueue_message(agent, encode_assessment_request(policy, is_first=False))

    def _enqueue_message(self, agent: int, message: bytes) -> None:
        if self._waiting_bytes < MAX_WAITING_BYTES:  # otherwise the agent's next check gets the response
            self._waiting.append((agent, message))
            self._waiting_bytes += len(message)
            self._wakeup.set()
        else:
            self.dropped["answers"] += 1

    async def run(self, stop: Stop) -> None:
        """Send the queued responses to agents until `stop` is set."""
        while await self._wakeup.wait(stop):
            await run_concurrently(
                *(self._send_queued_messages() for _ in range(min(MAX_CONCURRENT_SENDS, len(self._waiting)))),
                name="hosts.answer",
            )

    async def _send_queued_messages(self) -> None:
        while self._waiting:
            agent, message = self._waiting.popleft()
            self._waiting_bytes -= len(message)
            await self._send(format_agent_id(agent), message)
