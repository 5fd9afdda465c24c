"""An export crosses the link between two nodes as a transfer, and in whole chunks from a node of 0.3.0."""

import asyncio
from pathlib import Path

import pytest

from garrison.coordination.dispatcher import Dispatcher
from garrison.coordination.lease import Lease
from garrison.core.clock import SystemClock
from garrison.core.rpc import decode, encode
from garrison.core.tasks import Stop
from garrison.history.search.cluster_client import ClusterSearch
from garrison.history.search.coverage import JUST_STARTED, Coverage
from garrison.history.search.export_client import export_matches
from garrison.history.search.messages import FoundAlerts, encode_reply
from garrison.history.search.rpc_server import AlertSearch, SearchedNodes, SearchHistory
from tests.history.search.written import NOON, wanted
from tests.history.written import write_alerts
from tests.support.memory_coordination import Hub
from tests.support.played import played


@pytest.mark.parametrize("is_former_release", [False, True])
def test_export_fetched_over_rpc_equals_the_local_export_of_that_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_former_release: bool
) -> None:
    write_alerts(tmp_path, *(NOON + second for second in range(12)), log=b"x" * 60_000)
    hub, clock, stop, answer_sizes = Hub(), SystemClock(), Stop(), []

    async def play() -> None:
        links = [hub.link("a"), hub.link("b")]
        ports = [
            AlertSearch(link, tmp_path, clock, lambda: SearchedNodes([], {}), "second") for link in links
        ]
        Dispatcher(links[1], Lease(links[1], clock, "ab", is_candidate=False), clock).add(ports[1])
        call = links[0].call

        async def measured_call(node: str, command: str, data: bytes, timeout_s: float) -> bytes:
            if is_former_release:  # it ignores the limit
                data = encode(SearchHistory(decode(data, SearchHistory).request))
            answer = await call(node, command, data, timeout_s)
            answer_sizes.append((command, len(answer)))
            return answer

        monkeypatch.setattr(links[0], "call", measured_call)
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(ports[1].run(stop))
            remote, own = [
                b"".join(
                    [
                        part
                        async for part in export_matches(
                            ClusterSearch(port, ["b"], {}), wanted(), "jsonl", allow_partial=False
                        )
                    ]
                )
                for port in ports
            ]
            stop.set()
        assert remote == own and own.count(b"\n") == 12

    asyncio.run(play())
    first_large = next(command for command, size in answer_sizes if size > 4_000)
    assert first_large == ("search" if is_former_release else "search_reply")


@played
async def test_a_reply_of_a_run_that_is_not_announced_yet_makes_the_search_partial(tmp_path: Path) -> None:
    write_alerts(tmp_path, NOON)
    hub, clock, stop, errors = Hub(), SystemClock(), Stop(), []
    links = [hub.link("a"), hub.link("b")]
    ports = [AlertSearch(link, tmp_path, clock, lambda: SearchedNodes([], {}), "second") for link in links]
    Dispatcher(links[1], Lease(links[1], clock, "ab", is_candidate=False), clock).add(ports[1])
    async with asyncio.TaskGroup() as tasks:
        tasks.create_task(ports[1].run(stop))
        for announced in ("first", "second"):
            search = ClusterSearch(ports[0], ["b"], {}, coverage=Coverage(runs={"b": announced}))
            await search.fetch_page(wanted(), 0, 1)
            errors.append(search.list_errors())
        stop.set()
    assert errors == [[f"b: {JUST_STARTED}"], []]
    assert b"instance" not in encode_reply(FoundAlerts(matched=0, hits=())), "release 0.5.0 would refuse it"
