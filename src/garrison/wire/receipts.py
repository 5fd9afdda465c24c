"""Numbered events and their receipts: Garrison's extension of the agent channel over TCP. Pure.

    agent      #!-agent startup {"version":"v4.14.7","receipts":1}      stock managers read only `version`
    manager    #!-agent ack receipts                                    only to an agent that asked
    agent      #+00c0ffee0000002a1:/var/log/auth.log:TEXT               only after that answer
    manager    #!-written 00c0ffee0000002a                              this event and all before it on this connection

An event keeps its number in each connection and after a restart of the agent.

An agent that adds `"heartbeats":1` to its hello gets `#!-agent ack receipts heartbeats`, or `#!-agent ack heartbeats`
over UDP. The node then sends `#pong` unasked while it does not read the agent, and says when it ends in order.
Source: docs/decisions/037-at-least-once.md, 045-failover-of-agents.md.
"""

from __future__ import annotations

import re
import zlib
from enum import Enum

from garrison.wire.control import ACK, FORCE_RECONNECT


class Agreement(Enum):
    """The answers to a hello, by the extensions that the manager uses."""

    NONE = ACK
    RECEIPTS = ACK + b"receipts"
    HEARTBEATS = ACK + b"heartbeats"
    BOTH = ACK + b"receipts heartbeats"

    @property
    def has_receipts(self) -> bool:
        return self in (Agreement.RECEIPTS, Agreement.BOTH)

    @property
    def has_heartbeats(self) -> bool:
        return self in (Agreement.HEARTBEATS, Agreement.BOTH)


NODE_STOPS = FORCE_RECONNECT + b" stopping"
"""The order to reconnect from a node that ends in order. The agent returns when the node runs again."""

NUMBERED = b"#+"
RECEIPT = b"#!-written "

HEADER_BYTES = 18
"""The mark and 16 hex digits. With more, the longest event would not fit into a frame."""

_HEADER = re.compile(rb"#\+([0-9a-f]{16})")


def encode_number(number: int) -> bytes:
    """The wire form of a number from 0 to 2**64 - 1."""
    return b"%016x" % number


def split_number(message: bytes) -> tuple[bytes, bytes]:
    """The number and the event of a message. A message without a valid number is returned whole, with an empty one."""
    match = _HEADER.match(message)
    return (match[1], message[HEADER_BYTES:]) if match else (b"", message)


def event_id(agent_id: str, number: bytes, event: bytes) -> bytes:
    """The id that every node gives this event, such as `001-00c0ffee0000002a9f31c0aa`.

    It ends with a checksum, because a virtual machine that returns to a snapshot uses its numbers again.
    """
    return b"%b-%b%08x" % (agent_id.encode(), number, zlib.crc32(event))
