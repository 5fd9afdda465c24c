"""A node accepts agents only while it can serve them, and does not open and close all the time at a limit."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from garrison.cluster.admission import service as admission_serve
from garrison.cluster.admission.plan import (
    FAULTY_AFTER_S,
    HEALTHY_AFTER_S,
    AdmissionLimits,
    NodeCondition,
    Reason,
    find_reasons_to_refuse_agents,
)
from garrison.cluster.admission.service import Admission
from tests.support.clock import FakeClock

MIB = 1 << 20
MARKS = AdmissionLimits(low_disk_bytes=64 * MIB, engine_away_s=30)


@pytest.mark.parametrize(
    ("condition", "before", "expected"),
    [
        (NodeCondition(now=100), (), ()),
        (NodeCondition(now=100, outputs_fail_since=100 - FAULTY_AFTER_S + 1), (), ()),
        (NodeCondition(now=100, outputs_fail_since=100 - FAULTY_AFTER_S), (), (Reason.OUTPUTS,)),
        (NodeCondition(now=100, outputs_fail_since=99), (Reason.OUTPUTS,), (Reason.OUTPUTS,)),
        (
            NodeCondition(now=100, outputs_work_since=100 - HEALTHY_AFTER_S + 1),
            (Reason.OUTPUTS,),
            (Reason.OUTPUTS,),
        ),
        (NodeCondition(now=100, outputs_work_since=100 - HEALTHY_AFTER_S), (Reason.OUTPUTS,), ()),
        (NodeCondition(now=100, outputs_work_since=99), (), ()),
        (NodeCondition(now=100, free_bytes=64 * MIB), (), ()),
        (NodeCondition(now=100, free_bytes=64 * MIB - 1), (), (Reason.DISK,)),
        (NodeCondition(now=100, free_bytes=100 * MIB), (Reason.DISK,), (Reason.DISK,)),
        (NodeCondition(now=100, free_bytes=128 * MIB), (Reason.DISK,), ()),
        (NodeCondition(now=100, agents=99, max_agents=100), (), ()),
        (NodeCondition(now=100, agents=100, max_agents=100), (), (Reason.FULL,)),
        (NodeCondition(now=100, agents=99, max_agents=100), (Reason.FULL,), (Reason.FULL,)),
        (NodeCondition(now=100, agents=98, max_agents=100), (Reason.FULL,), ()),
        (NodeCondition(now=100, agents=1, max_agents=1), (), (Reason.FULL,)),
        (NodeCondition(now=100, agents=0, max_agents=1), (Reason.FULL,), ()),
        (NodeCondition(now=100, agents=5), (), ()),
        (NodeCondition(now=100, is_draining=True), (), (Reason.DRAINING,)),
        (NodeCondition(now=100, engine_away_since=71), (), ()),
        (NodeCondition(now=100, engine_away_since=70), (), (Reason.ENGINE,)),
        (NodeCondition(now=100, free_bytes=0, is_draining=True), (), (Reason.DISK, Reason.DRAINING)),
    ],
)
def test_each_unhealthy_node_state_yields_the_matching_reason_to_reject_agent_connections(
    condition: NodeCondition, before: tuple[Reason, ...], expected: tuple[Reason, ...]
) -> None:
    assert find_reasons_to_refuse_agents(condition, MARKS, before) == expected


def test_zero_thresholds_disable_the_disk_space_and_nats_outage_checks() -> None:
    nothing = AdmissionLimits(low_disk_bytes=0, engine_away_s=0)
    assert (
        find_reasons_to_refuse_agents(NodeCondition(now=1e6, free_bytes=0, engine_away_since=0), nothing, ())
        == ()
    )


class FakeServer:
    def __init__(self) -> None:
        self.told: list[str] = []
        self.agents = 5

    def hand_over_all_agents(self, reason: str) -> None:
        self.told.append(f"shut: {reason}")

    def refuse_new_agents(self, reason: str) -> None:
        self.told.append(f"no more: {reason}")

    def resume_accepting(self, reason: str) -> None:
        self.told.append(f"open: {reason}")

    def count_connected_agents(self) -> int:
        return self.agents

    def max_agents(self) -> int:
        return 100


def test_agent_server_is_notified_once_when_the_node_stops_or_resumes_accepting_agents(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def play() -> None:
        clock, server, said = FakeClock(), FakeServer(), []
        works, free = [True], [1 << 40]
        monkeypatch.setattr(admission_serve, "get_free_disk_bytes", lambda folder: free[0])
        admission = Admission(
            server,
            tmp_path,
            AdmissionLimits(),
            clock,
            outputs_work=lambda: works[0],
            engine_works=lambda: True,
            publish=said.append,
        )
        admission.update_agent_acceptance()
        assert server.told == [] and said == []
        works[0] = False
        for _ in range(20):
            admission.update_agent_acceptance()
            await clock.advance(1)
        assert server.told == [f"shut: {Reason.OUTPUTS.value}"] and said == [Reason.OUTPUTS.value]
        free[0] = 0
        admission.update_agent_acceptance()
        works[0] = True
        for _ in range(20):
            admission.update_agent_acceptance()
            await clock.advance(1)
        assert admission.refusal_reasons() == (Reason.DISK,)
        free[0] = 1 << 40
        admission.update_agent_acceptance()
        assert server.told[1:] == [
            f"shut: {Reason.DISK.value}",
            f"open: {Reason.OUTPUTS.value}",
            f"open: {Reason.DISK.value}",
        ]
        assert said[-1] == "" and admission.refusal_reasons() == ()
        del server.told[:]
        admission.set_draining(True)
        admission.set_draining(True)
        assert server.told == [f"no more: {Reason.DRAINING.value}"], (
            "its agents stay until they went by themselves"
        )
        assert said[-1] == Reason.DRAINING.value
        admission.set_draining(False)
        assert server.told[1:] == [f"open: {Reason.DRAINING.value}"] and said[-1] == ""
        server.agents = 100
        admission.update_agent_acceptance()
        assert server.told[-1] == f"no more: {Reason.FULL.value}", "a full node keeps its agents"

    asyncio.run(play())


def test_free_space_of_a_missing_folder_is_unknown(tmp_path: Path) -> None:
    assert admission_serve.get_free_disk_bytes(tmp_path) is not None
    assert admission_serve.get_free_disk_bytes(tmp_path / "absent") is None


def test_partitioned_node_temporarily_rejects_agents_after_failed_key_lookups(tmp_path: Path) -> None:
    async def play() -> None:
        clock, server, is_cut_off, is_checked, failures = FakeClock(), FakeServer(), False, False, 0
        admission = Admission(
            server, tmp_path, AdmissionLimits(low_disk_bytes=0), clock, outputs_work=lambda: True,
            engine_works=lambda: not is_cut_off, publish=lambda text: None, failed_lookups=lambda: failures,
            is_health_checked=lambda: is_checked,
        )  # fmt: skip

        async def closed_seconds(count: int, failures_per_s: int) -> list[int]:
            nonlocal failures
            closed = []
            for second in range(count):
                failures += failures_per_s
                admission.update_agent_acceptance()
                closed += [second] if admission.refusal_reasons() else []
                await clock.advance(1)
            return closed

        assert await closed_seconds(5, failures_per_s=1) == [], "a slow engine closes nothing"
        is_cut_off = True
        assert await closed_seconds(20, failures_per_s=1) == [], "the agents of a dead master arrive first"
        assert await closed_seconds(100, failures_per_s=0) == [], "known agents get in"
        is_checked = True
        assert await closed_seconds(40, failures_per_s=1) == [], "HAProxy has no better node"
        is_checked = False
        assert await closed_seconds(40, failures_per_s=1) == [*range(15), *range(35, 40)]
        is_cut_off = False
        assert await closed_seconds(1, failures_per_s=0) == []
        assert not any(word.startswith("shut") for word in server.told), "the connected agents stay"

    asyncio.run(play())
