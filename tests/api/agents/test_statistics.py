"""Statistics of agents, as recorded from a stock agent and as reported by our own agent."""

from __future__ import annotations

import asyncio
import json
from pathlib import Path
from typing import Any

import pytest

from garrison.agent.requests import AgentState, AgentView, CollectorStatistics, FileCount
from garrison.agent.requests import build_response_to_manager_request as answer_of_agent
from garrison.api.agents.statistics import MAX_PAGES, CollectorPages, parse_agent_state
from garrison.api.http.errors import ApiError
from garrison.config.model import AgentConfig
from tests.api.lab import furnish
from tests.support.api.node import api_node
from tests.support.reference import vectors

STATE = AgentState(
    status="connected",
    last_keepalive="2026-11-25 04:30:52",
    last_ack="2026-11-25 04:30:53",
    msg_count=2,
    msg_sent=13,
    msg_buffer=0,
    buffer_enabled=True,
)


def recorded() -> dict[str, str]:
    """The answers of a stock agent, by request."""
    return dict(vectors("captures/orders-tcp.json")["requests_and_answers_at_the_local_socket"])


def collected(*names: str) -> str:
    """The answer of an agent that reads these files."""
    span = CollectorStatistics(
        start="2026-11-25 04:00:00",
        end="2026-11-25 04:30:00",
        files=[FileCount(location=name, events=9, bytes=812) for name in names],
    )
    view = AgentView(config=AgentConfig(), state=STATE, collected=(span, span))
    return answer_of_agent("logcollector", "getstate", view).body.decode()


def page(names: tuple[str, ...], **more: bool) -> str:
    """One of many pages, marked as in the protocol."""
    return json.dumps({**json.loads(collected(*names)), **more})


def test_wazuh_agent_getstate_response_is_converted_to_an_api_item() -> None:
    assert parse_agent_state(recorded()["agent getstate"]) == {
        "status": "connected",
        "last_keepalive": "2026-11-25T04:30:52Z",
        "last_ack": "2026-11-25T04:30:53Z",
        "msg_count": 2,
        "msg_sent": 13,
        "msg_buffer": 0,
        "buffer_enabled": True,
    }


def test_a_logcollector_response_without_statistics_raises_error_1117() -> None:
    with pytest.raises(ApiError, match="Statistics unavailable") as error:
        CollectorPages().add_page(recorded()["logcollector getstate"])
    assert error.value.code == 1117


def test_logcollector_stats_pages_are_merged_and_paging_restarts_if_stats_change() -> None:
    pages = CollectorPages()
    assert pages.next_request == "getstate"
    pages.add_page(page(("/old",), remaining=True, json_updated=True))
    assert pages.next_request == "getstate"
    pages.add_page(page(("/a",), remaining=True))
    assert pages.next_request == "getstate next"
    pages.add_page(page(("/b",)))
    assert pages.next_request is None
    for span in ("global", "interval"):
        assert [file["location"] for file in pages.item[span]["files"]] == ["/a", "/b"]
        assert pages.item[span]["start"] == "2026-11-25T04:00:00Z"


def test_logcollector_stats_with_more_than_64_pages_raise_an_error() -> None:
    pages = CollectorPages()
    for _ in range(MAX_PAGES - 1):
        pages.add_page(page(("/a",), remaining=True))
    with pytest.raises(ApiError, match="more than 64 pages"):
        pages.add_page(page(("/a",), remaining=True))


@pytest.mark.parametrize(
    "text",
    [
        "",
        "[]",
        "{}",
        "err Unrecognized command",
        '{"data":[]}',
        '{"data":{"global":1}}',
        '{"data":{"global":{"files":[1]}}}',
    ],
)
def test_agent_response_without_statistics_raises_error_1117_or_1118(text: str) -> None:
    with pytest.raises(ApiError) as error:
        parse_agent_state(text)
    assert error.value.code in (1117, 1118)
    if "global" in text or not text.startswith('{"data":{'):
        with pytest.raises(ApiError):
            CollectorPages().add_page(text)


def test_stats_endpoint_returns_the_statistics_reported_by_wazuh_agents(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            furnish(node)
            asked = node.cluster.answers
            asked["request_agent"] = lambda given: {
                "answer": recorded()[f"{given['target']} {given['payload']}"]
            }

            async def stats(identity: str, component: str) -> Any:
                return await node.call("GET", f"/agents/{identity}/stats/{component}")

            told = await stats("001", "agent")
            assert (told["error"], told["data"]["affected_items"][0]["msg_sent"]) == (0, 13)
            silent = await stats("001", "logcollector")
            assert (silent["error"], silent["data"]["failed_items"][0]["error"]["code"]) == (1, 1117)
            asked["request_agent"] = {"answer": collected("/var/log/app.log")}
            files = (await stats("001", "logcollector"))["data"]["affected_items"][0]["global"]["files"]
            assert files[0]["location"] == "/var/log/app.log" and files[0]["events"] == 9
            for identity, code in (("009", 1707), ("777", 1701), ("000", 1310)):
                found = await stats(identity, "agent")
                assert found["data"]["failed_items"][0]["error"]["code"] == code, identity

    asyncio.run(work())
