"""The next run names what a stop could not pass on, once and for an hour."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from garrison.config.home import Home
from garrison.node.stop_losses import BACKLOG, HOST_STATES, RESPONSES, SHOWN_FOR_S, StopLosses
from tests.node.cluster.test_drain import enroll
from tests.support.cluster import cluster
from tests.support.peers.stock_agent import StockAgent
from tests.support.wait import until


def test_the_next_run_names_the_losses_of_a_stop_for_an_hour(tmp_path: Path) -> None:
    StopLosses(tmp_path / "lost", 0).save({RESPONSES: 2, HOST_STATES: 0})
    losses = StopLosses(tmp_path / "lost", 0)
    assert losses.list_problems(1) == [f"2 {RESPONSES}"]
    assert losses.list_problems(SHOWN_FOR_S) == StopLosses(tmp_path / "lost", 0).list_problems(1) == []


@pytest.mark.parametrize("is_saved", [False, True])
def test_a_stop_clears_the_message_of_a_backlog_only_if_it_saved_it(tmp_path: Path, is_saved: bool) -> None:
    losses = StopLosses(tmp_path / "lost", 0)
    asyncio.run(losses.note_backlog(True))
    losses.save({RESPONSES: 2}, has_backlog=not is_saved)
    assert StopLosses(tmp_path / "lost", 0).list_problems(1) == [f"2 {RESPONSES}"] + [BACKLOG] * (
        not is_saved
    )


@pytest.mark.long
def test_a_node_that_is_killed_with_a_backlog_says_so_at_its_next_start(tmp_path: Path) -> None:
    limit = "<global><limits><eps><maximum>1</maximum><timeframe>1</timeframe></eps></limits></global>"
    with cluster(tmp_path, start=False) as nodes:
        with (nodes["m1"].home / "etc/ossec.conf").open("a") as file:
            file.write(f"<ossec_config>{limit}</ossec_config>")
        nodes.start()
        (agent,) = enroll(nodes, 1)

        async def flood_and_kill() -> None:
            stock = await StockAgent(agent).connect(nodes.agent_port, nodes["m1"].address)
            await stock.hello()
            stock.send(*(b"1:/var/log/app.log:line %d" % number for number in range(10_000)))
            await until(Home(nodes["m1"].home).stop_losses.exists)
            nodes["m1"].kill()
            stock.close()

        asyncio.run(flood_and_kill())
        nodes.start()
        assert BACKLOG in nodes.ask("m1", "status")["problems"]
