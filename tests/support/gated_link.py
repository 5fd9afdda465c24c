"""The link of a restricted node in a test. It calls a real gateway in memory, without an engine."""

from __future__ import annotations

from collections.abc import AsyncIterator

from garrison.coordination.gateway import message as messages
from garrison.coordination.gateway.client import GatewayBucket
from garrison.coordination.gateway.server import Gateway
from garrison.coordination.link import Answer, Bucket
from garrison.core.rpc import TABLE, A, Request, answer_type, encode
from garrison.core.tasks import Stop, pause
from tests.support.memory_coordination import Hub


class GatedLink:
    """The in-memory counterpart of the link in `garrison.coordination.gateway.client`."""

    def __init__(self, hub: Hub, node_name: str, gateway: Gateway) -> None:
        self.node_name = node_name
        self._hub = hub
        self._plain = hub.link(node_name)
        self._gateway = gateway
        self.transfers = self._plain.transfers

    def is_connected(self) -> bool:
        return self._plain.is_connected()

    async def bucket(self, name: str, *, ttl_s: float | None = None) -> Bucket:
        return GatewayBucket(self, name)  # type: ignore[arg-type]

    async def ask(self, question: Request[A], gateway: str = "") -> A:
        answer = await self._gateway.answer(self.node_name, TABLE[type(question)].name, encode(question))
        return messages.decode_answer(answer, answer_type(question))

    async def publish(self, subject: str, data: bytes) -> None:
        await self.ask(messages.PublishData(subject, data))

    async def call(self, node: str, command: str, data: bytes, timeout_s: float) -> bytes:
        return (await self.ask(messages.RelayCall(node, command, data, timeout_s))).data

    def subscribe(self, subject: str, stop: Stop) -> AsyncIterator[tuple[str, bytes]]:
        return self._plain.subscribe(subject, stop)

    def serve(self, command: str, answer: Answer) -> None:
        self._plain.serve(command, answer)

    async def wait_session(self, stop: Stop) -> bool:
        return not stop.is_set()

    async def pause_before_retry(self, stop: Stop) -> bool:
        return await pause(self._hub.clock, 0.1, stop)
