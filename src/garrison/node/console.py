"""The console of a node. Its pages call the API in the same process, which checks them like any other caller."""

from __future__ import annotations

from garrison.api.http.application import Application
from garrison.api.http.errors import ApiError
from garrison.api.http.request import RequestHead
from garrison.api.http.settings import ApiSettings
from garrison.console.application import Console
from garrison.console.http_server import ConsoleServer
from garrison.console.page_table import all_page_routes
from garrison.console.ports import ApiAnswer, ApiCall
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy


class OwnApi:
    """Implements `garrison.console.ports.AskApi`."""

    def __init__(self, application: Application) -> None:
        self._application = application

    async def __call__(self, call: ApiCall) -> ApiAnswer:
        async def read(maximum: int) -> bytes:
            if len(call.content) > maximum:
                raise ApiError(413, f"the body is longer than {maximum} bytes", 413)
            return call.content

        head = RequestHead(
            method=call.method,
            path=call.path,
            query=call.query,
            headers=call.headers,
            address=call.address,
            is_counted=call.is_counted,
        )
        reply = await self._application.answer(head, read)
        return ApiAnswer(
            status=reply.status,
            content=reply.body,
            content_type=reply.content_type,
            headers={name.lower(): value for name, value in reply.headers},
            stream=reply.stream,
        )


def make_console_server(
    application: Application, settings: ApiSettings, node: str, clock: Clock, entropy: Entropy
) -> ConsoleServer:
    """Return the console for `api.yaml`, on the API's hosts unless it names others."""
    is_secure = settings.get("https.enabled")
    console = Console(OwnApi(application), all_page_routes(), clock, entropy, node=node, is_secure=is_secure)
    hosts = settings.get("console.host") or settings.get("host")
    return ConsoleServer(
        console, hosts, settings.get("console.port"), settings.get("access.trusted_proxies"), clock
    )
