"""The operations on agents and groups, over thirteen agents and four groups."""

from __future__ import annotations

import asyncio
import base64
from collections.abc import Awaitable, Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from msgspec.structs import replace

from garrison.api.agents.items import build_agent_json, build_manager_row
from garrison.api.route_table import build_all_routes
from garrison.core.errors import NodeUnavailable, Refused
from tests.api.lab import AT, furnish
from tests.support.api.node import ApiNode, api_node
from tests.support.reference import vectors

Work = Callable[[ApiNode], Awaitable[None]]


def on_lab(folder: Path, work: Work) -> None:
    async def run() -> None:
        async with api_node(folder) as node:
            furnish(node)
            await work(node)

    asyncio.run(run())


def ids(answer: Any) -> list[str]:
    return [item["id"] for item in answer["data"]["affected_items"]]


def failed(answer: Any) -> dict[int, list[str]]:
    return {each["error"]["code"]: each["id"] for each in answer["data"]["failed_items"]}


@pytest.mark.parametrize(
    ("query", "wanted"),
    [
        ({"limit": 2}, ["000", "001"]),
        ({"offset": 11}, ["011", "012"]),
        ({"status": "never_connected"}, ["011", "012"]),
        ({"status": "never_connected,disconnected"}, ["009", "010", "011", "012"]),
        ({"group": "red"}, ["003", "006", "007", "008"]),
        ({"name": "host-1"}, ["001"]),
        ({"search": "host-1"}, ["001", "010", "011", "012"]),
        ({"version": "v3.13.2", "status": "active"}, ["005", "006", "007", "008"]),
        ({"older_than": "10d"}, ["009", "010", "011", "012"]),
        ({"group_config_status": "not synced", "status": "active"}, ["003"]),
        ({"os.platform": "windows"}, ["003", "006", "009"]),
        ({"node_name": "node02", "limit": 2}, ["002", "004"]),
        ({"q": "group=red;status=active;id>5"}, ["006", "007", "008"]),
        ({"q": "(id=1,id=2);version=4.14.7"}, ["001", "002"]),
        ({"q": "group!=default"}, ["006"]),
        ({"q": "version<4.0.0"}, ["005", "006", "007", "008", "009", "010"]),
        ({"q": "lastKeepAlive>7d"}, ["009", "010"]),
        ({"q": "group=null;id!=000"}, ["011", "012"]),
        ({"agents_list": "012,001"}, ["001", "012"]),
        ({"sort": "-id", "limit": 2}, ["012", "011"]),
        ({"sort": "version,-name", "status": "disconnected"}, None),
        ({"registerIP": "198.51.100.4"}, ["004"]),
        ({"os.name": "Debian GNU/Linux", "limit": 1}, ["001"]),
        ({"ip": "203.0.113.4"}, ["004"]),
    ],
)
def test_agent_lists_are_filtered_sorted_and_paged(
    tmp_path: Path, query: dict[str, Any], wanted: list[str] | None
) -> None:
    async def work(node: ApiNode) -> None:
        if wanted is None:
            assert (await node.call("GET", "/agents", query, status=400))["error"] == 1403
        else:
            assert ids(await node.call("GET", "/agents", query)) == wanted

    on_lab(tmp_path, work)


@pytest.mark.parametrize(
    ("query", "code"),
    [
        ({"agents_list": "1"}, None),
        ({"limit": 0}, None),
        ({"manager_host": "x"}, None),
        ({"status": "gone"}, None),
        ({"sort": "color"}, 1403),
        ({"select": "color"}, 1724),
        ({"q": "id"}, 1407),
        ({"q": "color=1"}, 1408),
        ({"q": "group<1"}, 1409),
        ({"q": "dateAdd<yesterday"}, 1412),
        ({"q": "%=1"}, 1407),
        ({"search": "a;b"}, None),
    ],
)
def test_invalid_agent_list_parameters_return_400_with_the_matching_error_code(
    tmp_path: Path, query: dict[str, Any], code: int | None
) -> None:
    async def work(node: ApiNode) -> None:
        assert (await node.call("GET", "/agents", query, status=400)).get("error") == code

    on_lab(tmp_path, work)


def test_manager_is_listed_as_agent_000_with_its_os_details() -> None:
    uname = "Linux |m1 |6.1.0 |#1 SMP |x86_64 [Debian GNU/Linux|debian: 12 (bookworm)] - Wazuh v4.14.7"
    found = build_agent_json(build_manager_row("m1", "node01", uname, AT))
    assert found["os"]["platform"] == "debian" and found["os"]["codename"] == "bookworm"
    assert (found["id"], found["dateAdd"][:4], found["os"]["arch"]) == ("000", "2026", "x86_64")


def test_an_agent_item_has_groups_manager_os_and_dates(tmp_path: Path) -> None:
    async def work(node: ApiNode) -> None:
        item = (await node.call("GET", "/agents", {"agents_list": "005,777"}))["data"]["affected_items"][0]
        assert item["group"] == ["default", "blue", "green"] and item["manager"] == "host-of-node01"
        assert item["os"] == {"name": "Debian GNU/Linux", "platform": "debian", "version": "12"}
        assert (
            item["dateAdd"].endswith("+00:00")
            and item["group_config_status"] == "synced"
            and item["status_code"] == 0
        )
        assert "disconnection_time" not in item and "key" not in item
        never = (await node.call("GET", "/agents", {"agents_list": "012"}))["data"]["affected_items"][0]
        assert never["node_name"] == "unknown" and "version" not in never and "lastKeepAlive" not in never
        own = (await node.call("GET", "/agents", {"agents_list": "000"}))["data"]["affected_items"][0]
        assert own["lastKeepAlive"] == "9999-12-31T23:59:59+00:00" and own["manager"] == "host-of-node01"
        some = await node.call("GET", "/agents", {"agents_list": "001,777,888", "select": "name,os.platform"})
        assert some["error"] == 2 and failed(some) == {1701: ["777", "888"]}
        assert some["data"]["affected_items"] == [
            {"id": "001", "name": "host-1", "os": {"platform": "debian"}}
        ]

    on_lab(tmp_path, work)


def test_summaries_count_agents_by_status_group_and_os(tmp_path: Path) -> None:
    async def work(node: ApiNode) -> None:
        status = (await node.call("GET", "/agents/summary/status"))["data"]
        assert status["connection"] == {
            "active": 8,
            "disconnected": 2,
            "never_connected": 2,
            "pending": 0,
            "total": 12,
        }
        assert status["configuration"] == {"synced": 9, "not_synced": 3, "total": 12}
        summary = (await node.call("GET", "/agents/summary"))["data"]
        assert (
            summary["groups"] == {"blue": 5, "default": 9, "green": 5, "red": 4}
            and summary["os"]["windows"] == 3
        )
        assert (await node.call("GET", "/agents/summary/os"))["data"]["affected_items"] == [
            "debian",
            "windows",
        ]
        by_os = await node.call("GET", "/agents/stats/distinct", {"fields": "os.platform", "q": "id!=000"})
        assert by_os["data"]["affected_items"] == [
            {"os": {"platform": "debian"}, "count": 7},
            {"os": {"platform": "windows"}, "count": 3},
            {"os": {"platform": "N/A"}, "count": 2},
        ]
        assert by_os["data"]["total_affected_items"] == 12, "agents, not combinations"
        assert (await node.call("GET", "/agents/stats/distinct", {"fields": "color"}, status=400))[
            "error"
        ] == 1724
        assert ids(await node.call("GET", "/agents/no_group")) == ["011", "012"]
        assert len(ids(await node.call("GET", "/agents/outdated"))) == 10, "also those of 4.14.7"
        whole = (await node.call("GET", "/overview/agents"))["data"]
        assert whole["last_registered_agent"][0]["id"] == "001" and len(whole["groups"]) == 4
        assert whole["agent_status"] == status

    on_lab(tmp_path, work)


def test_a_page_from_a_list_of_20000_agents_is_returned_within_five_seconds(tmp_path: Path) -> None:
    async def work(node: ApiNode) -> None:
        for number in range(13, 20_000):
            node.agents.table[f"{number:03}"] = node.agents.table["012"].__class__(
                id=f"{number:03}", name=f"h{number}", ip="any", key="k", groups=("default",)
            )
        began = asyncio.get_running_loop().time()
        answer = await node.call("GET", "/agents", {"limit": 100, "offset": 19_000})
        assert len(ids(answer)) == 100 and answer["data"]["total_affected_items"] == 20_000
        assert asyncio.get_running_loop().time() - began < 5

    on_lab(tmp_path, work)


def test_adding_an_agent_returns_its_key_and_passes_the_force_options_to_the_cluster(tmp_path: Path) -> None:
    async def work(node: ApiNode) -> None:
        node.cluster.answers["add_agent"] = {"id": "013", "key": "secret"}
        made = (await node.call("POST", "/agents", body={"name": "new-1", "ip": "192.0.2.7"}))["data"]
        assert base64.b64decode(made["key"]) == b"013 new-1 192.0.2.7 secret"
        assert node.cluster.done[-1] == ("add_agent", {"name": "new-1", "ip": "192.0.2.7"}, "api:wazuh")
        await node.call("POST", "/agents/insert/quick", {"agent_name": "new-2"})
        forces: list[object] = [{}, {"enabled": False}, {"after_registration_time": "0s"}]
        for path in ("/agents", "/agents/insert"):
            for more in ({}, *({"force": force} for force in forces)):
                await node.call("POST", path, body={"name": "host-9", **more})
                assert "force" not in node.cluster.done[-1][1]
        body = {
            "name": "n",
            "id": "900",
            "key": "a" * 64,
            "force": {"enabled": True, "disconnected_time": {"value": "2h"}},
            "extra": 1,
        }
        await node.call("POST", "/agents/insert", body=body)
        sent = node.cluster.done[-1][1]
        assert (
            sent["force"] == {"disconnected_time_s": 7200, "after_registration_time_s": 3600}
            and sent["id"] == "900"
        )
        for wrong, code in (
            ({}, None),
            ({"name": "a b"}, None),
            ({"name": "../x"}, None),
            ({"name": "a", "x": 1}, None),
            ({"name": "a", "ip": "300.1.1.1"}, 1706),
            ({"name": "a" * 129}, 1738),
        ):
            assert (await node.call("POST", "/agents", body=wrong, status=400)).get("error") == code
        for wrong, code in (({"key": "short"}, 1709), ({"id": "1"}, None), ({"force": {"x": 1}}, None)):
            found = await node.call("POST", "/agents/insert", body={"name": "a", **wrong}, status=400)
            assert found.get("error") == code
        for number, code in ((9008, 1705), (9007, 1706), (9012, 1708)):
            node.cluster.answers["add_agent"] = Refused("taken", number)
            assert (await node.call("POST", "/agents", body={"name": "a"}, status=400))["error"] == code
        node.cluster.answers["add_agent"] = NodeUnavailable("no engine")
        assert (await node.call("POST", "/agents", body={"name": "a"}, status=500))["error"] == 3018

    on_lab(tmp_path, work)


def test_force_replaces_only_agents_that_the_caller_may_delete(tmp_path: Path) -> None:
    async def work(node: ApiNode) -> None:
        node.cluster.answers["add_agent"] = lambda given: (
            {"id": "013", "key": "k"} if given["force"] else Refused("taken", 9008)
        )
        token = await node.user_with(
            "blue",
            {"actions": ["agent:create"], "resources": ["*:*:*"], "effect": "allow"},
            {"actions": ["agent:delete"], "resources": ["agent:group:blue"], "effect": "allow"},
        )
        for path in ("/agents", "/agents/insert"):
            own = {"name": "host-1", "force": {"enabled": True}}
            await node.call("POST", path, body=own, token=token)
            for other in (
                {"name": "host-2"},
                {"name": "not-yet-known"},
                {"ip": "198.51.100.2"},
                {"ip": "::ffff:198.51.100.2"},
            ):
                refusal = await node.call("POST", path, body=own | other, token=token, status=400)
                assert refusal["error"] == 1705 and "agent:delete" in refusal["detail"]

    on_lab(tmp_path, work)


def test_deleting_agents_applies_filters_and_reports_failed_ids(tmp_path: Path) -> None:
    async def work(node: ApiNode) -> None:
        async def gone(**query: Any) -> Any:
            return await node.call("DELETE", "/agents", query)

        assert (await gone(agents_list="all", status="never_connected"))["data"]["affected_items"] == [
            "011",
            "012",
        ]
        young = await gone(agents_list="001", status="all")
        assert young["error"] == 1 and failed(young) == {1731: ["001"]}
        old = await gone(agents_list="000,001,009,777", status="active,disconnected", older_than="0s")
        assert old["data"]["affected_items"] == ["001", "009"] and failed(old) == {
            1701: ["777"],
            1703: ["000"],
        }
        assert node.cluster.done[-1] == ("remove_agent", {"id": "009", "purge": False}, "api:wazuh")
        await node.call("DELETE", "/agents", {"status": "all"}, status=400)
        await node.call("DELETE", "/agents", {"agents_list": "all"}, status=400)

    on_lab(tmp_path, work)


def test_assigning_agents_to_a_group_reports_unknown_and_already_assigned_ids_as_failed(
    tmp_path: Path,
) -> None:
    async def work(node: ApiNode) -> None:
        async def code(method: str, path: str, query: Any = "", status: int = 200) -> Any:
            found = await node.call(method, path, query, status=status)
            return (
                found.get("error") if status != 200 else failed(found) if "data" in found else found["error"]
            )

        some = await node.call("PUT", "/agents/group", {"group_id": "blue", "agents_list": "003,004,005"})
        assert some["data"]["affected_items"] == ["003", "004"] and failed(some) == {1751: ["005"]}
        everyone = await node.call("PUT", "/agents/group", {"group_id": "blue"})
        assert (everyone["error"], len(everyone["data"]["affected_items"])) == (0, 7)
        assert await code("PUT", "/agents/004/group/blue") == {}
        assert await code("PUT", "/agents/005/group/blue") == {1751: ["005"]}
        assert await code("PUT", "/agents/777/group/blue") == {1701: ["777"]}
        assert await code("PUT", "/agents/000/group/blue") == {1703: ["000"]}
        assert await code("PUT", "/agents/001/group/none", status=404) == 1710
        assert (
            await code("PUT", "/agents/group", {"group_id": "agent.conf", "agents_list": "001"}, status=404)
            == 1710
        )
        assert await code("DELETE", "/agents/005/group/blue") == 0
        assert await code("DELETE", "/agents/004/group/blue", status=400) == 1734
        assert await code("DELETE", "/agents/004/group/default", status=400) == 1745
        assert await code("DELETE", "/agents/777/group/blue", status=404) == 1701
        assert await code("DELETE", "/agents/000/group/blue", status=400) == 1703
        assert await code("DELETE", "/agents/005/group", {"groups_list": "blue,red,none"}) == {
            1710: ["none"],
            1734: ["red"],
        }
        assert (await node.call("DELETE", "/agents/001/group"))["data"]["affected_items"] == ["blue"]
        all_blue = await node.call("DELETE", "/agents/group", {"group_id": "blue", "agents_list": "all"})
        assert (
            all_blue["data"]["affected_items"] == ["001", "005", "007", "008", "009"]
            and all_blue["error"] == 0
        )
        assert await code("DELETE", "/agents/group", {"group_id": "blue", "agents_list": "004"}) == {
            1734: ["004"]
        }

    on_lab(tmp_path, work)


def test_restart_is_sent_to_active_agents_and_other_ids_are_reported_as_failed(tmp_path: Path) -> None:
    async def work(node: ApiNode) -> None:
        some = await node.call("PUT", "/agents/restart", {"agents_list": "000,001,009,777"}, body={})
        assert some["data"]["affected_items"] == ["001"] and failed(some) == {
            1701: ["777"],
            1703: ["000"],
            1707: ["009"],
        }
        everyone = await node.call("PUT", "/agents/reconnect")
        assert len(everyone["data"]["affected_items"]) == 8 and everyone["error"] == 0
        assert failed(await node.call("PUT", "/agents/009/restart")) == {1707: ["009"]}
        assert (await node.call("PUT", "/agents/group/red/restart"))["data"]["affected_items"] == [
            "003",
            "006",
            "007",
            "008",
        ]
        node.groups.folders["empty"] = {}
        assert (await node.call("PUT", "/agents/group/empty/restart"))["error"] == 0
        assert (await node.call("PUT", "/agents/group/none/restart", status=404))["error"] == 1710
        assert (await node.call("PUT", "/agents/node/node02/restart"))["data"]["total_affected_items"] == 4
        lost = await node.call("PUT", "/agents/node/node99/restart")
        assert lost["error"] == 1 and failed(lost) == {1730: ["node99"]}
        recorded = dict(vectors("captures/orders-tcp.json")["requests_and_answers_at_the_local_socket"])
        node.cluster.answers["request_agent"] = lambda given: {
            "answer": recorded[f"{given['target']} {given['payload']}"]
        }
        told = (await node.call("GET", "/agents/001/config/com/active-response"))["data"]
        assert told == {"active-response": {"disabled": "no"}}, "two blanks stand before this one"
        assert (await node.call("GET", "/agents/001/config/agent/client"))["data"]["client"][
            "notify_time"
        ] == 5
        assert node.cluster.done[-1][1] == {"id": "001", "target": "agent", "payload": "getconfig client"}
        node.cluster.answers["request_agent"] = {"answer": "err Could not get requested section"}
        assert (await node.call("GET", "/agents/001/config/agent/client", status=400))["error"] == 1118
        assert (await node.call("GET", "/agents/009/config/agent/client", status=400))["error"] == 1740
        assert (await node.call("GET", "/agents/001/config/agent/wmodules", status=400))["error"] == 1128
        assert (await node.call("GET", "/agents/777/config/agent/client", status=404))["error"] == 1701
        assert failed(await node.call("GET", "/agents/000/stats/agent")) == {1310: ["000"]}

    on_lab(tmp_path, work)


def test_restarting_all_agents_sends_a_single_cluster_command_with_all_active_agent_ids(
    tmp_path: Path,
) -> None:
    async def work(node: ApiNode) -> None:
        done = await node.call("PUT", "/agents/restart")
        assert len(done["data"]["affected_items"]) == 8
        assert [each[:2] for each in node.cluster.done] == [
            ("restart_agent", {"ids": [f"{number:03}" for number in range(1, 9)]})
        ]

    on_lab(tmp_path, work)


def test_request_timeout_applies_only_to_get_requests() -> None:
    """A command that is cut off would restart only some of the agents."""
    limits: Any = SimpleNamespace(values={}), SimpleNamespace(values={"wait_for_complete": True})
    for each in build_all_routes():
        found = [each.get_timeout_s(call, 10) for call in limits]
        assert found == ([10, None] if each.method == "GET" and each.has_time_limit else [None, None]), (
            each.path
        )


def test_active_response_is_sent_to_active_agents_and_other_ids_are_reported_as_failed(
    tmp_path: Path,
) -> None:
    async def work(node: ApiNode) -> None:
        async def put(body: Any, status: int = 200, **query: str) -> Any:
            return await node.call("PUT", "/active-response", query, body=body, status=status)

        node.cluster.answers["order_response"] = lambda given: {"reached": given["ids"], "missed": []}
        order = {
            "command": "!block.sh",
            "arguments": ["a b", "; rm -rf /"],
            "alert": {"data": {"srcip": "192.0.2.1"}},
        }
        # A flooding host stays pending while its keepalive waits behind its events.
        node.agents.statuses["001"] = replace(node.agents.statuses["001"], state="pending")
        some = await put(order, agents_list="000,001,009,777")
        assert some["data"]["affected_items"] == ["001"]
        assert failed(some) == {1701: ["777"], 1703: ["000"], 1707: ["009"]}
        sent = node.cluster.done[-1]
        assert sent[0] == "order_response" and sent[1] == {
            "ids": ["001"],
            "response": "!block.sh",
            "arguments": order["arguments"],
            "alert": order["alert"],
        }
        assert len((await put({"command": "restart-wazuh0"}))["data"]["affected_items"]) == 8
        # one entry for a command, however many agents it reached
        assert node.cluster.notes == [
            ("response sent", "agent 001: !block.sh 192.0.2.1", "api:wazuh"),
            (
                "response sent",
                "agents 001, 002, 003, 004, 005, 006, 007, 008: restart-wazuh0",
                "api:wazuh",
            ),
        ]
        await put(order, 400, agents_list="all")
        for wrong in (
            {},
            {"command": "../x"},
            {"command": "a;b"},
            {"command": "x", "arguments": [1]},
            {"command": "x", "arguments": "y"},
            {"command": "x", "z": 1},
        ):
            await put(wrong, 400)
        await put({"command": "x", "arguments": ["w" * 2000]}, 400)
        assert (await put({"command": "!"}, 400))["error"] == 1650
        node.cluster.answers["order_response"] = Refused("not defined", 1652)
        assert (await put({"command": "none"}, 400))["error"] == 1652

    on_lab(tmp_path, work)


def test_the_agent_key_endpoint_returns_the_key_but_fails_for_unknown_ids_and_agent_000(
    tmp_path: Path,
) -> None:
    async def work(node: ApiNode) -> None:
        item = (await node.call("GET", "/agents/002/key"))["data"]["affected_items"][0]
        assert base64.b64decode(item["key"]).split()[:3] == [b"002", b"host-2", b"198.51.100.2"]
        assert failed(await node.call("GET", "/agents/777/key")) == {1701: ["777"]}
        assert failed(await node.call("GET", "/agents/000/key")) == {1703: ["000"]}

    on_lab(tmp_path, work)


def test_groups_are_listed_with_member_counts_and_checksums(tmp_path: Path) -> None:
    async def work(node: ApiNode) -> None:
        rows = (await node.call("GET", "/groups"))["data"]["affected_items"]
        assert [(row["name"], row["count"]) for row in rows] == [
            ("blue", 5),
            ("default", 9),
            ("green", 5),
            ("red", 4),
        ]
        sums = await node.call("GET", "/groups", {"groups_list": "red,none", "hash": "SHA256"})
        assert len(sums["data"]["affected_items"][0]["configSum"]) == 64 and failed(sums) == {1710: ["none"]}
        assert (await node.call("GET", "/groups", {"q": "name=RED"}))["data"]["affected_items"] == []
        assert ids(await node.call("GET", "/groups/red/agents", {"status": "active"})) == [
            "003",
            "006",
            "007",
            "008",
        ]
        assert (await node.call("GET", "/groups/none/agents", status=404))["error"] == 1710
        assert set(await node.call("POST", "/groups", body={"group_id": "mail"})) == {"message", "error"}
        assert (await node.call("POST", "/groups", body={"group_id": "ar.conf"}, status=400))["error"] == 1713
        for wrong in ("..", "a/b", "all", "a b", ""):
            await node.call("POST", "/groups", body={"group_id": wrong}, status=400)
        gone = await node.call("DELETE", "/groups", {"groups_list": "red,default"})
        assert gone["data"]["affected_items"] == ["red"] and failed(gone) == {1712: ["default"]}
        assert (await node.call("DELETE", "/groups", {"groups_list": "all"}))["error"] == 0
        names = [
            row["filename"] for row in (await node.call("GET", "/groups/red/files"))["data"]["affected_items"]
        ]
        assert names == ["agent.conf", "merged.mg"]
        raw = await node.call("GET", "/groups/red/files/agent.conf", {"raw": "true"})
        assert raw == b"<agent_config><!-- red --></agent_config>\n"
        assert (await node.call("GET", "/groups/red/files/nothing", status=400))["error"] == 1006
        for path in (
            "/groups/red/files/..%2F..%2Fclient.keys",
            "/groups/..%2F../configuration",
            "/groups/red/files/%2e%2e",
        ):
            await node.call("GET", path, status=404 if "%2F" in path else 400)

    on_lab(tmp_path, work)


@pytest.mark.parametrize(
    ("content", "status", "code"),
    [
        (
            b'<agent_config os="Linux"><localfile><location>/x</location><log_format>syslog</log_format></localfile></agent_config>',
            200,
            0,
        ),
        (b"", 400, 1912),
        (b"<agent_config>", 400, 1113),
        (b"<ossec_config></ossec_config>", 400, 1113),
        (b"<agent_config><localfle/></agent_config>", 400, 1114),
        (b"\xff\xfe<agent_config/>", 400, 1911),
        (b'<!DOCTYPE x [<!ENTITY e "e">]><agent_config>&e;</agent_config>', 400, 1113),
    ],
)
def test_a_group_configuration_is_stored_only_if_valid(
    tmp_path: Path, content: bytes, status: int, code: int
) -> None:
    async def work(node: ApiNode) -> None:
        path = "/groups/red/configuration"
        found = await node.call("PUT", path, body=content, content_type="application/xml", status=status)
        assert found["error"] == code
        assert node.cluster.files == ({"etc/shared/red/agent.conf": content} if status == 200 else {})
        wrong = await node.call("PUT", path, body=content or b"x", content_type="text/plain", status=406)
        assert wrong["error"] == 6002
        await node.call(
            "PUT", "/groups/none/configuration", body=b"x", content_type="application/xml", status=404
        )

    on_lab(tmp_path, work)


def test_a_caller_sees_only_the_agents_that_it_has_permission_to_read(tmp_path: Path) -> None:
    async def work(node: ApiNode) -> None:
        def allow(action: str, *resources: str) -> dict[str, Any]:
            return {"actions": [action], "resources": list(resources), "effect": "allow"}

        red = await node.user_with(
            "reds", allow("agent:read", "agent:group:red"), allow("agent:restart", "agent:id:003")
        )

        async def ask(method: str, path: str, query: Any = "", status: int = 200) -> Any:
            return await node.call(method, path, query, token=red, status=status)

        assert ids(await ask("GET", "/agents")) == ["003", "006", "007", "008"]
        assert (await ask("GET", "/agents"))["data"]["total_affected_items"] == 4
        assert failed(await ask("GET", "/agents", {"agents_list": "001,003"})) == {4000: ["001"]}
        assert (await ask("GET", "/agents/summary/status"))["data"]["connection"]["total"] == 4
        assert (await ask("GET", "/agents/001/key", status=403))["error"] == 4000
        assert (await ask("PUT", "/agents/restart"))["data"]["affected_items"] == ["003"]
        assert (await ask("PUT", "/agents/004/restart", status=403))["title"] == "Permission Denied"
        for method, path in (
            ("POST", "/groups"),
            ("GET", "/groups/red/files"),
            ("GET", "/manager/status"),
            ("GET", "/rules"),
        ):
            body = {"group_id": "x"} if method == "POST" else None
            assert (await node.call(method, path, body=body, token=red, status=403))["error"] == 4000
        # General lists leave out agents that the caller may not see. Named agents that are all denied are refused.
        assert (await ask("GET", "/groups"))["data"]["total_affected_items"] == 0
        await ask("GET", "/groups", {"groups_list": "red"}, status=403)
        await ask("GET", "/agents", {"agents_list": "001,002"}, status=403)
        await ask("DELETE", "/agents", {"agents_list": "003", "status": "all"}, status=403)
        assert not (await ask("DELETE", "/agents", {"agents_list": "all", "status": "all"}))["data"][
            "affected_items"
        ]
        assert not node.cluster.done or all(each[0] == "restart_agent" for each in node.cluster.done)

    on_lab(tmp_path, work)
