"""Makes a blocking httpx2 client try all IP addresses of a host name concurrently.

The asynchronous client already does this.
"""

from __future__ import annotations

from typing import Any

import httpcore2
import httpx2
from httpcore2._backends.sync import SyncStream

from garrison.core.connect import open_blocking_socket


class _ConcurrentConnectBackend(httpcore2.SyncBackend):
    def connect_tcp(
        self, host: str, port: int, timeout: float | None = None, *_: Any, **__: Any
    ) -> SyncStream:
        try:
            return SyncStream(open_blocking_socket((host, port), timeout))
        except TimeoutError as error:
            raise httpcore2.ConnectTimeout("timed out") from error
        except OSError as error:
            raise httpcore2.ConnectError(error) from error


def create_http_client(**options: Any) -> httpx2.Client:
    """Create an `httpx2.Client` that tries all IP addresses of a host concurrently.

    The backend is patched in, because httpx2 has no option for it.
    """
    client = httpx2.Client(**options)
    for transport in (client._transport, *client._mounts.values()):
        if isinstance(transport, httpx2.HTTPTransport):
            transport._pool._network_backend = _ConcurrentConnectBackend()
    return client
