"""The operations on incidents: rights, conflicts, the story and the report."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

from garrison.core.errors import NodeUnavailable
from garrison.incidents.model import Link
from garrison.registry.memberships import Membership
from tests.api.hosts.lab import host_api
from tests.api.incidents.lab import AT, line, play_incident
from tests.support.played import played

ROOT = "/x/v1/incidents"
ATTACK = [
    line(0, 1, srcip="203.0.113.9", log="<b>|`x`"),
    line(5, 1, srcip="203.0.113.9"),
    line(90, 2, host=2),
]


def allow(actions: str, resource: str = "agent:id:*") -> dict[str, Any]:
    return {"actions": actions.split(), "resources": [resource], "effect": "allow"}


def list_resources(request: Any) -> list[str]:
    return [policy["resources"][0] for policy in request["restriction"]["policies"]]


def list_gaps(story: Any) -> set[str]:
    return {" ".join([gap["source"], gap["reason"], *gap["hosts"]]) for gap in story["gaps"]}


@played
async def test_the_master_gets_the_policies_of_a_restricted_caller(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        node = api.node
        play_incident(node, tmp_path, ATTACK)
        node.cluster.answers["incidents"] = {
            "items": [{"id": 7, "first_at": AT}],
            "total": 1,
            "gaps": ["late"],
        }
        token = await node.user_with(
            "analyst", allow("agent:read", "agent:group:blue"), allow("incident:update", "agent:group:green")
        )
        page = await api.data(ROOT, token, status="open,closed", unowned="true", order="asc")
        assert (page["affected_items"][0]["first_at"], page["gaps"]) == ("2025-03-05T07:59:00Z", ["late"])
        assert page["statuses"] == {"open": 0, "acknowledged": 0, "closed": 0}
        asked = node.cluster.done[-1][1]
        assert (list_resources(asked), asked["is_descending"]) == (["agent:group:blue"], False)
        await node.call("PUT", ROOT, body={"revisions": {"7": 3}, "status": "closed"}, token=token)
        asked = node.cluster.done[-1][1]
        assert list_resources(asked) == ["agent:group:blue", "agent:group:green"]
        assert asked["restriction"]["actions"] == ["agent:read", "incident:update"]
        assert [(await api.data(f"{ROOT}/7", caller))["may_update"] for caller in (token, None)] == [
            False,
            True,
        ]


@played
async def test_a_stale_revision_is_status_409_unless_another_incident_was_changed(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        node, body = api.node, {"revisions": {"7": 3, "8": 0}, "owner": "wazuh"}
        stale = {"7": {"code": 6102, "text": "changed meanwhile"}}
        node.cluster.answers["change_incidents"] = {"changed": {}, "failed": stale}
        assert (await node.call("PUT", ROOT, body=body, status=409))["error"] == 6102
        node.cluster.answers["change_incidents"] = {"changed": {"8": {"revision": 1}}, "failed": stale}
        data = (await node.call("PUT", ROOT, body=body))["data"]
        assert (data["affected_items"][0]["id"], data["failed_items"][0]["id"]) == (8, [7])
        for wrong in ({"revisions": {}}, {"revisions": {"x": 1}}, {"owner": "\ud800"}, {"key": ""}):
            await node.call("PUT", ROOT, body=body | wrong, status=400)


@played
async def test_the_story_has_alerts_logins_and_changes_of_all_hosts_in_order(tmp_path: Path) -> None:
    logins = [
        line(at, 9, host, "authentication_success", dstuser="eve") for at, host in ((9, 1), (20, 1), (9, 3))
    ]
    async with host_api(tmp_path) as api:
        play_incident(api.node, tmp_path, ATTACK, [*logins, line(2, 1, srcip="192.0.2.1")])
        story = await api.data(f"{ROOT}/7/story")
        first, login, *changes, last = story["timeline"]
        assert [alert["data"]["srcip"] for alert in first["examples"]] == ["203.0.113.9"] * 2
        assert (login["kind"], login["user"], login["count"]) == ("login", "eve", 2)
        assert {change["name"] for change in changes} == {"/etc/passwd", "eve", "tcp 0.0.0.0:4444"}
        assert (last["host"]["name"], len(last["examples"])) == ("host2", 1)
        assert [item["cve"] for item in story["vulnerabilities"]] == ["CVE-2024-6387"]
        assert [(item["name"], item["needs"]) for item in story["responses"]] == [
            ("firewall-drop600", "address"),
            ("block-address3600", "address"),
        ]
        assert list_gaps(story) == {
            "changes missing host1 host2",
            "processes missing",
            "vulnerabilities missing host2",
        }
        api.node.cluster.answers["vulnerability_hosts"] |= {"hosts_not_judged": 1}
        assert "vulnerabilities missing" in list_gaps(await api.data(f"{ROOT}/7/story"))


@played
async def test_the_story_has_no_example_or_login_from_before_a_host_joined_the_group(tmp_path: Path) -> None:
    logins = [line(at, 9, 1, "authentication_success", dstuser=user) for at, user in ((1, "old"), (9, "new"))]
    async with host_api(tmp_path) as api:
        play_incident(api.node, tmp_path, [line(5, 1, log="after")], [line(0, 1, log="before"), *logins])
        api.node.agents.pasts["001"] = (Membership(0, int(AT + 3) * 1000, ("red",)),)
        token = await api.node.user_with("analyst", allow("agent:read", "agent:group:blue"))
        alerts, login = (await api.data(f"{ROOT}/7/story", token))["timeline"]
        assert ([alert["full_log"] for alert in alerts["examples"]], login["user"]) == (["after"], "new")


@played
async def test_a_flood_in_one_moment_does_not_displace_the_examples_of_other_activities(
    tmp_path: Path,
) -> None:
    async with host_api(tmp_path) as api:
        play_incident(api.node, tmp_path, [line(0, 1), *[line(9, 2)] * 250])
        timeline = (await api.data(f"{ROOT}/7/story"))["timeline"]
        assert [len(entry["examples"]) for entry in timeline if entry["kind"] == "alerts"] == [1, 5]


@played
async def test_forbidden_and_failed_sources_are_named_and_the_activities_remain(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        play_incident(api.node, tmp_path, ATTACK[:2])
        api.node.alerts.answer = lambda node, request: NodeUnavailable("away")
        story = await api.data(f"{ROOT}/7/story", await api.node.user_with("reader", allow("agent:read")))
        assert [entry["kind"] for entry in story["timeline"]] == ["alerts"]
        assert story["vulnerabilities"] == story["responses"] == []
        forbidden = {f"{source} forbidden host1" for source in ("changes", "vulnerabilities", "responses")}
        assert list_gaps(story) >= {"alerts failed", "logins failed", *forbidden}


@played
async def test_the_report_keeps_all_foreign_text_inside_code_spans(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        play_incident(api.node, tmp_path, ATTACK)
        report = (await api.node.call("GET", f"{ROOT}/7/report")).decode()
    assert all(
        text in report for text in ("<img src=x>", "<b>|", "/etc/passwd", "CVE-2024-6387", "w1 is away")
    )
    outside = re.sub(r"(?<!`)(`+)(?!`).+?(?<!`)\1(?!`)", "", report)
    assert not re.search(r"[<>`\[]|http|^# e", outside, re.MULTILINE)


@played
async def test_the_first_address_to_block_is_no_routine(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        play_incident(api.node, tmp_path, [line(-9, 3, srcip="192.0.2.1"), *ATTACK])
        detail: Any = api.node.cluster.answers["incident"]
        detail.incident.activities[0].is_routine = True
        assert (await api.data(f"{ROOT}/7"))["addresses"] == ["203.0.113.9", "192.0.2.1"]


@played
async def test_a_story_without_examples_does_not_blame_the_hosts_logging(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        play_incident(api.node, tmp_path, ATTACK)

        def fail(node: str, request: object) -> Any:
            raise NodeUnavailable(node, "it did not answer in time")

        api.node.alerts.answer = fail
        gaps = (await api.data(f"{ROOT}/7/story"))["gaps"]
    assert [gap["text"] for gap in gaps if gap["source"] == "processes"] == [
        "The tree is unknown, because examples of the alerts are missing."
    ]


@played
async def test_the_report_keeps_commands_and_names_as_they_are(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        play_incident(api.node, tmp_path, ATTACK)
        api.node.cluster.answers["incident"].incident.activities[1].description = "curl x | sh"
        api.node.cluster.answers["incident"].incident.links = (Link("host", "db-01"),)
        report = (await api.node.call("GET", f"{ROOT}/7/report")).decode()
    assert "level 10: `curl x | sh`" in report and "the same host `db-01`." in report


@played
async def test_a_limited_user_adds_only_own_alerts_and_chooses_only_among_colleagues(tmp_path: Path) -> None:
    async with host_api(tmp_path) as api:
        node = api.node
        play_incident(node, tmp_path, ATTACK)
        node.cluster.answers["add_alerts_to_incident"] = {"changed": {"9": {"revision": 1}}}
        token = await node.user_with("anna", allow("agent:read incident:update", "agent:id:001"))
        await node.user_with("stranger", allow("agent:read incident:update", "agent:id:002"))
        assert (await api.data(f"{ROOT}/owners", token))["affected_items"] == ["anna", "wazuh", "wazuh-wui"]
        assert "stranger" in (await api.data(f"{ROOT}/owners"))["affected_items"]
        await node.call(
            "PUT", ROOT, body={"revisions": {"7": 3}, "owner": "stranger"}, token=token, status=400
        )
        choice = {"q": "rule.level=10", "since": "2025-03-05T00:00:00Z", "until": "2025-03-06T00:00:00Z"}
        await node.call("POST", ROOT, body=choice, token=token)
        assert {signal[0][0] for signal in node.cluster.done[-1][1]["signals"]} == {"001"}
        refusal = await node.call("POST", ROOT, body=choice | {"q": "rule.id=2"}, token=token, status=400)
        assert refusal["detail"] == "No alert matches."
