"""Publishes alerts to an external NATS JetStream stream. The header `Nats-Msg-Id` lets the stream drop duplicates."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from nats import errors
from nats.aio.client import Client
from nats.js.errors import APIError, NoStreamResponseError
from nats.protocol.parser import Parser

from garrison.config.outputs.kinds import BrokerConfig
from garrison.coordination.transport import AllAddressesTransport
from garrison.outputs.alert import OutgoingAlert
from garrison.outputs.connection_client import describe_failure
from garrison.outputs.destination import BatchReceipt, Destination, DestinationUnavailable, OutputContext
from garrison.outputs.destinations.tls import load_client_tls

_HEADER_BYTES = len(b"NATS/1.0\r\nNats-Msg-Id: \r\n\r\n")
_TOO_LARGE_FOR_STREAM = 10054

MAX_UNPARSED_BYTES = 1 << 20
"""Maximum size of an incomplete protocol message from the NATS server."""


class _BoundedParser(Parser):
    """A nats-py parser that limits the size of a message from the server, for which nats-py has no option."""

    async def parse(self, data: bytes = b"") -> None:
        if len(self.buf) > MAX_UNPARSED_BYTES:
            raise errors.ProtocolError
        await super().parse(data)


class NatsDestination(Destination):
    """Publishes alerts to NATS JetStream. An alert counts as delivered when the stream has acknowledged it."""

    max_batch = 200

    def __init__(self, config: BrokerConfig, context: OutputContext) -> None:
        self._config = config
        self._context = context
        self._client = Client()
        self._last_error: Exception | None = None

    async def start(self) -> None:
        config = self._config
        self._client, self._last_error = Client(), None
        self._client._transport = AllAddressesTransport()
        self._client._ps = _BoundedParser(self._client)
        try:
            await self._client.connect(
                [f"nats://{server}" for server in config.servers],
                user=config.username or None,
                password=config.password or None,
                tls=await load_client_tls(config.tls, self._context.home.root) if config.tls else None,
                tls_handshake_first=config.tls is not None,
                allow_reconnect=False,
                max_reconnect_attempts=1,
                reconnect_time_wait=0,
                error_cb=self._record_error,
            )
        except errors.Error as error:
            raise DestinationUnavailable(describe_failure(self._last_error or error)) from None

    async def _record_error(self, error: Exception) -> None:
        self._last_error = error

    async def send(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        results = await asyncio.gather(*map(self._publish, batch), return_exceptions=True)
        for result in results:
            if isinstance(result, NoStreamResponseError):
                raise DestinationUnavailable(f"no stream takes the subject {self._config.topic}")
            if isinstance(result, BaseException):
                raise DestinationUnavailable(
                    describe_failure(self._last_error or self._client.last_error or result)
                )
        return BatchReceipt(
            len(batch), {index: str(reason) for index, reason in enumerate(results) if reason}
        )

    async def _publish(self, alert: OutgoingAlert) -> str:
        """Publish one alert. Return "" on success, or the reason if the alert is too large."""
        # The server counts the header too, and closes the connection for a larger message.
        if len(alert.line) + len(alert.id) + _HEADER_BYTES > self._client.max_payload:
            return "the alert is larger than max_payload of the server"
        try:
            await self._client.jetstream().publish(
                self._config.topic, alert.line, headers={"Nats-Msg-Id": alert.id}
            )
        except APIError as error:
            if error.err_code != _TOO_LARGE_FOR_STREAM:
                raise
            return "the alert is larger than max_msg_size of the stream"
        return ""

    async def close(self) -> None:
        await self._client.close()
