"""Tests the registry's copy on disk: valid data is read back, and damaged data is refused."""

from __future__ import annotations

from garrison.registry.keys_view import RegistryView, decode_local_copy, encode_local_copy
from garrison.registry.model import Agent, encode_agent

AGENTS = [
    Agent(id="001", name="web01", ip="any", key="a" * 64, groups=("default",), added_at=1.5, revision=7),
    Agent(id="002", name='odd\\"name', ip="10.0.0.1", key="b" * 64, removed=True, revision=12),
]


def test_registry_snapshot_round_trips_with_agents_revisions_and_position() -> None:
    view, damaged = decode_local_copy(encode_local_copy(RegistryView(agents=AGENTS, position=12)))
    assert (view.agents, view.position, damaged) == (AGENTS, 12, 0)
    assert [agent.revision for agent in view.agents] == [7, 12]


def test_corrupt_snapshot_line_is_skipped_and_the_sync_position_is_reset_to_zero() -> None:
    lines = encode_local_copy(RegistryView(agents=AGENTS, position=12)).splitlines()
    for wrong in (b"{", b'{"revision":x,', lines[1][:-9], lines[1].replace(b'"001"', b'"x"')):
        view, damaged = decode_local_copy(b"\n".join([lines[0], wrong, lines[2]]))
        assert (view.agents, view.position, damaged) == (AGENTS[1:], 0, 1)


def test_registry_snapshot_without_a_header_loads_with_sync_position_zero() -> None:
    view, damaged = decode_local_copy(b"\n".join(map(encode_agent, AGENTS)))
    assert (view.agents, view.position, damaged) == (AGENTS, 0, 0)
    assert [agent.revision for agent in view.agents] == [0, 0]
