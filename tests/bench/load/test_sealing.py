"""A manager can decrypt the messages of a simulated agent."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.bench.load.sealing import MessageEncryptor, select_agent_events
from garrison.wire import agent_message
from garrison.wire.agent_frame import FrameReader
from garrison.wire.client_keys import KeyEntry

ENTRY = KeyEntry(id="017", name="bench-1", ip="any", key="5e" * 32)


def test_frames_decrypt_with_the_agent_key_and_have_increasing_counters() -> None:
    sealer = MessageEncryptor(ENTRY, 1000)
    frames = FrameReader().feed(sealer.encrypt_and_frame(b"one") + sealer.encrypt_and_frame(b"two"))
    found = []
    for envelope in frames:
        sender = agent_message.classify_envelope(envelope)
        assert isinstance(sender, agent_message.ById) and sender.id == "017"
        found.append(agent_message.decrypt_envelope(sender.rest, agent_message.derive_channel_key(ENTRY)))
    assert [each.message for each in found] == [b"one", b"two"]
    assert found[0].counters < found[1].counters
    assert found[0].counters.global_ == 1000


@given(st.integers(1, 300), st.integers(1, 100), st.integers(1, 1000))
def test_events_are_distributed_round_robin_across_simulated_agents(
    count: int, agents: int, maximum: int
) -> None:
    events = [b"%d" % number for number in range(count)]
    shares = [select_agent_events(events, agent, agents, maximum) for agent in range(agents)]
    rounds = min(map(len, shares))
    sent = [shares[agent][turn] for turn in range(rounds) for agent in range(agents)]
    assert sent == [events[number % count] for number in range(len(sent))]
    assert sum(map(len, shares)) <= max(maximum, agents)
    if maximum >= count + agents:
        assert set(sent) == set(events)


@pytest.mark.parametrize("agents", [1, 7])
def test_every_simulated_agent_is_assigned_at_least_one_event(agents: int) -> None:
    assert all(select_agent_events([b"x"], agent, agents, 1) for agent in range(agents))
