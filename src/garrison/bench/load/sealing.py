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
COMPRESSION_LEVEL = 1
"""The zlib compression level.

Real agents use level 9. Level 1 saves CPU time in the load generator, and causes the same work for the manager.
"""


class MessageEncryptor:
    """Encrypts the messages of one simulated agent.

    `start_counter` is the first global message counter, and must be higher than in any earlier run.
    """

    __slots__ = ("_counters", "_prefix", "key")

    def __init__(self, key_entry: KeyEntry, start_counter: int) -> None:
        self.key: ChannelKey = agent_message.derive_channel_key(key_entry)
        self._prefix = key_entry.id
        self._counters = Counters(start_counter, 0)

    def encrypt_and_frame(self, message: bytes) -> bytes:
        """Encrypt a message with the next message counter value, and return it with its TCP length prefix."""
        self._counters = self._counters.next()
        return encode_frame(
            agent_message.encrypt_envelope(
                message,
                self.key,
                CipherMethod.AES,
                self._counters,
                RANDOM,
                prefix=self._prefix,
                level=COMPRESSION_LEVEL,
            )
        )


def select_agent_events(
    events: Sequence[bytes], agent_index: int, agent_count: int, max_total_events: int
) -> list[bytes]:
    """Return the events that one simulated agent sends.

    The events are assigned to the agents round-robin, which preserves their overall order.

    Encrypted events take memory, so all agents together get at most `max_total_events` events. Every agent still gets
    at least one.
    """
    events_per_agent = max(1, min(max_total_events // agent_count, -(-len(events) // agent_count)))
    return [events[(agent_index + index * agent_count) % len(events)] for index in range(events_per_agent)]
