"""Findings of the doctor that one machine cannot stage: other clocks, other versions and distant members."""

from __future__ import annotations

from dataclasses import replace

from garrison.cluster.network.findings import Examination, find_network_problems
from garrison.cluster.network.survey import Path, PortUse, Survey
from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.nats.probe_client import PortProbe, Reach

OWN = Survey(
    node="m1", version="0.4.0", protocol=5, address="192.0.2.1", own="192.0.2.1",
    members=("192.0.2.1", "m2.example.org", "192.0.2.3"), resolved={}, paths=(),
)  # fmt: skip
OTHER = replace(OWN, node="m2", address="m2.example.org", own="m2.example.org")


def texts(own: Survey = OWN, other: Survey = OTHER, offset_s: float = 0.0) -> list[str]:
    examination = Examination(own=own, surveys=(OWN, other), offsets_s={"m2": offset_s})
    return [
        f"{problem.severity.name} {problem.node}: {problem.what}"
        for problem in find_network_problems(examination)
    ]


def path(address: str, reach: Reach = Reach.ANSWERS, round_trip_s: float = 0.001, node: str = "") -> Path:
    probe = PortProbe(address=address, port=1516, reach=reach, round_trip_s=round_trip_s, node=node)
    return Path("m2.example.org", PortUse.NODES, probe)


def test_no_problem_is_reported_for_nodes_with_matching_versions_and_clocks() -> None:
    assert texts(offset_s=0.2) == []


def test_clock_skew_between_nodes_is_reported_as_a_warning() -> None:
    assert texts(offset_s=-90) == ["WARNING m2: its clock is 90.0 s behind the asked node's"]


def test_version_mismatch_is_critical_only_if_the_protocols_are_incompatible() -> None:
    what = "m2: it runs version 0.1.0, and m1 has 0.4.0"
    assert texts(other=replace(OTHER, version="0.1.0", protocol=4)) == [f"WARNING {what}"]
    assert texts(other=replace(OTHER, version="0.1.0", protocol=1)) == [f"CRITICAL {what}"]


def test_high_round_trip_time_to_a_member_is_reported_as_a_warning() -> None:
    own = replace(OWN, paths=[path("192.0.2.2", round_trip_s=0.4)])
    assert texts(own) == ["WARNING m1: a round trip to the member m2.example.org takes 400 ms"]


def test_unreachable_ip_is_only_a_warning_if_another_ip_of_the_hostname_responds() -> None:
    own = replace(OWN, paths=[path("192.0.2.9", Reach.SILENT), path("192.0.2.2")])
    assert texts(own) == ["WARNING m1: packets to m2.example.org (192.0.2.9) port 1516 get no answer"]


def test_two_member_addresses_answering_with_the_same_node_name_are_reported_as_critical() -> None:
    own = replace(OWN, paths=[path("192.0.2.2", node="m1")])
    assert "CRITICAL m1: 192.0.2.1 and m2.example.org under <nodes> all answer as m1" in texts(own)


def test_ports_that_were_not_probed_are_reported_as_notices() -> None:
    drained = NodeInfo(name="w1", address="192.0.2.4", closed="it is drained")
    with_udp = NodeInfo(name="w2", address="192.0.2.5", takes_udp=True)
    assert texts(other=replace(OTHER, live=[drained, with_udp])) == [
        "NOTICE w1: it takes no agents now, so its ports for agents are not checked",
        "NOTICE w2: its UDP port 1514 is not checked",
    ]


def test_report_of_an_unreachable_worker_suggests_firewall_and_nat_fixes() -> None:
    probe = PortProbe(address="10.0.0.4", port=1514, reach=Reach.NO_ROUTE)
    own = replace(OWN, paths=[Path("10.0.0.4", PortUse.AGENTS, probe)])
    (problem,) = find_network_problems(Examination(own=own, surveys=(OWN,)))
    assert "open TCP port 1514" in problem.do and "<advertised_addr>" in problem.do


def test_hostname_resolving_to_the_wrong_member_is_reported_as_critical() -> None:
    own = replace(OWN, paths=[path("192.0.2.3", node="m3")])
    assert texts(own) == ["CRITICAL m1: m2.example.org (192.0.2.3) leads to m3 here, but it is m2"]
