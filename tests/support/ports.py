"""Ports for the servers of tests.

A port that the kernel chose may go to an outgoing connection of another test before the server has it. These lie below the
ports of outgoing connections, and each process takes them in an order of its own, none twice.
"""

from __future__ import annotations

import random
import socket

_CANDIDATES = iter(random.SystemRandom().sample(range(12_000, 32_000), 20_000))


def free_port() -> int:
    """Return a port that is free on all addresses, for TCP and UDP."""
    return next(port for port in _CANDIDATES if _is_free(port))


def free_ports(count: int) -> list[int]:
    """Return `count` different free ports."""
    return [free_port() for _ in range(count)]


def is_listening(address: str, port: int) -> bool:
    """Return True if the TCP port accepts a connection."""
    try:
        with socket.create_connection((address, port), timeout=60):
            return True
    except ConnectionRefusedError:
        return False


def _is_free(port: int) -> bool:
    for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
        with socket.socket(socket.AF_INET, kind) as probe:
            try:
                probe.bind(("", port))
            except OSError:
                return False
    return True
