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
    distribute_agents_over_processes,
    is_loopback,
)
from garrison.core.errors import Refused

LIMITS = LoadLimits(files=20_000, ports=28_232, cores=2)
HERE = ["127.0.0.1"]


@given(st.integers(1, 200_000), st.integers(0, 30))
def test_simulated_agents_are_split_across_processes_within_open_file_and_port_limits(
    agents: int, processes: int
) -> None:
    try:
        slices = distribute_agents_over_processes(agents, LIMITS, HERE, process_count=processes)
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


def test_load_process_count_scales_with_agent_count_and_event_rate() -> None:
    assert len(distribute_agents_over_processes(1000, LIMITS, HERE)) == 1
    assert len(distribute_agents_over_processes(15_000, LIMITS, HERE)) == 1
    assert len(distribute_agents_over_processes(100_000, LIMITS, HERE)) == 7
    assert len(distribute_agents_over_processes(1000, LIMITS, HERE, events_per_s=30_000)) == 2
    assert len(distribute_agents_over_processes(1, LIMITS, HERE, events_per_s=100_000)) == 1


def test_agent_count_for_a_remote_manager_is_limited_by_the_local_port_range() -> None:
    (one,) = distribute_agents_over_processes(10_000, LIMITS, ["192.0.2.1"])
    assert one.sources == ()
    with pytest.raises(Refused, match="ip_local_port_range"):
        distribute_agents_over_processes(30_000, LIMITS, ["192.0.2.1"])


@pytest.mark.parametrize(
    ("agents", "limits", "processes", "words"),
    [
        (30_000, LIMITS, 1, "30000 agents need 2 processes, as each may open 20000 files"),
        (100_000, LoadLimits(files=1024, ports=28_232, cores=2), 0, "64 is the maximum: raise ulimit -n"),
        (10, LoadLimits(files=64, ports=28_232, cores=2), 0, "too few for any agent"),
        (10, LoadLimits(files=1024, ports=100, cores=2), 0, "only 100 ports"),
    ],
)
def test_plan_exceeding_a_system_limit_is_rejected_with_the_name_of_the_limit(
    agents: int, limits: LoadLimits, processes: int, words: str
) -> None:
    with pytest.raises(Refused, match=words):
        distribute_agents_over_processes(agents, limits, HERE, process_count=processes)


def test_is_loopback_returns_false_for_a_dns_name() -> None:
    assert not is_loopback("manager.example.com")


@pytest.mark.parametrize(
    ("target", "done", "behind", "due"),
    [(10.9, 4, 100, 6), (10.0, 10, 100, 0), (5.0, 10, 100, 0), (1000.0, 0, 50, 50)],
)
def test_count_due_events_returns_how_many_events_to_send_to_reach_the_target_count(
    target: float, done: int, behind: int, due: int
) -> None:
    assert count_due_events(target, done, behind) == due
