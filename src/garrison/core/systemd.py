"""Reports to systemd: the service is ready, and its event loop still runs. Source: sd_notify(3).

Each report is one datagram to the socket in NOTIFY_SOCKET. Without that variable, nothing is sent and no task runs.
"""

from __future__ import annotations

import logging
import os
import socket
from collections.abc import AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager
from dataclasses import dataclass

from garrison.core.clock import Clock
from garrison.core.log import printable
from garrison.core.tasks import TaskSet

log = logging.getLogger(__name__)

REPORT_INTERVAL_S = 1.0


@dataclass(frozen=True, slots=True)
class UnitState:
    """The service state reported to systemd.

    `systemctl start` returns once `is_ready` is true, and `systemctl status` shows `text`.
    """

    is_ready: bool
    text: str


@asynccontextmanager
async def reporting_to_systemd(
    clock: Clock, get_state: Callable[[], UnitState], environment: Mapping[str, str] = os.environ
) -> AsyncIterator[None]:
    """Send systemd watchdog keepalives from the event loop during the `with` block.

    Also report the service's status whenever the result of `get_state` changes.
    """
    task_set = TaskSet("systemd")
    if address := environment.get("NOTIFY_SOCKET"):
        task_set.start(_send_watchdog_and_status_periodically(clock, get_state, address), name="report")
    try:
        yield
    finally:
        await task_set.cancel_all()


async def _send_watchdog_and_status_periodically(
    clock: Clock, get_state: Callable[[], UnitState], notify_socket_address: str
) -> None:
    target = (
        "\0" + notify_socket_address[1:] if notify_socket_address.startswith("@") else notify_socket_address
    )
    reported, has_failed = None, False
    # The socket stays open, so that a process without a free file descriptor can still report.
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as link:
        link.setblocking(False)
        while True:
            current, lines = get_state(), ["WATCHDOG=1"]
            if current != reported:
                lines.append(f"STATUS={printable(current.text)}")
                if current.is_ready:
                    lines.append("READY=1")
            try:
                link.sendto("\n".join(lines).encode(), target)
                reported, has_failed = current, False
            except OSError as error:
                if not has_failed:
                    log.warning("Cannot report to systemd at %s: %s", notify_socket_address, error)
                has_failed = True
            await clock.sleep(REPORT_INTERVAL_S)
