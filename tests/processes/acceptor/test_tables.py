"""The small tables of a node with several processes: claims, known agents, unsent reports, waves of connections."""

from __future__ import annotations

from dataclasses import dataclass, replace

from hypothesis import given
from hypothesis import strategies as st

from garrison.core.garbage import ConnectionWaves
from garrison.processes.acceptor.bundle_sums import BundleSums
from garrison.processes.acceptor.claims import AcceptorClaims
from garrison.processes.acceptor.held_agents import HeldAgents
from garrison.processes.acceptor.hub_client import PendingReports
from garrison.processes.messages import (
    MAX_UNCHANGED,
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
def test_an_agent_has_one_holder(steps: list[tuple[str, str, int]]) -> None:
    claims, plain = AcceptorClaims(), dict[str, int]()
    for kind, identity, acceptor in steps:
        if kind == "t":
            claims.take(identity, acceptor)
            plain[identity] = acceptor
        elif kind == "l":
            claims.leave(identity, acceptor)
            if plain.get(identity) == acceptor:
                del plain[identity]
        else:
            gone = sorted(each for each, holder in plain.items() if holder == acceptor)
            assert sorted(claims.drop(acceptor)) == gone
            plain = {each: holder for each, holder in plain.items() if holder != acceptor}
        assert {each: claims.holder(each) for each in claims.ids()} == plain
        assert len(claims) == len(plain)
        assert [claims.count(number) for number in range(3)] == [
            sum(each == number for each in plain.values()) for number in range(3)
        ]


def test_agents_are_cached_while_connected_and_briefly_before() -> None:
    held = HeldAgents(max_looked_up=2)
    held.learn(WEB, "sum")
    assert held.get("001") is WEB and held.bundle_checksum(("web",)) == "sum" and not len(held)
    held.hold(WEB)
    for identity in ("002", "003", "004"):
        held.learn(replace(WEB, id=identity), "sum")
    assert held.get("002") is None and held.get("003") and held.get("004"), (
        "the oldest looked-up agent is forgotten"
    )
    changed = replace(WEB, groups=("db",))
    held.change(changed)
    assert held.get("001") is changed
    held.change(replace(WEB, id="009"))
    assert held.get("009") is None, "an agent that was never looked up is not kept"
    held.change(replace(WEB, id="003", removed=True))
    assert held.get("003") is None
    held.leave("001")
    assert held.get("001") is None
    held.learn(replace(WEB, groups=()), None)
    assert held.bundle_checksum(("default",)) is None


def test_of_each_kind_the_latest_report_is_kept_in_order() -> None:
    reports = PendingReports()
    for number in range(1000):
        reports.add(AgentKeepalive("001", "s", Keepalive(uname=str(number)), False))
        reports.add(HelloRefused("002", number % 2))
    reports.add(AgentStopped("001", "s"))
    reports.add(AgentStarted("001", "t", None))
    reports.add(AgentKeepalive("001", "t", Keepalive(uname="new"), True))
    assert len(reports) == 4
    assert reports.take() == [
        HelloRefused("002", 1),
        AgentStopped("001", "s"),
        AgentStarted("001", "t", None),
        AgentKeepalive("001", "t", Keepalive(uname="new"), True),
    ]
    assert reports.take() == []


def test_seen_reports_are_deduplicated_and_batched() -> None:
    reports = PendingReports()
    for _ in range(3):
        for number in range(700):
            reports.add_seen([(f"{number}", "s")])
    first, second = reports.take_seen()
    assert len(first.rows) == MAX_UNCHANGED and len(second.rows) == 200 and not len(reports)


@dataclass
class Sum:
    md5: str

    async def read(self) -> bytes:
        return b""


class Files:
    def __init__(self) -> None:
        self.sums = {("default",): "d", ("web",): "w"}

    def bundle(self, groups: tuple[str, ...]) -> Sum | None:
        return Sum(self.sums[groups]) if groups in self.sums else None


def test_changed_checksums_are_reported_once() -> None:
    files = Files()
    sums = BundleSums(files)
    assert sums.of(()) == "d" and sums.of(("web",)) == "w" and sums.of(("none",)) is None
    assert sums.changed() == []
    files.sums = {("web",): "w2", ("none",): "n"}
    assert sums.changed() == [(("default",), None), (("web",), "w2"), (("none",), "n")]
    assert sums.changed() == []
    assert list(sums.unsent_checksums(("web",))) == [] and list(sums.unsent_checksums(("new",))) == [
        (("new",), None)
    ]


def test_the_end_of_a_connection_wave_is_detected_once() -> None:
    waves = ConnectionWaves()
    course = [0, 300, 900, 5000, 9000, 9050, 9055, 9056, 9057, 9060]
    assert [waves.is_over(connections) for connections in course] == [False] * 5 + [True] + [False] * 4
    assert not any(waves.is_over(connections) for connections in (9500, 9900, 9900)), (
        "a tenth more is no wave"
    )
    assert [waves.is_over(connections) for connections in (10, 20, 3000, 3000)] == [False, False, False, True]
