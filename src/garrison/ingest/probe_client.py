"""Finds out which node responds at an agent port, for example through a load balancer.

The protocol is in `wire.node_probe`.
"""

from __future__ import annotations

import asyncio
import os

from garrison.core.connect import open_stream
from garrison.core.errors import PeerError
from garrison.wire import node_probe
from garrison.wire.agent_frame import FrameReader, encode_frame

MAX_READ_BYTES = 4096


async def probe_node_name(address: str, port: int, cluster_key: str, timeout_s: float = 5.0) -> str | None:
    """Return the name of the node that one new TCP connection to this port reaches.

    Return None if a manager responds without its name. Such a manager has another cluster key, is a restricted worker,
    or runs an earlier release. Raises `OSError` if the connection fails, and `TimeoutError` if no response arrives in
    time. Raises `PeerError` if the peer closes the connection or speaks another protocol.
    """
    probe = node_probe.encode_probe(cluster_key, os.urandom(node_probe.NONCE_BYTES))
    async with asyncio.timeout(timeout_s):
        reader, writer = await open_stream(address, port)
        try:
            writer.write(encode_frame(probe))
            frames = FrameReader()
            while data := await reader.read(MAX_READ_BYTES):
                if envelopes := frames.feed(data):
                    return node_probe.decode_probe_response(envelopes[0], probe, cluster_key)
        finally:
            writer.close()
    raise PeerError("the connection was closed without an answer")
