"""The alerts of saved searches: counts by customer, the owner's rights, one check in the cluster, and failures."""

from __future__ import annotations

import json
from collections.abc import Sequence
from pathlib import Path
from typing import Any

from garrison.api.searches.watch import (
    BUCKET,
    MAX_GROUP_ALERTS,
    MAX_RECOUNTS,
    RECOUNT_DELAY_S,
    Progress,
    SearchWatch,
)
from garrison.core.errors import NodeUnavailable
from garrison.core.rpc import decode
from garrison.history.search.messages import CountedValues, ValueCount
from garrison.registry.group_settings import GroupSettings
from garrison.registry.model import Agent
from tests.api.searches.lab import keep_shared_files
from tests.api.searches.test_views import READS_ALL, ROOT, save
from tests.support.api.node import ApiNode, api_node
from tests.support.played import played

WORKS_ON_NORTH = {
    "actions": ["agent:read", "incident:update"],
    "resources": ["agent:group:north"],
    "effect": "allow",
}
ALERT = {"title": "Many", "count": 5, "period_s": 300}


class Lab:
    """Two customers whose hosts have `matches` on the first node. `events` has each location and content."""

    def __init__(self, node: ApiNode) -> None:
        keep_shared_files(node)
        self.node, self.events, self.down = node, list[tuple[str, Any]](), set[str]()
        self.matches = {"000": 4, "001": 2, "002": 3, "003": 4}
        node.agents.settings = dict.fromkeys(("north", "south"), GroupSettings(is_customer=True))
        for agent_id, group in (("001", "north"), ("002", "north"), ("003", "south")):
            node.agents.table[agent_id] = Agent(
                id=agent_id, name=agent_id, ip="any", key="k", groups=(group,)
            )
        node.alerts.answer = self._count

    def _count(self, name: str, request: Any) -> Any:
        if name in self.down:
            return NodeUnavailable("it is away")
        at, readable = int(request.filter.until * 1000), request.filter.readable
        hosts = [host for host in self.matches if name == "node01" and (readable is None or host in readable)]
        return CountedValues(groups=tuple(ValueCount((host,), self.matches[host], at, at) for host in hosts))

    async def submit_with_ids(self, location: str, texts: Sequence[tuple[bytes, bytes]]) -> None:
        self.events += [(location[:5], json.loads(text)["saved_search"]) for _, text in texts]

    async def wait_until_written(self) -> None:
        pass

    async def watch(
        self, token: str, status: int = 200, query: str = "q=data.srcip%3D10.0.0.7&sort=x"
    ) -> None:
        search = await save(self.node, token, "secret name", query=query)
        await self.node.call("PUT", f"{ROOT}/{search['id']}/alert", body=ALERT, token=token, status=status)

    async def check(self, after_s: float = 0, *, is_master: bool = True) -> list[tuple[str, Any]]:
        """Let a newly started node make its checks, and return their events."""
        await self.node.clock.advance(after_s)
        self.events = []
        watch = SearchWatch(self.node.application.api, self.node.hub.link("n"), self, lambda: is_master)
        await watch.check_due_searches()
        return self.events

    async def read_problem(self) -> str:
        (entry,) = await (await self.node.hub.link("n").open_bucket(BUCKET)).list_entries()
        return decode(entry.value, Progress).describe_problem()


@played
async def test_each_customer_is_counted_apart_and_gets_one_alert_in_a_period_from_any_node(
    tmp_path: Path,
) -> None:
    async with api_node(tmp_path) as node:
        lab = Lab(node)
        await lab.watch(node.token)
        await save(node, node.token, "secret name", query="q=data.srcip%3D10.0.0.7&sort=x", is_pinned=True)
        await save(node, node.token, "secret name", 400, query="level=3")
        ((host, event),) = await lab.check()
        assert (host, event["count"], event["hosts"]) == ("[002]", 5, 2)
        assert "secret" not in str(event) and "10.0.0.7" not in str(event)
        lab.matches["003"] = 5
        assert await lab.check() == await lab.check(60, is_master=False) == []
        assert [host for host, _ in await lab.check(90, is_master=False)] == ["[003]"]
        later = [host for _ in range(4) for host, _ in await lab.check(60)]
        assert later == ["[002]"]
        assert [kind for kind, *_ in node.cluster.notes] == ["search alert changed"]


@played
async def test_a_search_runs_with_the_present_rights_of_its_owner(tmp_path: Path) -> None:
    async with api_node(tmp_path) as node:
        lab = Lab(node)
        lab.matches["003"] = 9
        await lab.watch(await node.user_with("reader", READS_ALL), 403)
        await lab.watch(await node.user_with("nora", WORKS_ON_NORTH))
        assert [host for host, _ in await lab.check()] == ["[002]"]
        owner = node.store.current_security().find_user("nora")
        assert owner is not None
        await node.call("DELETE", f"/security/users/{owner.id}/roles", {"role_ids": "all"})
        ((host, event),) = await lab.check(400)
        assert host == "[000]" and "lacks agent:read" in event["problem"]
        assert await lab.check(60) == []


@played
async def test_a_failed_check_is_reported_and_repeated_and_a_partial_one_says_so(tmp_path: Path) -> None:
    async with api_node(tmp_path) as node:
        lab = Lab(node)
        await lab.watch(node.token)
        lab.down = {"node01", "node02"}
        assert "it failed" in (await lab.check())[0][1]["problem"]
        failed = node.alerts.asked[-1][1].filter
        lab.down = {"node02"}
        assert (await lab.check(60))[0][1]["is_partial"] and node.alerts.asked[-1][1].filter == failed


@played
async def test_the_periods_that_lacked_a_node_are_counted_again_and_repeat_no_alert(tmp_path: Path) -> None:
    async with api_node(tmp_path) as node:
        lab, at = Lab(node), int(node.clock.now().timestamp()) - 30

        def count(name: str, request: Any) -> Any:
            row = ValueCount(("002" if name == "node01" else "003",), 5, at * 1000, at * 1000)
            rows = (row,) * (request.filter.since <= at <= request.filter.until)
            return NodeUnavailable("it is away") if name in lab.down else CountedValues(groups=rows)

        node.alerts.answer, lab.down = count, {"node02"}
        await lab.watch(node.token)
        assert [host for _ in range(20) for host, _ in await lab.check(30)] == ["[002]", "[000]"]
        lab.down = set()
        assert [host for _ in range(30) for host, _ in await lab.check(5)] == ["[003]"]
        node.alerts.asked.clear()
        assert [await lab.check(5) for _ in range(12)] == [[]] * 12 and len(node.alerts.asked) == 2


@played
async def test_each_value_is_counted_apart_and_one_alert_mutes_no_other_value(tmp_path: Path) -> None:
    async with api_node(tmp_path) as node:
        lab, counts = (
            Lab(node),
            {("", "001"): 9, ("a", "001"): 3, ("a", "002"): 2, ("a", "003"): 4, ("b", "001"): 4},
        )
        node.alerts.answer = lambda name, request: CountedValues(
            groups=tuple(ValueCount(*item, 0, 0) for item in counts.items() if name == "node01")
        )
        for query in ("by=a,b,c,d", "by=;", "severity=high", "kind=hosts"):
            await lab.watch(node.token, 400, query)
        await lab.watch(node.token, query="by=source.ip&since=7d&column=a&column=b&user=")
        assert [(host, event["title"], event["count"]) for host, event in await lab.check()] == [
            ("[001]", "Many: a", 5)
        ]
        assert node.alerts.asked[-1][1].by == ("source.ip", "agent.id")
        counts["b", "001"] = 5
        assert [event["values"] for _, event in await lab.check(60)] == [["b"]]
        counts |= {(f"x{n}", "001"): 9 for n in range(MAX_GROUP_ALERTS + 3)} | {("a", "003"): 5}
        *noisy, (other, _), (_, report) = await lab.check(60)
        assert [event["more_groups"] for _, event in noisy] == [3] * MAX_GROUP_ALERTS
        assert other == "[003]" and "more than" in report["problem"] and len(await lab.check(60)) == 3


@played
async def test_a_gap_that_outlasts_its_recounts_is_reported_once_and_stays_in_view(tmp_path: Path) -> None:
    async with api_node(tmp_path) as node:
        lab, at = Lab(node), node.clock.now().timestamp() - 200
        node.alerts.answer = lambda name, request: CountedValues(
            damaged=int(name == "node02" and request.filter.since <= at)
        )
        await lab.watch(node.token)
        first, last = [
            event["problem"] for _ in range(2 * MAX_RECOUNTS) for _, event in await lab.check(RECOUNT_DELAY_S)
        ]
        assert first.startswith("it was partial: node02") and "stay partial: node02" in last
        assert (await lab.read_problem()).startswith(last.partition(" and ")[0])


@played
async def test_a_damaged_file_is_reported_and_its_search_catches_up_after_the_repair(tmp_path: Path) -> None:
    async with api_node(tmp_path) as node:
        lab = Lab(node)
        await lab.watch(node.token)
        await lab.check()
        until = node.alerts.asked[-1][1].filter.until
        (file,) = node.application.api.home.root.glob("etc/searches/*.json")
        content = file.read_bytes()
        file.write_bytes(content[:-1])
        assert (await node.call("GET", "/x/v1/search-alerts"))["data"]["damaged"] == 1
        await lab.watch(await node.user_with("nora", WORKS_ON_NORTH))
        assert (await lab.check(200))[0][1]["problem"] == "1 files in etc/searches cannot be read"
        file.write_bytes(content)
        await lab.check()
        assert node.alerts.asked[-1][1].filter.until == until + 60
