"""The distribution of agents over processes, addresses and ports, and its limits."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.bench.plan import (
    AGENTS_PER_SOURCE,
    RESERVED_FILES,
    LoadLimits,
    count_due_events,
    distribute_agents,
    is_loopback,
)
from garrison.core.errors import Refused

LIMITS = LoadLimits(files=20_000, ports=28_232, cores=2)
HERE = ["127.0.0.1"]


@given(st.integers(1, 200_000), st.integers(0, 30))
def test_every_agent_is_in_one_slice_and_no_limit_is_exceeded(agents: int, processes: int) -> None:
    try:
        slices = distribute_agents(agents, LIMITS, HERE, processes=processes)
    except Refused:
        assert 0 < processes < -(-agents // (LIMITS.files - RESERVED_FILES))
        return
    places = [place for each in slices for place in range(each.first, each.first + each.count)]
    assert places == list(range(agents))
    assert all(each.count <= LIMITS.files - RESERVED_FILES for each in slices)
    assert all(len(each.sources) * AGENTS_PER_SOURCE >= each.count for each in slices)
    sources = [source for each in slices for source in each.sources]
    assert len(sources) == len(set(sources))
    assert all(map(is_loopback, sources))


def test_the_process_count_follows_the_number_of_agents_and_the_rate() -> None:
    assert len(distribute_agents(1000, LIMITS, HERE)) == 1
    assert len(distribute_agents(15_000, LIMITS, HERE)) == 1
    assert len(distribute_agents(100_000, LIMITS, HERE)) == 7
    assert len(distribute_agents(1000, LIMITS, HERE, events_per_s=30_000)) == 2
    assert len(distribute_agents(1, LIMITS, HERE, events_per_s=100_000)) == 1


def test_connections_to_another_host_are_limited_by_ports() -> None:
    (one,) = distribute_agents(10_000, LIMITS, ["192.0.2.1"])
    assert one.sources == ()
    with pytest.raises(Refused, match="ip_local_port_range"):
        distribute_agents(30_000, LIMITS, ["192.0.2.1"])


@pytest.mark.parametrize(
    ("agents", "limits", "processes", "words"),
    [
        (30_000, LIMITS, 1, "30000 agents need 2 processes, as each may open 20000 files"),
        (100_000, LoadLimits(files=1024, ports=28_232, cores=2), 0, "64 is the maximum: raise ulimit -n"),
        (10, LoadLimits(files=64, ports=28_232, cores=2), 0, "too few for any agent"),
        (10, LoadLimits(files=1024, ports=100, cores=2), 0, "only 100 ports"),
    ],
)
def test_exceeded_limits_are_refused_by_name(
    agents: int, limits: LoadLimits, processes: int, words: str
) -> None:
    with pytest.raises(Refused, match=words):
        distribute_agents(agents, limits, HERE, processes=processes)


def test_a_name_is_not_loopback() -> None:
    assert not is_loopback("manager.example.com")


@pytest.mark.parametrize(
    ("target", "done", "behind", "due"),
    [(10.9, 4, 100, 6), (10.0, 10, 100, 0), (5.0, 10, 100, 0), (1000.0, 0, 50, 50)],
)
def test_pacing_returns_the_number_of_due_events(target: float, done: int, behind: int, due: int) -> None:
    assert count_due_events(target, done, behind) == due
