"""A batch of events between the processes of a node, in msgpack. Pure.

`count_events` reads only the number of events, so that a batch can be passed on without decoding.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Annotated

import msgspec
from msgspec import Meta

from garrison.core.errors import PeerError
from garrison.ingest.ports import AgentEvent
from garrison.wire.event_line import internal_location

_encode = msgspec.msgpack.Encoder().encode

Event = tuple[Annotated[str, Meta(min_length=1, max_length=1)], bytes, bytes, float, bytes]
"""(queue, location, message, received at, id) as in `analysis.event.Arrival`."""

_FIX_ARRAY, _ARRAY_16 = 0x90, 0xDC
"""The first byte of an array in msgpack: with up to 15 members, and with more."""

MAX_EVENTS = 128
MAX_EVENT_BYTES = 256 << 10
"""A batch is closed at this number of events or bytes."""

_decode_events = msgspec.msgpack.Decoder(
    Annotated[list[Event], Meta(min_length=1, max_length=MAX_EVENTS)]
).decode


def to_event(event: AgentEvent) -> Event:
    """An agent's event, with the agent in its location."""
    agent = event.agent
    location = internal_location(agent.id, agent.name, agent.ip, event.location)
    return event.queue, location, event.text, event.received_at, event.id


def encode_events(events: Sequence[Event]) -> bytes:
    """The batch as the content of a frame."""
    return _encode(events)


def decode_events(content: bytes) -> list[Event]:
    """The events of a batch; `PeerError` for other data."""
    try:
        events: list[Event] = _decode_events(content)
        return events
    except (msgspec.MsgspecError, RecursionError, ValueError) as error:
        raise PeerError(f"not a batch of events: {error}") from error


def count_events(content: bytes) -> int:
    """Number of events in a batch, read from its first bytes; `PeerError` for other data."""
    kind = content[0] if content else 0
    if kind == _ARRAY_16:
        count = int.from_bytes(content[1:3], "big")
    else:
        count = kind - _FIX_ARRAY if kind & 0xF0 == _FIX_ARRAY else 0
    if not 1 <= count <= MAX_EVENTS:
        raise PeerError("not a batch of events")
    return count
