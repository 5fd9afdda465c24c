"""The child process that calls Apprise. It ends when its channel closes.

    in:   ["slack://...", "title", "body", "warning"]       one frame for each message
    out:  nothing                                           or the reason of the failure

Apprise blocks and reads answers without a limit, so it does not run inside of the node.
"""

from __future__ import annotations

import json
import logging
import resource
import socket
from functools import cache
from importlib.util import find_spec
from typing import TYPE_CHECKING

from garrison.core.connect import open_blocking_socket
from garrison.core.request_process import serve_requests

if TYPE_CHECKING:
    from apprise import Apprise

MAX_MEMORY_BYTES = 400 << 20
"""Memory of the process, so that an endless answer cannot take that of the host."""


@cache
def _make_apprise_client(url: str) -> Apprise:
    from apprise import Apprise, AppriseAsset
    from urllib3.util import connection

    # Both wait for one address after the other, and neither has an option for it.
    connection.create_connection = socket.create_connection = open_blocking_socket  # type: ignore[assignment]
    asset = AppriseAsset(app_id="Garrison", app_desc="Garrison", async_mode=False, http_redirects=False)
    return Apprise(url, asset=asset)


def notify(url: str, title: str, body: str, kind: str) -> str:
    """Send one message; return the reason of a failure, or an empty text."""
    if find_spec("apprise") is None:
        return "the library apprise is missing: docs/install.md says how to add it"
    if not (service := _make_apprise_client(url)):
        return "Apprise does not accept <hook_url>; its manual has the form for each service"
    with service.notify(body, title, kind, body_format="text", log_level=logging.WARNING) as result:
        return (
            ""
            if result
            else next((log_entry.message for log_entry in result.logs()), "") or "Apprise gave no reason"
        )


def main() -> None:
    """Answer each request of the node."""
    resource.setrlimit(resource.RLIMIT_DATA, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))
    serve_requests(lambda request: notify(*json.loads(request)).encode(errors="replace"))


if __name__ == "__main__":
    main()
