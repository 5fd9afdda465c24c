"""A node's API on a real port.

async with served(tmp_path, own(https={"enabled": False})) as (node, server, url):
    ...
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

from garrison.api.http.http_server import HttpServer
from garrison.api.http.settings import ApiSettings
from garrison.api.http.settings_reader import describe_tls_port
from garrison.core.clock import SystemClock
from garrison.core.tasks import Stop, TaskSet
from tests.support.api.node import ApiNode, api_node, settings_of
from tests.support.certificates import own_certificates
from tests.support.ports import free_port
from tests.support.wait import until

ADDRESS = "127.77.3.1"


def own(**more: Any) -> ApiSettings:
    """Settings with a free port and no limit of calls."""
    port = free_port()
    return settings_of(**{"host": [ADDRESS], "port": port, "access": {"max_request_per_minute": 0}, **more})


@asynccontextmanager
async def served(folder: Path, settings: ApiSettings) -> AsyncIterator[tuple[ApiNode, HttpServer, str]]:
    """A node's API on its port, and the address to ask."""
    async with api_node(folder, settings=settings) as node:
        server = HttpServer(node.application, settings, SystemClock())
        port = describe_tls_port(folder, settings)
        context = None if port is None else own_certificates(folder).open_context(port)
        stop, task_set = Stop(), TaskSet("http")
        running = task_set.start(server.port.run(context, stop), name="server")
        try:
            await until(lambda: server.port.listening.is_set() or running.done())
            scheme = "https" if settings.get("https.enabled") else "http"
            yield node, server, f"{scheme}://{ADDRESS}:{server.port.ports[0]}"
        finally:
            stop.set()
            await asyncio.wait([running], timeout=10)
            await task_set.cancel_all()
