"""The child process that calls Apprise. It ends when its channel closes.

    in:   ["slack://...", "title", "body", "warning"]       one frame for each message
    out:  nothing                                           or the reason of the failure

Apprise runs in a separate process because it blocks and reads responses without a size limit.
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
"""Memory limit of the Apprise process, so that an endless response cannot exhaust the host's memory."""


@cache
def _make_apprise_client(url: str) -> Apprise:
    from apprise import Apprise, AppriseAsset
    from urllib3.util import connection

    # Both wait for one address after the other, and neither has an option for it.
    connection.create_connection = socket.create_connection = open_blocking_socket  # type: ignore[assignment]
    asset = AppriseAsset(app_id="Garrison", app_desc="Garrison", async_mode=False, http_redirects=False)
    return Apprise(url, asset=asset)


def send_notification(url: str, title: str, body: str, notify_type: str) -> str:
    """Send one message through Apprise. Return the reason for a failure, or "" on success."""
    if find_spec("apprise") is None:
        return "the library apprise is missing: docs/install.md says how to add it"
    if not (service := _make_apprise_client(url)):
        return "Apprise does not accept <hook_url>; its manual has the form for each service"
    with service.notify(body, title, notify_type, body_format="text", log_level=logging.WARNING) as result:
        return (
            ""
            if result
            else next((log_entry.message for log_entry in result.logs()), "") or "Apprise gave no reason"
        )


def main() -> None:
    """Limit this process's memory, then send a notification for each request from the node."""
    resource.setrlimit(resource.RLIMIT_DATA, (MAX_MEMORY_BYTES, MAX_MEMORY_BYTES))
    serve_requests(lambda request: send_notification(*json.loads(request)).encode(errors="replace"))


if __name__ == "__main__":
    main()
