"""nats-py connects through the transport that tries all addresses."""

from __future__ import annotations

import asyncio

import nats.errors
import pytest
from nats.aio.client import Client

from garrison.coordination.transport import AllAddressesTransport
from tests.support.ports import free_port


def test_nats_client_does_not_replace_an_injected_transport_on_connect() -> None:
    async def play() -> None:
        client = Client()
        client._transport = transport = AllAddressesTransport()
        with pytest.raises(nats.errors.NoServersError):
            await client.connect(
                f"nats://127.0.0.1:{free_port()}", max_reconnect_attempts=1, reconnect_time_wait=0
            )
        assert client._transport is transport

    asyncio.run(play())
