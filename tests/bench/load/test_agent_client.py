"""The messages of a simulated agent."""

from __future__ import annotations

from typing import Any, cast

from garrison.bench.load.agent_client import SimulatedAgent
from garrison.wire import agent_message
from garrison.wire.agent_frame import HEADER_BYTES
from garrison.wire.client_keys import KeyEntry

ENTRY = KeyEntry(id="001", name="web", ip="any", key="k" * 64)


class Wire:
    """Stores the written data."""

    def __init__(self) -> None:
        self.frames: list[bytes] = []

    def write(self, data: bytes) -> None:
        self.frames.append(data)


def test_a_simulated_agent_reuses_its_encrypted_keepalive_unless_changed_or_is_fresh_is_set() -> None:
    agent, wire = SimulatedAgent(cast(Any, None), ENTRY, 0, 0, start_counter=5), Wire()
    agent._transport = cast(Any, wire)
    for is_fresh in (False, False, True, True):
        agent.send_keepalive(1.0, is_fresh=is_fresh)
    agent.merged_sum = "0" * 32
    agent.send_keepalive(1.0)
    key = agent_message.derive_channel_key(ENTRY)
    opened = [
        agent_message.decrypt_envelope(frame[HEADER_BYTES + len("!001!") :], key) for frame in wire.frames
    ]
    first, again, fresh, newer, changed = (one.counters for one in opened)
    assert first == again < fresh < newer < changed
    assert b"0" * 32 in opened[-1].message
