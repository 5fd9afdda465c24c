"""Active responses: limits for each agent, agents that connect a moment later, and targets that stay away."""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Iterable
from pathlib import Path
from typing import Any, cast

import pytest

from garrison.alerts.line import AlertLines
from garrison.alerts.record import Context
from garrison.alerts.response import ResponseOrder
from garrison.config.model import ManagerConfig, RespondingConfig, ResponseConfig
from garrison.core.tasks import Stop, start
from garrison.pipeline.response_orders import AGENT_BURST, RuleOrders
from garrison.pipeline.response_sender import MAX_OF_TARGET, MAX_TRIES, ResponseSender
from garrison.registry.statuses.model import AgentStatus
from garrison.wire.event_line import decode_event
from garrison.wire.response_order import encode_refusal
from tests.alerts.samples import event, verdict
from tests.support.clock import FakeClock

DROP = ResponseConfig(name="drop0", executable="drop", on_sender=True, level=3)
CONFIG = ManagerConfig(responding=RespondingConfig(responses=(DROP,)))


class Played:
    """The status table and the delivery of a node whose agents are in `here`."""

    def __init__(self, *here: str) -> None:
        self.here = set(here)
        self.sent: list[tuple[str, bytes]] = []

    def get(self, identity: str) -> AgentStatus | None:
        if identity not in self.here:
            return None
        return AgentStatus(id=identity, state="active", node="n", version="Wazuh v4.14.7")

    def all(self) -> list[AgentStatus]:
        return [status for identity in sorted(self.here) if (status := self.get(identity)) is not None]

    async def send(self, identities: Iterable[str], message: bytes) -> set[str]:
        found = set(identities) & self.here
        self.sent += [(identity, message) for identity in sorted(found)]
        return found


def responding(played: Played, clock: FakeClock, home: Path) -> ResponseSender:
    return ResponseSender(home, cast(Any, played), cast(Any, played), clock, lambda: None)


def order(target: str) -> ResponseOrder:
    return ResponseOrder(target=target, name="drop0", payload=b"{}", old=b"old")


def test_each_sender_has_its_own_rate_limit(caplog: pytest.LogCaptureFixture) -> None:
    clock, given = FakeClock(), list[ResponseOrder]()
    lines = AlertLines(Context(manager_name="gate"))
    orders = RuleOrders(CONFIG, lambda said: lines.alert(said, "1.0"), given.append, clock)
    loud, quiet = verdict(event(agent_id=b"001")), verdict(event(agent_id=b"002"))
    with caplog.at_level(logging.WARNING):
        for _ in range(AGENT_BURST + 500):
            orders.consider(loud, None)
    assert (len(given), orders.dropped) == (AGENT_BURST, 500)
    assert len(caplog.records) == 1 and "too many at a time for logs of agent 001" in caplog.text
    orders.consider(quiet, None)
    assert given[-1].target == "002"
    assert json.loads(given[-1].payload)["parameters"]["alert"]["rule"]["level"] == 3


def test_a_reload_changes_the_active_responses() -> None:
    given: list[ResponseOrder] = []
    orders = RuleOrders(ManagerConfig(), lambda said: b"{}", given.append, FakeClock())
    orders.consider(verdict(), b"{}\n")
    assert given == []
    orders.use(CONFIG)
    orders.consider(verdict(), b"{}\n")
    assert [each.target for each in given] == ["000"]


def test_an_agent_that_connects_shortly_after_gets_its_command(tmp_path: Path) -> None:
    async def play() -> None:
        clock, played, stop = FakeClock(), Played(), Stop()
        work = responding(played, clock, tmp_path)
        running = start(work.run(stop), name="run")
        work.take(order("001"))
        await clock.advance(1.5)
        assert played.sent == [] and work.missed == 0
        played.here.add("001")
        await clock.advance(1.0)
        assert played.sent == [("001", b"#!-execd {}")] and (work.sent, work.missed) == (1, 0)
        stop.set()
        await running

    asyncio.run(play())


def test_commands_for_an_absent_agent_are_bounded_and_block_no_others(tmp_path: Path) -> None:
    async def play() -> None:
        clock, played, stop = FakeClock(), Played("002"), Stop()
        work = responding(played, clock, tmp_path)
        running = start(work.run(stop), name="run")
        for _ in range(MAX_OF_TARGET + 50):
            work.take(order("001"))
        assert work.missed == 50
        work.take(order("002"))
        await clock.advance(0.1)
        assert [identity for identity, _ in played.sent] == ["002"]
        for _ in range(MAX_TRIES + 1):
            await clock.advance(1.0)
        assert work.missed == MAX_OF_TARGET + 50
        played.here.add("001")
        work.take(order("all"))
        await clock.advance(0.1)
        assert [identity for identity, _ in played.sent] == ["002", "001", "002"]
        stop.set()
        await running

    asyncio.run(play())


def test_refusals_of_agents_and_of_this_host_count_as_missed(tmp_path: Path) -> None:
    async def play() -> None:
        clock = FakeClock()
        work = responding(Played(), clock, tmp_path)
        _, _, text = decode_event(encode_refusal("it's\nodd", "its program is missing"))
        work.record_refusal_event("001", text)
        work.record_refusal_event("001", b"another line")
        assert work.missed == 1
        work.take(order("000"))
        await clock.advance(0.1)
        assert work.missed == 2

    asyncio.run(play())
