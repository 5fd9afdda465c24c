"""Encrypts and frames the messages of one agent, with increasing counters. Pure.

Encryption with compression is the most expensive part of sending. Equal events and keepalives are therefore encrypted
once and sent repeatedly, which managers accept unless they check counters (`remoted.verify_msg_id`). All other messages
are encrypted each time, with higher counters than before.
"""

from __future__ import annotations

from collections.abc import Sequence

from garrison.wire import agent_message
from garrison.wire.agent_frame import encode_frame
from garrison.wire.agent_message import ChannelKey, CipherMethod
from garrison.wire.client_keys import KeyEntry
from garrison.wire.counters import Counters

RANDOM = 4242
LEVEL = 1
"""Compression level. Agents use 9, which only takes more CPU time of the load and is the same work for the manager."""


class Sealer:
    """Encrypts for one agent. `start` is the first global counter, higher than in any earlier run."""

    __slots__ = ("_counters", "_prefix", "key")

    def __init__(self, entry: KeyEntry, start: int) -> None:
        self.key: ChannelKey = agent_message.derive_channel_key(entry)
        self._prefix = entry.id
        self._counters = Counters(start, 0)

    def frame(self, message: bytes) -> bytes:
        """Return the encrypted message with its TCP frame."""
        self._counters = self._counters.next()
        return encode_frame(
            agent_message.seal_envelope(
                message, self.key, CipherMethod.AES, self._counters, RANDOM, prefix=self._prefix, level=LEVEL
            )
        )


def select_agent_events(events: Sequence[bytes], agent: int, agents: int, maximum: int) -> list[bytes]:
    """Return the events of one agent, so that all `agents` in turn send every event in order.

    All agents together store at most `maximum` events, or one each, because encrypted events take memory.
    """
    events_per_agent = max(1, min(maximum // agents, -(-len(events) // agents)))
    return [events[(agent + place * agents) % len(events)] for place in range(events_per_agent)]
