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

Source: docs/decisions/037-at-least-once.md, 045-failover-of-agents.md, 054-late-events.md.
"""

from __future__ import annotations

import re
import zlib
from enum import Enum

from garrison.wire.control import ACK, FORCE_RECONNECT


class Agreement(Enum):
    """The possible acknowledgments of an agent's startup message.

    Each one names the protocol extensions (receipts, heartbeats, ages) that the manager agrees to use.
    """

    NONE = ACK
    RECEIPTS = ACK + b"receipts"
    HEARTBEATS = ACK + b"heartbeats"
    BOTH = ACK + b"receipts heartbeats"
    HEARTBEATS_AND_AGES = ACK + b"heartbeats ages"
    ALL = ACK + b"receipts heartbeats ages"

    @property
    def has_receipts(self) -> bool:
        return self in (Agreement.RECEIPTS, Agreement.BOTH, Agreement.ALL)

    @property
    def has_heartbeats(self) -> bool:
        return self not in (Agreement.NONE, Agreement.RECEIPTS)

    @property
    def has_ages(self) -> bool:
        return self in (Agreement.HEARTBEATS_AND_AGES, Agreement.ALL)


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

_HEADER = re.compile(rb"#\+([0-9a-f]{16})")
_AGE = re.compile(rb"#@([0-9a-f]{8})")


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
    return b"" if age_s < MIN_AGE_S else AGED + b"%08x" % int(min(age_s, MAX_AGE_S) * 1000)


def split_age(message: bytes) -> tuple[float, bytes]:
    """Split a message into its age in seconds and its event. Without a valid age, return 0 and the whole message."""
    match = _AGE.match(message)
    return (int(match[1], 16) / 1000, message[AGE_BYTES:]) if match else (0.0, message)


def compute_event_id(agent_id: str, number: bytes, event: bytes) -> bytes:
    """Return the id that every node computes for this numbered event, such as `001-00c0ffee0000002a9f31c0aa`.

    The id ends with the event's checksum, because an agent on a virtual machine reuses sequence numbers after a
    snapshot is restored.
    """
    return b"%b-%b%08x" % (agent_id.encode(), number, zlib.crc32(event))
