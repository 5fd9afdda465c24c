"""Produces alerts to a Kafka topic. The key is the agent's id, so that its alerts stay in order in one partition."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from ssl import SSLContext
from typing import Any

from aiokafka import AIOKafkaProducer, conn
from aiokafka.errors import KafkaConnectionError, KafkaError, MessageSizeTooLargeError

from garrison.config.outputs.kinds import BrokerConfig
from garrison.core.connect import open_socket
from garrison.core.tasks import start_task
from garrison.outputs.alert import OutgoingAlert
from garrison.outputs.destination import BatchReceipt, Destination, DestinationUnavailable, OutputContext
from garrison.outputs.destinations.tls import load_client_tls

_TOO_LARGE = "the alert is larger than the producer or the topic allows"

MAX_FRAME_BYTES = 16 << 20
"""Maximum size of one response from a Kafka broker, such as the metadata of a large cluster."""


class _BoundedProtocol(conn.AIOKafkaProtocol):  # type: ignore[misc]
    """An aiokafka protocol that aborts the connection if a broker announces a response larger than MAX_FRAME_BYTES."""

    def connection_made(self, transport: asyncio.Transport) -> None:
        self._abort, self._unframed = transport.abort, bytearray()
        super().connection_made(transport)

    def data_received(self, data: bytes) -> None:
        self._unframed += data
        while len(self._unframed) >= 4 + (size := int.from_bytes(self._unframed[:4])):
            del self._unframed[: 4 + size]
        if size > MAX_FRAME_BYTES:
            self._abort()
        else:
            super().data_received(data)


conn.AIOKafkaProtocol = _BoundedProtocol  # aiokafka has no option for this limit; only this output uses it


class _AllAddressesLoop:
    """A proxy of the event loop that makes aiokafka's connections try all addresses of a broker's host name."""

    def __init__(self, loop: asyncio.AbstractEventLoop) -> None:
        self._loop = loop

    def __getattr__(self, name: str) -> Any:
        return getattr(self._loop, name)

    async def create_connection(
        self, factory: Callable[[], asyncio.Protocol], host: str, port: int, ssl: SSLContext | None
    ) -> tuple[asyncio.Transport, asyncio.Protocol]:
        opened, name = await open_socket(host, port), host if ssl else None
        return await self._loop.create_connection(factory, sock=opened, ssl=ssl, server_hostname=name)


class _AllAddressesConnection(conn.AIOKafkaConnection):  # type: ignore[misc]
    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self._loop = _AllAddressesLoop(asyncio.get_running_loop())


conn.AIOKafkaConnection = _AllAddressesConnection


class KafkaDestination(Destination):
    """Produces alerts to a Kafka topic.

    An alert counts as delivered when all in-sync replicas have it. The header `id` lets a consumer drop duplicates.
    """

    def __init__(self, config: BrokerConfig, context: OutputContext) -> None:
        self._config = config
        self._context = context
        self._producer: AIOKafkaProducer | None = None

    async def start(self) -> None:
        config = self._config
        self._producer = AIOKafkaProducer(
            bootstrap_servers=list(config.servers),
            client_id=f"garrison-{self._context.node_name}",
            acks="all",
            request_timeout_ms=int(
                self._context.config.timeout_s * 1000 / 3
            ),  # so that its own reason comes first
            security_protocol=("SASL_" if config.username else "") + ("SSL" if config.tls else "PLAINTEXT"),
            ssl_context=await load_client_tls(config.tls, self._context.home.root) if config.tls else None,
            sasl_mechanism=config.mechanism,
            sasl_plain_username=config.username,
            sasl_plain_password=config.password,
        )
        try:
            await self._producer.start()
        except KafkaConnectionError:  # aiokafka raises the same error for all three causes
            raise DestinationUnavailable(
                "no broker accepts the connection; check address, certificates and login"
            ) from None
        except KafkaError as error:
            raise DestinationUnavailable(str(error)) from None

    async def send(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        assert self._producer is not None
        pending: dict[int, asyncio.Future[object]] = {}
        refused = {}
        try:
            for index, alert in enumerate(batch):
                try:
                    key, headers = alert.field_text("agent.id").encode(), [("id", alert.id.encode())]
                    pending[index] = await self._producer.send(
                        self._config.topic, alert.line, key, headers=headers
                    )
                except MessageSizeTooLargeError:
                    refused[index] = _TOO_LARGE
            for index, future in pending.items():
                try:
                    await future
                except MessageSizeTooLargeError:
                    refused[index] = _TOO_LARGE
        except KafkaError as error:
            raise DestinationUnavailable(str(error)) from None
        finally:
            for future in pending.values():
                future.cancel()  # else asyncio logs the same error for each alert
        return BatchReceipt(len(batch), refused)

    async def close(self) -> None:
        if self._producer is not None:
            # A stop that is cancelled leaves the producer's tasks and sockets behind.
            await asyncio.shield(start_task(self._producer.stop(), name="end of a Kafka producer"))
