"""The small tables of a node with several processes: claims, known agents, unsent reports, waves of connections."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hypothesis import given
from hypothesis import strategies as st

from garrison.core.garbage import ConnectionSurgeDetector
from garrison.processes.acceptor.bundle_sums import SentBundleChecksums
from garrison.processes.acceptor.claims import AcceptorClaims
from garrison.processes.acceptor.held_agents import AgentCache
from garrison.processes.acceptor.main_client import PendingReports
from garrison.processes.messages import (
    MAX_UNCHANGED_AGENTS,
    AgentKeepalive,
    AgentStarted,
    AgentStopped,
    HelloRefused,
)
from garrison.registry.model import Agent
from garrison.wire.keepalive import Keepalive

WEB = Agent(id="001", name="web01", ip="any", key="a" * 64, groups=("web",))

STEP = st.tuples(st.sampled_from("tld"), st.sampled_from(["001", "002"]), st.integers(0, 2))


@given(st.lists(STEP, max_size=30))
def test_agent_is_claimed_by_at_most_one_acceptor_at_a_time(steps: list[tuple[str, str, int]]) -> None:
    claims, plain = AcceptorClaims(), dict[str, int]()
    for kind, identity, acceptor in steps:
        if kind == "t":
            claims.assign_agent(identity, acceptor)
            plain[identity] = acceptor
        elif kind == "l":
            claims.release_agent(identity, acceptor)
            if plain.get(identity) == acceptor:
                del plain[identity]
        else:
            gone = sorted(each for each, holder in plain.items() if holder == acceptor)
            assert sorted(claims.release_all_agents(acceptor)) == gone
            plain = {each: holder for each, holder in plain.items() if holder != acceptor}
        assert {each: claims.get_acceptor(each) for each in claims.agent_ids()} == plain
        assert len(claims) == len(plain)
        assert [claims.count_agents(number) for number in range(3)] == [
            sum(each == number for each in plain.values()) for number in range(3)
        ]


def test_agent_cache_keeps_connected_agents_and_a_bounded_number_of_recent_lookups() -> None:
    held = AgentCache(max_looked_up=2)
    held.store_lookup_result(WEB, "sum")
    assert held.get("001") is WEB and held.bundle_checksum(("web",)) == "sum" and not len(held)
    held.mark_connected(WEB)
    for identity in ("002", "003", "004"):
        held.store_lookup_result(replace(WEB, id=identity), "sum")
    assert held.get("002") is None and held.get("003") and held.get("004"), (
        "the oldest looked-up agent is forgotten"
    )
    changed = replace(WEB, groups=("db",))
    held.apply_agent_change(changed)
    assert held.get("001") is changed
    held.apply_agent_change(replace(WEB, id="009"))
    assert held.get("009") is None, "an agent that was never looked up is not kept"
    held.apply_agent_change(replace(WEB, id="003", removed=True))
    assert held.get("003") is None
    held.remove_disconnected_agent("001")
    assert held.get("001") is None
    held.store_lookup_result(replace(WEB, groups=()), None)
    assert held.bundle_checksum(("default",)) is None


def test_the_status_report_queue_keeps_only_the_latest_report_per_agent_and_report_type() -> None:
    reports = PendingReports()
    for number in range(1000):
        reports.add(AgentKeepalive("001", "s", Keepalive(uname=str(number)), False))
        reports.add(HelloRefused("002", number % 2))
    reports.add(AgentStopped("001", "s"))
    reports.add(AgentStarted("001", "t", None))
    reports.add(AgentKeepalive("001", "t", Keepalive(uname="new"), True))
    assert len(reports) == 4
    assert reports.pop_reports() == [
        HelloRefused("002", 1),
        AgentStopped("001", "s"),
        AgentStarted("001", "t", None),
        AgentKeepalive("001", "t", Keepalive(uname="new"), True),
    ]
    assert reports.pop_reports() == []


def test_reports_of_unchanged_keepalives_are_deduplicated_and_batched() -> None:
    reports = PendingReports()
    for _ in range(3):
        for number in range(700):
            reports.add_repeated_keepalives([(f"{number}", "s")])
    first, second = reports.pop_repeated_keepalives()
    assert len(first.rows) == MAX_UNCHANGED_AGENTS and len(second.rows) == 200 and not len(reports)


@dataclass
class Sum:
    md5: str

    async def read(self) -> bytes:
        return b""


class Files:
    def __init__(self) -> None:
        self.sums = {("default",): "d", ("web",): "w"}

    def get_bundle(self, groups: tuple[str, ...]) -> Sum | None:
        return Sum(self.sums[groups]) if groups in self.sums else None


def test_each_changed_group_config_checksum_is_sent_to_the_acceptors_only_once() -> None:
    files = Files()
    sums = SentBundleChecksums(files)
    assert (
        sums.get_checksum_and_mark_sent(()) == "d"
        and sums.get_checksum_and_mark_sent(("web",)) == "w"
        and sums.get_checksum_and_mark_sent(("none",)) is None
    )
    assert sums.pop_changed_checksums() == []
    files.sums = {("web",): "w2", ("none",): "n"}
    assert sums.pop_changed_checksums() == [(("default",), None), (("web",), "w2"), (("none",), "n")]
    assert sums.pop_changed_checksums() == []
    assert list(sums.pop_unsent_checksums(("web",))) == [] and list(sums.pop_unsent_checksums(("new",))) == [
        (("new",), None)
    ]


def test_the_end_of_an_agent_connection_surge_is_signaled_only_once_per_surge() -> None:
    waves = ConnectionSurgeDetector()
    course = [0, 300, 900, 5000, 9000, 9050, 9055, 9056, 9057, 9060]
    assert [waves.should_freeze(connections) for connections in course] == [False] * 5 + [True] + [False] * 4
    assert not any(waves.should_freeze(connections) for connections in (9500, 9900, 9900)), (
        "a tenth more is no wave"
    )
    assert [waves.should_freeze(connections) for connections in (10, 20, 3000, 3000)] == [
        False,
        False,
        False,
        True,
    ]
