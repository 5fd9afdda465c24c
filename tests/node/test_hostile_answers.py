"""Invalid answers of one node, which may be stolen, do not affect the answers about other nodes."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from garrison.cluster import answers
from garrison.cluster.control.delivery_client import AgentMessageSender
from garrison.cluster.keys.worker_claims import may_claim_agent
from garrison.cluster.rpc.agents import AskOwnAgent
from garrison.cluster.rpc.failover import DrainProgress
from garrison.cluster.rpc.nodes import FileHealth
from garrison.cluster.status.report import NodeReport, OutputStatus, truncate_and_sanitize_node_report
from garrison.coordination.dispatcher import call_node
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import CoordinationError, PeerError
from garrison.core.rpc import decode, encode, validate_and_convert
from garrison.registry.statuses.model import AgentStatus
from garrison.registry.statuses.store import AgentStatusTable
from garrison.wire.keepalive import Keepalive
from tests.support.clock import FakeClock
from tests.support.memory_coordination import Hub
from tests.support.played import played

NONSENSE = [
    b"",
    b"[]",
    b"null",
    b"{",
    b"[" * 100_000,
    b"\xff",
    b'{"sent": 3}',
    b'{"sent": [1]}',
    b'{"answer": []}',
]
WORKER = NodeInfo(
    name="w1", type="worker", address="192.0.2.1", version="4.14.7", instance="i", joined_at=1.0
)


@pytest.mark.parametrize("nonsense", NONSENSE)
def test_command_reaches_agents_on_healthy_nodes_when_one_node_sends_an_invalid_response(
    nonsense: bytes,
) -> None:
    @played
    async def scene() -> None:
        hub = Hub(FakeClock())
        status_table = AgentStatusTable(hub.link("m1"), "m1", hub.clock)
        for identity, node in (("001", "w1"), ("002", "m2")):
            other = AgentStatusTable(hub.link(node), node, hub.clock)
            other.record_keepalive(
                identity, "s", Keepalive(uname="x", config_sum=None, merged_sum=None), synced=True
            )
            status = other.get(identity)
            assert status is not None
            status_table.apply_cluster_status(status, 0.0)

        async def nothing(data: bytes) -> bytes:
            return nonsense

        async def sent(data: bytes) -> bytes:
            return b'{"sent": ["002", "777"]}'

        hub.link("w1").register_handler("send_controls", nothing)
        hub.link("m2").register_handler("send_controls", sent)
        delivery = AgentMessageSender(hub.link("m1"), status_table, None)  # type: ignore[arg-type]
        assert await delivery.send(["001", "002"], b"#!-force_reconnect") == {"002"}

    scene()


@pytest.mark.parametrize("nonsense", NONSENSE)
def test_a_malformed_response_from_an_agents_previous_node_does_not_block_its_reconnect(
    nonsense: bytes,
) -> None:
    async def answer(data: bytes) -> bytes:
        return nonsense

    @played
    async def scene() -> None:
        hub = Hub()
        for name in ("release", "send_request"):
            hub.link("w1").register_handler(name, answer)
        statuses: Any = {"001": AgentStatus(id="001", state="active", node="w1")}
        trusted: Any = SimpleNamespace(is_restricted=lambda node: False)
        assert await may_claim_agent("001", statuses, hub.link("m1"), trusted, lambda node: True)
        with pytest.raises(CoordinationError, match="node w1 sent an invalid answer"):
            await call_node(hub.link("m1"), "w1", AskOwnAgent("001", "agent", "getstate"))

    scene()


def test_a_node_cannot_spoof_its_name_address_or_agent_count_in_a_health_report() -> None:
    told = b'{"name": "m1", "address": "203.0.113.9", "active_agents": 9999, "integrity_check": null}'
    report = answers.build_node_health(WORKER, "m1", decode(told, FileHealth), 3)
    assert (report.name, report.address, report.active_agents) == ("w1", "192.0.2.1", 3)
    for nonsense in (b"", b"[]", b'{"integrity_check": {"start": 3, "end": ""}}', b"[" * 100_000):
        with pytest.raises(PeerError):
            decode(nonsense, FileHealth)


@pytest.mark.parametrize(
    "member",
    ["refreshed_at", "agents", "most_agents", "kept_agents", "events_per_s", "agent_port", "enroll_port"],
)
@pytest.mark.parametrize("number", [-2, 10**300], ids=["negative", "huge"])
def test_a_node_entry_with_a_number_out_of_range_is_refused(member: str, number: int) -> None:
    """Other nodes compute dates, loads and balancer configurations from these numbers."""
    with pytest.raises(PeerError, match=member):
        validate_and_convert({"name": "w1", "address": "192.0.2.1", member: number}, NodeInfo)


def test_control_characters_in_node_responses_are_sanitized_or_rejected() -> None:
    code = "\x1b[2J\n"
    output = OutputStatus(name=code, kind=code, target=code, state="ok", problem=code)
    report = NodeReport(name="w1", at=1.0, version=code, closed=code, problems=(code,), outputs=(output,))
    assert b"\\u001b" not in encode(truncate_and_sanitize_node_report(report))
    with pytest.raises(PeerError, match="start"):
        validate_and_convert({"integrity_check": {"start": code, "end": ""}}, FileHealth)
    progress = dict.fromkeys(("agents", "moved", "under_way", "strayed_count"), 1)
    with pytest.raises(PeerError, match="strayed"):
        validate_and_convert({**progress, "state": "drained", "strayed": [code]}, DrainProgress)
