"""Numbered events and their receipts: Garrison's extension of the agent channel over TCP. Pure.

    agent      #!-agent startup {"version":"v4.14.7","receipts":1}      stock managers read only `version`
    manager    #!-agent ack receipts                                    only to an agent that asked
    agent      #+00c0ffee0000002a1:/var/log/auth.log:TEXT               only after that answer
    manager    #!-written 00c0ffee0000002a                              this event and all before it on this connection

An event keeps its number in each connection and after a restart of the agent.

An agent that adds `"heartbeats":1` to its hello gets `#!-agent ack receipts heartbeats`, or `#!-agent ack heartbeats`
over UDP. The node then sends `#pong` unasked while it does not read the agent, and announces an orderly shutdown.

An agent that also adds `"ages":1` gets the further word `ages`. It then says how many milliseconds ago it read a late
event. An age needs no common clock.

    agent      #+00c0ffee0000002a#@0003a9801:/var/log/auth.log:TEXT     read 240 s ago; over UDP without the number

Over TCP, `"batches":1` gets the further word `batches`. One message may then hold events with consecutive numbers.

    | #* | first number: 16 hex | age: 8 hex | count | length of each event | events ...       u32, little-endian

A node reads these forms in `native/src/intake/messages.rs`.
Source: docs/protocol/agent-channel.md 5.6; docs/decisions/037-at-least-once.md, 045-failover-of-agents.md,
054-late-events.md, 056-the-agent-works-in-batches.md.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Sequence
from enum import Enum
from itertools import accumulate, pairwise
from typing import NamedTuple

from garrison.core.errors import PeerError
from garrison.wire.control import ACK, FORCE_RECONNECT


class Agreement(Enum):
    """The possible acknowledgments of an agent's startup message.

    Each one names the protocol extensions (receipts, heartbeats, ages, batches) that the manager agrees to use.
    """

    NONE = ACK
    RECEIPTS = ACK + b"receipts"
    HEARTBEATS = ACK + b"heartbeats"
    BOTH = ACK + b"receipts heartbeats"
    HEARTBEATS_AND_AGES = ACK + b"heartbeats ages"
    BOTH_AND_AGES = ACK + b"receipts heartbeats ages"
    ALL = ACK + b"receipts heartbeats ages batches"

    @property
    def has_receipts(self) -> bool:
        return self in (Agreement.RECEIPTS, Agreement.BOTH, Agreement.BOTH_AND_AGES, Agreement.ALL)

    @property
    def has_heartbeats(self) -> bool:
        return self not in (Agreement.NONE, Agreement.RECEIPTS)

    @property
    def has_ages(self) -> bool:
        return self in (Agreement.HEARTBEATS_AND_AGES, Agreement.BOTH_AND_AGES, Agreement.ALL)

    @property
    def has_batches(self) -> bool:
        return self is Agreement.ALL


NODE_STOPS = FORCE_RECONNECT + b" stopping"
"""The reconnect command that a node sends at an orderly shutdown. The agent returns when the node runs again."""

NUMBERED = b"#+"
RECEIPT = b"#!-written "

HEADER_BYTES = 18
"""Length of the prefix of a numbered event: `#+` and 16 hex digits.

With a longer prefix, the longest event would not fit into a frame.
"""

AGED, AGE_BYTES = b"#@", 10
"""The prefix of a late event, and its length with the 8 hex digits."""

MIN_AGE_S, MAX_AGE_S = 1.0, 0xFFFFFFFF / 1000
"""A younger event is not late and carries no age. An older one carries the highest age, 49 days."""

BATCH = b"#*"

MAX_BATCH_EVENTS, MAX_BATCH_BYTES = 256, 32 << 10
"""The most events in a batch, and their total size. A longer event travels alone, as a numbered event."""

MIN_SEALED_EVENT_BYTES = 16
"""Each event of a batch takes at least this much of its envelope; the agent pads an envelope that is shorter.

A node bounds its reads and its journal in bytes, and this limit makes them bounds on events too.
"""

_HEADER = re.compile(rb"#\+([0-9a-f]{16})")


def encode_sequence_number(number: int) -> bytes:
    """Encode an event's sequence number, from 0 to 2**64 - 1, as 16 hex digits."""
    return b"%016x" % number


def split_sequence_number(message: bytes) -> tuple[bytes, bytes]:
    """Split a message into its sequence number and its event.

    A message without a valid number is returned whole, with an empty number.
    """
    match = _HEADER.match(message)
    return (match[1], message[HEADER_BYTES:]) if match else (b"", message)


def encode_age(age_s: float) -> bytes:
    """Return the prefix for an event that the agent read `age_s` seconds ago; empty if the event is not late."""
    return b"" if age_s < MIN_AGE_S else AGED + b"%08x" % _to_milliseconds(age_s)


def _to_milliseconds(age_s: float) -> int:
    return 0 if age_s < MIN_AGE_S else int(min(age_s, MAX_AGE_S) * 1000)


class Batch(NamedTuple):
    """Events that the agent read at one moment. They have consecutive numbers, and the same age."""

    first_number: int
    age_s: float
    events: list[bytes]


def pack_events(events: Sequence[bytes]) -> bytes:
    """Return the count of the events, their lengths, and the events themselves as one string."""
    return struct.pack(f"<{len(events) + 1}I", len(events), *map(len, events)) + b"".join(events)


def unpack_events(packed: bytes) -> list[bytes]:
    """Return the 1 to MAX_BATCH_EVENTS events that `pack_events` has packed. Raises `PeerError`."""
    count = int.from_bytes(packed[:4], "little")
    start = 4 + 4 * count
    if not 1 <= count <= MAX_BATCH_EVENTS or len(packed) < start:
        raise PeerError("its count of events is wrong")
    offsets = list(accumulate(struct.unpack_from(f"<{count}I", packed, 4), initial=start))
    if offsets[-1] != len(packed):
        raise PeerError("the lengths of its events are wrong")
    return [packed[begin:end] for begin, end in pairwise(offsets)]


def encode_batch(batch: Batch) -> bytes:
    """Return the message that carries a batch."""
    return (
        BATCH + b"%016x%08x" % (batch.first_number, _to_milliseconds(batch.age_s)) + pack_events(batch.events)
    )
