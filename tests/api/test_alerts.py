"""The operations on alerts: the questions to nodes, and the merged answers."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator
from datetime import timedelta
from pathlib import Path
from typing import Any

from msgspec import structs

from garrison.api.alerts.filter import NO_END
from garrison.coordination.identity.node_info import NodeInfo
from garrison.core.errors import NodeUnavailable, Refused
from garrison.history.search.live import AlertBatch
from garrison.history.search.messages import (
    AgentCount,
    CountedAlerts,
    FindAlerts,
    FoundAlerts,
    Hit,
    RuleCount,
)
from garrison.history.search.scan import search_history
from garrison.query.syntax import AndCondition, Clause
from tests.api.lab import furnish
from tests.history.search.written import NOON, alert, file_of, lines_of
from tests.support.api.node import ApiNode, api_node

ALERTS = "/x/v1/alerts"


def hit(at: int, line: bytes | None = b"{}") -> Hit:
    """An alert at the given number of seconds after noon."""
    return Hit(at * 1000, 0, f"{at}.0", line and b'{"id":"%d.0"}' % at)


def found(*hits: Hit, matched: int | None = None, reached: float = 0.0) -> FoundAlerts:
    return FoundAlerts(
        reached=reached, damaged=0, matched=len(hits) if matched is None else matched, hits=hits
    )


def of_items(answer: Any) -> list[tuple[str, str]]:
    return [(item["node"], item["id"]) for item in answer["data"]["affected_items"]]


def test_alert_search_merges_the_results_of_all_nodes_into_one_sorted_page(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            nodes = {"node01": found(hit(5), hit(1)), "node02": found(hit(4), hit(3), matched=7)}
            node.alerts.answer = lambda name, asked: nodes[name]
            answer = await node.call("GET", ALERTS, {"limit": 3})
            assert of_items(answer) == [("node01", "5.0"), ("node02", "4.0"), ("node02", "3.0")]
            assert answer["data"]["total_affected_items"] == 9
            assert answer["data"]["is_complete"] is True
            answer = await node.call("GET", ALERTS, {"node": "node02", "offset": 1, "limit": 1})
            assert of_items(answer) == [("node02", "3.0")]
            assert node.alerts.asked[-1][1].has_lines is False

    asyncio.run(work())


def test_alerts_omitted_from_a_size_limited_node_response_are_requested_again(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:

            def answer(name: str, asked: FindAlerts) -> FoundAlerts:
                if not asked.filter.ids:
                    return found(hit(5), hit(4, None), hit(3, None)) if name == "node01" else found()
                return found(*(hit(int(each.partition(".")[0])) for each in asked.filter.ids))

            node.alerts.answer = answer
            assert of_items(await node.call("GET", ALERTS)) == [("node01", f"{at}.0") for at in (5, 4, 3)]
            again = node.alerts.asked[-1][1]
            assert (again.filter.since, again.filter.until, again.filter.ids) == (3, 4, ("4.0", "3.0"))
            node.alerts.answer = lambda name, asked: found(hit(5), hit(4, None), hit(3))
            short = await node.call("GET", ALERTS, {"node": "node01"})
            assert of_items(short) == [("node01", "5.0")] and short["data"]["is_complete"] is False
            assert short["data"]["nodes"]["node01"]["fault"].startswith("the page ends after 1 alerts")

    asyncio.run(work())


def test_alert_search_is_partial_if_one_node_fails_and_an_error_if_all_fail(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            since = (node.clock.now() - timedelta(hours=1)).timestamp()
            late = found(hit(5), reached=since + 600)
            node.alerts.answer = lambda name, asked: NodeUnavailable("gone") if name == "node02" else late
            data = (await node.call("GET", ALERTS, {"since": "1h"}))["data"]
            assert data["is_complete"] is False and len(data["affected_items"]) == 1
            assert data["nodes"]["node02"]["fault"] == "the node did not answer: gone"
            assert data["nodes"]["node01"]["fault"].startswith(
                "the time limit was reached: only alerts since 2026-11-25T01:01"
            )
            node.alerts.answer = lambda name, asked: (
                Refused("not a search request") if name == "node02" else late
            )
            data = (await node.call("GET", ALERTS, {"q": "rule.level>=3"}))["data"]
            assert data["nodes"]["node02"]["fault"].endswith("finish its upgrade")
            node.alerts.answer = lambda name, asked: Refused("busy", 6001)
            reply = await node.raw("GET", ALERTS, headers={"authorization": f"Bearer {node.token}"})
            assert reply.status == 429 and ("Retry-After", "5") in reply.headers

    asyncio.run(work())


def test_alert_search_is_marked_incomplete_and_lists_the_node_that_is_down(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            node.cluster.down.append(
                NodeInfo(name="node03", address="192.0.2.3", left_at=1.8e9, history_since=1_700_000_000)
            )
            node.alerts.answer = lambda name, asked: found(hit(5))
            answer = await node.call("GET", ALERTS)
            data = answer["data"]
            assert answer["message"].startswith("Some alerts are missing")
            assert data["is_complete"] is False and len(data["affected_items"]) == 2
            fault = data["nodes"]["node03"]["fault"]
            assert "holds records from 2023-11-14T22:13:20Z on" in fault
            assert "down since 2027-01-15T08:00:00Z" in fault and "garrison cluster dismiss node03" in fault
            data = (await node.call("GET", ALERTS, {"node": "node02"}))["data"]
            assert data["is_complete"] is True, "nobody asked for the alerts of node03"
            data = (await node.call("GET", ALERTS, {"node": "node03"}))["data"]
            assert data["is_complete"] is False and data["affected_items"] == []
            tallied = CountedAlerts(
                reached=0, damaged=0, low=(1,), medium=(0,), high=(0,), rules=(), agents=()
            )
            node.alerts.answer = lambda name, asked: tallied
            data = (await node.call("GET", f"{ALERTS}/histogram", {"buckets": 1}))["data"]
            assert data["is_complete"] is False and data["low"] == [2]
            assert data["searched_from"] == data["from"]
            late = node.clock.now().timestamp() - 60
            node.alerts.answer = lambda name, asked: (
                structs.replace(tallied, reached=late) if name == "node02" else tallied
            )
            data = (await node.call("GET", f"{ALERTS}/histogram", {"buckets": 1}))["data"]
            assert data["searched_from"] == late, "one node did not look further back"

    asyncio.run(work())


def test_query_parameters_are_converted_to_the_alert_search_filter(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            now = node.clock.now().timestamp()
            query = {"since": "15m", "level": 7, "rule": "5710", "rule_group": "sshd", "agent": "web-1"}
            await node.call("GET", ALERTS, {**query, "text": "a'b", "q": "data.srcip=1;rule.level>6"})
            asked = node.alerts.asked[0][1].filter
            assert (asked.since, asked.until, asked.min_level) == (now - 900, NO_END, 7)
            assert (asked.rule, asked.rule_group, asked.agent, asked.text) == ("5710", "sshd", "web-1", "a'b")
            assert asked.readable is None
            assert asked.where == AndCondition(
                parts=(
                    Clause(field="data.srcip", op="=", value="1"),
                    Clause(field="rule.level", op=">", value="6"),
                )
            )
            iso = {"since": "2026-11-24T10:00:00+01:00", "until": "2026-11-24 10:00"}
            await node.call("GET", ALERTS, iso)
            asked = node.alerts.asked[-1][1].filter
            assert asked.until - asked.since == 3600
            for wrong in (
                {"since": "soon"},
                {"since": "2026-13-01"},
                {"since": "1h", "until": "2h"},
                {"level": 17},
            ):
                await node.call("GET", ALERTS, wrong, status=400)
            assert (await node.call("GET", ALERTS, {"q": "a="}, status=400))["error"] == 1407
            assert (await node.call("GET", ALERTS, {"node": "x"}, status=400))["error"] == 1730
            await node.call("GET", ALERTS, {"offset": 9999, "limit": 2}, status=400)

    asyncio.run(work())


READS_BLUE = {"actions": ["agent:read"], "resources": ["agent:group:blue", "agent:id:010"], "effect": "allow"}


def test_alert_search_is_restricted_to_agents_that_the_caller_may_read(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            furnish(node)
            token = await node.user_with("reader", READS_BLUE)
            for path in (ALERTS, f"{ALERTS}/histogram", "/x/v1/events", "/x/v1/events/count"):
                await node.call("GET", path, token=token)
                readable = node.alerts.asked[-1][1].filter.readable
                assert set(readable) == {"001", "005", "007", "008", "009", "010"}
            nobody = await node.user_with("nobody", {**READS_BLUE, "actions": ["group:read"]})
            for path in (ALERTS, f"{ALERTS}/histogram", f"{ALERTS}/stream"):
                await node.call("GET", path, token=nobody, status=403)

    asyncio.run(work())


def test_the_alert_histogram_sums_the_alert_counts_of_all_nodes(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            one = CountedAlerts(
                reached=0,
                damaged=0,
                low=(1, 2),
                medium=(0, 1),
                high=(0, 0),
                rules=(RuleCount("5710", 5, "x", 3), RuleCount("5711", 5, "y", 1)),
                agents=(AgentCount("001", "web-1", 4),),
            )
            node.alerts.answer = lambda name, asked: one
            data = (await node.call("GET", f"{ALERTS}/histogram", {"since": "2h", "buckets": 2}))["data"]
            assert (data["step_s"], data["low"], data["medium"], data["high"]) == (
                3600,
                [2, 4],
                [0, 2],
                [0, 0],
            )
            assert data["rules"][0] == {
                "id": "5710",
                "level": 5,
                "description": "x",
                "example": "x",
                "count": 6,
            }
            assert data["agents"] == [{"id": "001", "name": "web-1", "count": 8}]

    asyncio.run(work())


def test_top_rules_show_the_rule_description_with_its_placeholders_unexpanded(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            folder = tmp_path / "etc/rules"
            folder.mkdir(parents=True, exist_ok=True)
            text = "<description>sshd: brute force from $(srcip).</description>"
            (folder / "a.xml").write_text(
                f'<group name="a,"><rule id="100100" level="10">{text}</rule></group>'
            )
            filled = RuleCount("100100", 10, "sshd: brute force from 203.0.113.9.", 3)
            node.alerts.answer = lambda name, asked: CountedAlerts(
                reached=0, damaged=0, low=(0,), medium=(3,), high=(0,), rules=(filled,), agents=()
            )
            data = (await node.call("GET", f"{ALERTS}/histogram", {"since": "2h", "buckets": 1}))["data"]
            assert [each["description"] for each in data["rules"]] == ["sshd: brute force from $(srcip)."]

    asyncio.run(work())


# -- the stream


def batch(
    first: int, *levels: int, agent: int = 1, log: bytes = b"hello", count: int | None = None
) -> AlertBatch:
    lines = lines_of(
        alert(NOON + place, level=level, agent=agent, log=log) for place, level in enumerate(levels)
    )
    return AlertBatch(first, len(levels) if count is None else count, tuple(lines.splitlines()))


async def opened(node: ApiNode, query: dict[str, Any], token: str = "") -> AsyncIterator[bytes]:
    """The stream after its first comment."""
    headers = {"authorization": f"Bearer {token or node.token}"}
    reply = await node.raw("GET", f"{ALERTS}/stream", query, headers=headers)
    assert reply.status == 200 and reply.stream is not None, reply.body
    assert reply.content_type.startswith("text/event-stream")
    assert (await anext(reply.stream)).startswith(b":")
    return reply.stream


def events(text: bytes) -> list[tuple[str, Any]]:
    """(event, data) of each event."""
    found = []
    for each in text.decode().split("\n\n"):
        lines = dict(line.split(": ", 1) for line in each.splitlines() if not line.startswith(":"))
        if lines:
            found.append((lines["event"], json.loads(lines["data"])))
    return found


async def upcoming(node: ApiNode, stream: AsyncIterator[bytes], seconds: float) -> bytes | None:
    """The next part of the stream within the given seconds; None when it ends."""
    coming = asyncio.ensure_future(anext(stream, None))  # noqa: TID251
    for _ in range(int(seconds * 4)):
        if coming.done():
            break
        await node.clock.advance(0.25)
    return await coming


def test_a_stream_delivers_only_alerts_that_match_its_filter(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            stream = await opened(node, {"level": 7, "text": "HELLO\n"})
            node.stream.publish(batch(0, 3, 7, 12, log=b"say hello\nevent: gap\n\nx"))
            text = await upcoming(node, stream, 1) or b""
            assert [(kind, data["node"], data["rule"]["level"]) for kind, data in events(text)] == [
                ("alert", "node01", 7),
                ("alert", "node01", 12),
            ]
            assert b"id: node01:1\n" in text and text.count(b"\n\n") == 2
            node.stream.publish(batch(5, 12, count=4))
            assert events(await upcoming(node, stream, 1) or b"") == [("gap", {"missed": 5})]
            assert events(await upcoming(node, stream, 6) or b"") == [("stat", {"seen": 8, "sent": 2})]

    asyncio.run(work())


def test_alert_stream_applies_caller_permissions_and_ends_when_the_token_is_invalid(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            furnish(node)
            stream = await opened(node, {}, await node.user_with("reader", READS_BLUE))
            node.stream.publish(batch(0, 3, agent=1))
            node.stream.publish(batch(1, 3, agent=2))
            spray = b'{"rule":{"level":3},"agent":{"id":"001"},"correlation":{"agents":["001","002"]}}'
            node.stream.publish(AlertBatch(2, 1, (spray,)))
            text = await upcoming(node, stream, 1) or b""
            assert [data["agent"]["id"] for _, data in events(text)] == ["001"]
            await node.call("DELETE", "/security/users", {"user_ids": "3,4,5,6,7,8,9,100,101"})
            assert await upcoming(node, stream, 4) is None

    asyncio.run(work())


def test_forged_node_field_in_an_alert_is_replaced_by_the_sending_node(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            forged = b'{"id":"5.0","node":"node01","rule":{"level":3}}'
            node.alerts.answer = lambda name, asked: found(Hit(5000, 0, "5.0", forged))
            answer = await node.call("GET", ALERTS, {"node": "node02"})
            assert of_items(answer) == [("node02", "5.0")]
            stream = await opened(node, {})
            node.stream.publish(AlertBatch(0, 1, (forged.replace(b"node01", b"node02"),)))
            assert events(await upcoming(node, stream, 1) or b"")[0][1]["node"] == "node01"

    asyncio.run(work())


def test_alert_search_warns_about_unknown_fields_and_corrupt_lines_and_truncates_long_values(
    tmp_path: Path,
) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            path = file_of(tmp_path / "searched", "2026-11-25")
            path.write_bytes(lines_of([alert(NOON)]))
            node.alerts.answer = lambda name, asked: search_history(tmp_path / "searched", asked)
            period = {"since": "2026-11-25T11:00:00Z", "until": "2026-11-25T13:00:00Z", "node": "node01"}

            async def hints(end: str = "", **more: str) -> Any:
                return (await node.call("GET", ALERTS + end, period | more))["data"]["hints"]

            absent = "none of the alerts of this period has a value in the field"
            assert await hints(q="data.srcip=192.0.2.1") == []
            assert await hints(q="srcip=192.0.2.1") == [f"{absent} 'srcip'; did you mean 'data.srcip'?"]
            assert await hints(q="rule.level>=3 OR data.color=red") == [f"{absent} 'data.color'"]
            assert await hints("/count", by="rule.id,data.color") == [f"{absent} 'data.color'"]
            path.write_bytes(lines_of([alert(NOON, log=b"x" * 200)]) + b"no alert\n")
            damaged = (await node.call("GET", ALERTS, period))["data"]
            assert not damaged["is_complete"] and "1 lines in the files of this period are damaged" in str(
                damaged
            )
            counted = await node.call("GET", f"{ALERTS}/count", period | {"by": "full_log"})
            assert counted["data"]["groups"][0]["values"] == ["x" * 159 + "…"]
            refusal = await node.call("GET", ALERTS, {"q": "rule.level=>3"}, status=400)
            assert refusal["error"] == 1409 and "at character 11" in refusal["detail"]

    asyncio.run(work())
