"""Answers calls of other nodes, and requests of restricted nodes to this node's gateway.

Each call has a task of its own, so that a slow answer delays no other.
"""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable

import nats.errors
from nats.aio.msg import Msg

from garrison.coordination import calls
from garrison.coordination.escape import escape, unescape
from garrison.coordination.link import Answer, check_size
from garrison.coordination.session import EngineSession
from garrison.core.clock import Clock
from garrison.core.errors import ClusterUnavailable, PeerError, Refused
from garrison.core.limits.rate import RateLimit
from garrison.core.log import printable
from garrison.core.tasks import TaskSet

log = logging.getLogger(__name__)

MAX_CALLS = 64
"""Calls that are answered at the same time."""

MAX_GATEWAY_REQUESTS = 1024
"""Requests of restricted nodes at the same time; most of them wait for changes."""

GATEWAYS = "gates"
"""The queue group that spreads the first requests of restricted nodes over all gateways."""

Gateway = Callable[[str, str, bytes], Awaitable[bytes]]
"""Answers (node, command, data); the engine guarantees the node's name."""


class CallServer:
    """The commands that one node answers."""

    def __init__(self, node_name: str, clock: Clock, log_limit: RateLimit) -> None:
        self._node_name = node_name
        self._clock = clock
        self._log_limit = log_limit
        self._calls = TaskSet("coordination.calls")
        self._requests = TaskSet("coordination.gate")
        self.answers: dict[str, Answer] = {}
        self.gateway: Gateway | None = None
        self.refused = 0
        """Calls of unknown commands, and calls beyond the limits."""

    async def listen(self, session: EngineSession) -> None:
        """Takes calls that arrive in this session from now on."""
        with session.operation("listening for calls"):
            node = escape(self._node_name)
            await session.client.subscribe(f"node.{node}.*", cb=self._on_call)
            if self.gateway is not None:
                await session.client.subscribe("gate.*.any.*", GATEWAYS, cb=self._on_request)
                await session.client.subscribe(f"gate.*.{node}.*", cb=self._on_request)
            # The library may send the first ping before the subscriptions. The second one always follows them.
            await session.client.flush(timeout=5)
            await session.client.flush(timeout=5)

    async def end(self) -> None:
        """Cancels all answers that are under way."""
        await self._calls.end()
        await self._requests.end()

    async def _on_request(self, message: Msg) -> None:
        _, asking, _, command = message.subject.split(".")
        gateway = self.gateway
        assert gateway is not None

        async def answer(data: bytes) -> bytes:
            return await gateway(unescape(asking), unescape(command), data)

        if len(self._requests) >= MAX_GATEWAY_REQUESTS:
            await self._refuse_call(message, "Too many requests of restricted nodes at a time")
        else:
            self._requests.start(self._handle_call(message, "gate", answer), name="gate")

    async def _on_call(self, message: Msg) -> None:
        try:
            command = unescape(message.subject.rpartition(".")[2])
        except PeerError:
            command = ""
        answer = self.answers.get(command)
        if answer is None:
            await self._refuse_call(message, f"Unknown command: {printable(command)}")
        elif len(self._calls) >= MAX_CALLS:
            await self._refuse_call(message, "Too many calls at a time")
        else:
            self._calls.start(self._handle_call(message, command, answer), name=command)

    async def _refuse_call(self, message: Msg, text: str) -> None:
        self.refused += 1
        if self._log_limit.allows(f"refused {text}", self._clock.monotonic()):
            log.warning("Refused a call: %s", text)
        await _respond(message, calls.encode_refusal(Refused(text)))

    async def _handle_call(self, message: Msg, command: str, answer: Answer) -> None:
        try:
            data = await answer(message.data)
            check_size(data)
            envelope = calls.encode_answer(data)
        except Refused as refusal:
            envelope = calls.encode_refusal(refusal)
        except ClusterUnavailable as error:
            log.warning("The call %s did not finish: %s", command, error)
            envelope = calls.encode_failure(
                "the cluster engine did not answer it; a change may still take effect"
            )
        except Exception:
            log.exception("Answering the call %s failed", command)
            envelope = calls.encode_failure(f"{command} failed; see its log")
        await _respond(message, envelope)


async def _respond(message: Msg, envelope: bytes) -> None:
    try:
        if message.reply:
            await message.respond(envelope)
    except (nats.errors.Error, OSError) as error:
        log.debug("An answer could not be sent: %s", type(error).__name__)
