"""The plain way to read the events in an agent's opened message, with which tests compare the core."""

from __future__ import annotations

import re
import zlib

from garrison.analysis.event import Arrival
from garrison.core.errors import PeerError
from garrison.registry.model import Agent
from garrison.wire import receipts
from garrison.wire.event_line import decode_event, format_agent_location
from garrison.wire.receipts import Batch

_BATCH_HEADER = re.compile(rb"#\*([0-9a-f]{16})([0-9a-f]{8})")
_AGE = re.compile(rb"#@([0-9a-f]{8})")


def read_events(agent: Agent, message: bytes, sealed_bytes: int, at: float) -> list[Arrival]:
    """Return the valid events of a message in any form. Raises `PeerError` for an invalid batch."""
    if message.startswith(receipts.BATCH):
        batch = decode_batch(message, sealed_bytes)
        parts = [
            (receipts.encode_sequence_number(batch.first_number + index), event, batch.age_s)
            for index, event in enumerate(batch.events)
        ]
    else:
        parts = [(*receipts.split_sequence_number(message), 0.0)]
    return [arrival for part in parts if (arrival := _read_event(agent, *part, at))]


def _read_event(agent: Agent, number: bytes, event: bytes, age_s: float, at: float) -> Arrival | None:
    if event.startswith(receipts.AGED):
        age_s, event = split_age(event)
    try:
        queue, location, text = decode_event(event)
    except PeerError:
        return None
    if location.startswith(b"keepalive"):
        return None
    event_id = number and b"%b-%b%08x" % (agent.id.encode(), number, zlib.crc32(event))
    location = format_agent_location(agent.id, agent.name, agent.ip, location)
    return Arrival(queue, location, text, at, event_id, age_s)


def split_age(message: bytes) -> tuple[float, bytes]:
    """Split a message into its age in seconds and its event. Without a valid age, return 0 and the whole message."""
    match = _AGE.match(message)
    return (int(match[1], 16) / 1000, message[match.end() :]) if match else (0.0, message)


def decode_batch(message: bytes, sealed_bytes: int) -> Batch:
    """Return the batch in a message whose envelope had `sealed_bytes`. Raises `PeerError` for an invalid one."""
    header = _BATCH_HEADER.match(message)
    if header is None:
        raise PeerError("its header is wrong")
    first_number, events = int(header[1], 16), receipts.unpack_events(message[header.end() :])
    if first_number + len(events) > 1 << 64:
        raise PeerError("its numbers are too high")
    if sum(map(len, events)) > receipts.MAX_BATCH_BYTES:
        raise PeerError("it is too large")
    if len(events) * receipts.MIN_SEALED_EVENT_BYTES > sealed_bytes:
        raise PeerError("it has too many events for its envelope")
    return Batch(first_number, int(header[2], 16) / 1000, events)
