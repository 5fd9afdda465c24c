"""Tests whether this node reaches an address: resolve the name and connect to each port without sending data."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence

from garrison.api.rpc import Reachability
from garrison.core.connect import open_stream, resolve

WITHIN_S = 2.0
"""Time after which an address counts as silent."""

MAX_ADDRESSES = 8
"""Addresses shown for one name."""


async def check_reachability(address: str, ports: Sequence[int], within_s: float = WITHIN_S) -> Reachability:
    """The resolved `addresses`, and the state of each of `ports`: `open`, `refused`, `silent` or `unreachable`."""
    try:
        async with asyncio.timeout(within_s):
            resolved = await resolve(address, 0)
    except (OSError, TimeoutError, UnicodeError):
        return Reachability(addresses=[], ports={})
    states = await asyncio.gather(*(_probe_port(address, port, within_s) for port in ports))
    known = [str(place[0]) for _, place in resolved]
    return Reachability(
        addresses=known[:MAX_ADDRESSES], ports=dict(zip(map(str, ports), states, strict=True))
    )


async def _probe_port(address: str, port: int, within_s: float) -> str:
    try:
        async with asyncio.timeout(within_s):
            _, writer = await open_stream(address, port)
    except ConnectionRefusedError:
        return "refused"
    except TimeoutError:
        return "silent"
    except OSError:
        return "unreachable"
    writer.close()
    return "open"
