"""Sends the active responses of rules to agents of any node, or runs them on this host.

RuleOrders ──take──▶ queue, bounded for each target ──▶ delivery ──▶ agents
                                                   └──▶ programs in this node's active-response/bin
"""

from __future__ import annotations

import asyncio
import logging
from collections import Counter
from collections.abc import Callable, Collection, Iterable
from pathlib import Path

from garrison.agent.commands import AgentLogLine
from garrison.agent.responder import Responder
from garrison.alerts.response import ALL, MANAGER, ResponseOrder
from garrison.analysis.modules.assessment_results import DumpRequest
from garrison.cluster.control.delivery_client import Delivery
from garrison.config.model import RespondingConfig
from garrison.core.clock import Clock
from garrison.core.limits.rate import RateLimit
from garrison.core.log import printable
from garrison.core.tasks import Stop, TaskSet
from garrison.registry.statuses.store import AgentStatusTable
from garrison.wire import control
from garrison.wire.response_order import decode_refusal, encode_table, select_payload_for_version

MAX_ORDERS = 4_096
"""Orders in progress."""

MAX_OF_TARGET = 256
"""The same for one target."""

MAX_SENDING = 32
"""Orders that are sent at a time."""

MAX_TRIES, RETRY_AFTER_S = 5, 1.0
"""An agent that moves to another node is connected again after some seconds."""

log = logging.getLogger(__name__)


def encode_ar_conf(config: RespondingConfig) -> bytes:
    """The content of `ar.conf` for these responses."""
    return encode_table(
        (response.name, response.executable, response.timeout_s) for response in config.responses
    ).encode()


class ResponseSender:
    """The orders of one node. `restart` restarts this node, because that is a response too."""

    def __init__(
        self,
        home: Path,
        delivery: Delivery,
        status_table: AgentStatusTable,
        clock: Clock,
        restart: Callable[[], None],
    ) -> None:
        self._delivery = delivery
        self._status_table = status_table
        self._clock = clock
        self._own = Responder(
            home, clock, _write_log, restart, lambda name, why: self._record_lost_response(name, MANAGER, why)
        )
        self._task_set = TaskSet("responses")
        self._sending = asyncio.Semaphore(MAX_SENDING)
        self._of_target: Counter[str] = Counter()
        self._log_limit = RateLimit(burst=1, per_s=1 / 60)
        self.sent = 0
        """Number of agents and hosts that got an order."""
        self.missed = 0
        """Number of orders that reached no target, were too many, or that their target did not carry out."""

    def use(self, config: RespondingConfig) -> None:
        """Uses this configuration for the responses that run on this host."""
        self._own.repeated_min = config.repeated_offenders_min

    def take(self, order: ResponseOrder) -> None:
        """Carries out the order in the background. It is dropped and counted when too many are in progress."""
        if len(self._task_set) >= MAX_ORDERS or self._of_target[order.target] >= MAX_OF_TARGET:
            self._record_lost_response(order.name, order.target, "too many orders are in progress")
            return
        self._of_target[order.target] += 1
        self._task_set.start(self._execute_response(order), name=order.name)

    def record_refusal_event(self, agent: str, text: bytes) -> None:
        """Counts an order that an agent reports as not carried out. `text` is an event from REFUSAL_LOCATION."""
        if refusal := decode_refusal(text):
            self._record_lost_response(refusal[0], agent, refusal[1])

    def request_dump(self, request: DumpRequest) -> None:
        """Asks an agent for all results of a policy in the background. A dropped request is repeated at the next scan."""
        if len(self._task_set) < MAX_ORDERS:
            self._task_set.start(self._send_dump_request(request), name="assessment")

    async def _send_dump_request(self, request: DumpRequest) -> None:
        message = control.encode_assessment_request(request.policy, is_first=request.is_first)
        await self._send_with_retry(lambda: [(message, [request.agent])])

    async def run(self, stop: Stop) -> None:
        """Runs until `stop`, then reverts the responses that are active on this host."""
        self._own.start()
        await stop.wait()
        await self._task_set.end()
        await self._own.end()

    async def _execute_response(self, order: ResponseOrder) -> None:
        try:
            reached = await self._deliver_to_targets(order)
        finally:
            self._of_target[order.target] -= 1
            if not self._of_target[order.target]:
                del self._of_target[order.target]
        self.sent += reached
        if not reached:
            self._record_lost_response(
                order.name, order.target, "the agent is not connected, or its node does not answer"
            )

    async def _deliver_to_targets(self, order: ResponseOrder) -> int:
        """Number of agents and hosts that got the order."""
        if order.target == MANAGER:
            self._own.respond(order.payload)
            return 1
        return await self._send_with_retry(lambda: self._build_messages(order))

    async def _send_with_retry(self, messages: Callable[[], Iterable[tuple[bytes, Collection[str]]]]) -> int:
        """Sends messages to agents, and returns the number of agents that got one. Retries while none does."""
        reached = 0
        for _ in range(MAX_TRIES):
            async with self._sending:
                for message, identities in messages():
                    reached += len(await self._delivery.send(identities, message))
            if reached:
                break
            await self._clock.sleep(RETRY_AFTER_S)
        return reached

    def _build_messages(self, order: ResponseOrder) -> Iterable[tuple[bytes, Collection[str]]]:
        """The messages with their agents, because agents of different versions read different forms."""
        if order.target == ALL:
            live_statuses = [status for status in self._status_table.all() if status.is_live]
        else:
            status = self._status_table.get(order.target)
            live_statuses = [status] if status is not None and status.is_live else []
        groups: dict[bytes, list[str]] = {}
        for status in live_statuses:
            payload = select_payload_for_version(status.version, order.payload, order.old)
            if payload is not None:
                groups.setdefault(payload, []).append(status.id)
        return [(control.encode_execd(payload), identities) for payload, identities in groups.items()]

    def _record_lost_response(self, name: str, target: str, why: str) -> None:
        self.missed += 1
        if self._log_limit.allows(target, self._clock.monotonic()):
            log.warning("Active response %s for %s is lost: %s", printable(name), target, printable(why))


def _write_log(line: AgentLogLine) -> None:
    log.log(logging.getLevelName(line.level), "%s", line.text)
