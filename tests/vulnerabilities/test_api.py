"""The operations of the API, answered by a real findings engine."""

from __future__ import annotations

import asyncio
from functools import partial
from pathlib import Path
from typing import Any

from msgspec.structs import asdict

from garrison.core.rpc import RPC_METHODS, to_json_values, validate_and_convert
from garrison.vulnerabilities.rpc import FindingFilter, FindingQuery
from tests.api.lab import furnish
from tests.support.api.node import api_node
from tests.vulnerabilities.lab import A, B, FindingLab, deb, make_feed

ROOT = "/x/v1/vulnerabilities"


async def play(lab: FindingLab) -> None:
    def answer(kind: type, given: dict[str, Any]) -> object:
        return to_json_values(lab.ask(kind, **asdict(validate_and_convert(given["wanted"], FindingFilter))))

    async with api_node(lab.root) as node:
        furnish(node)
        node.cluster.answers |= {
            RPC_METHODS[kind].name: partial(answer, kind) for kind in FindingQuery.__subclasses__()
        }
        node.cluster.answers["decisions"] = [{"cve": A, "kind": "false", "reason": "x", "agent": "002"}]
        token = await node.user_with(
            "narrow",
            {"actions": ["syscollector:read"], "resources": ["agent:id:001"], "effect": "allow"},
            {"actions": ["rules:update"], "resources": ["*:*:*"], "effect": "allow"},
        )

        async def data(path: str, **query: str) -> Any:
            return (await node.call("GET", path, query, token=token))["data"]

        assert (await node.call("GET", f"{ROOT}/summary"))["data"]["findings"] == 4
        assert (
            (await data(f"{ROOT}/summary"))["findings"]
            == (await data(f"{ROOT}/trend"))["days"][-1]["findings"]
            == 2
        )
        assert {each["agent_name"] for each in (await data(f"{ROOT}/findings"))["affected_items"]} == {
            "host-1"
        }
        await node.call("GET", ROOT, {"agents_list": "002"}, token=token, status=403)
        unknown = (await node.call("GET", f"{ROOT}/findings", {"agents_list": "003"}))["data"]
        assert (unknown["affected_items"], unknown["hosts"]) == ([], 0)
        assert unknown["not_judged"] == {"003": ["No inventory is known for that time."]}
        assert (await data(f"{ROOT}/decisions"))["affected_items"] == []
        body = {"cve": A, "kind": "false", "reason": "x"}
        for scope in ({}, {"group": "blue"}, {"agent": "002"}):
            await node.call("POST", f"{ROOT}/decisions", body=body | scope, token=token, status=403)
        for wrong in (
            {"kind": "accepted"},
            {"until": "2001-01-01"},
            {"until": "2999-02-30"},
            {"reason": " "},
            {"package": "pkg:npm/curl"},
            {"package": "pkg:deb/debian/curl@1-1"},
            {"reason": "\ud800"},
        ):
            assert (await node.call("POST", f"{ROOT}/decisions", body=body | wrong, status=400))[
                "error"
            ] == 1307

        await node.call("GET", f"{ROOT}/hosts/003/export", status=400)
        report = await node.call("GET", f"{ROOT}/hosts/001/export", {"format": "cyclonedx"})
        assert [each["type"] for each in report["components"]] == ["operating-system", "library"]

        former = await data(
            "/vulnerability/001", severity="high", q=f"cve={B}", select="name,condition,status"
        )
        assert former["affected_items"] == [
            {"name": "curl", "condition": "Package less than 1-3", "status": "VALID"}
        ]
        assert await data("/vulnerability/001/summary/severity") == {"severity": {"High": 2}}
        node.cluster.answers["feed_status"] = {"imported": "2026-11-01T00:00:00Z"}
        (scans,) = (await data("/vulnerability/001/last_scan"))["affected_items"]
        assert scans == {
            "last_full_scan": "2026-11-01T00:00:00Z",
            "last_partial_scan": "2026-12-01T00:00:00Z",
        }


def test_user_can_view_and_triage_findings_only_for_permitted_agents(tmp_path: Path) -> None:
    with FindingLab(tmp_path) as lab:
        lab.use(make_feed(tmp_path))
        for agent in (1, 2):
            lab.host(agent, deb("curl", "1-1"))
        asyncio.run(play(lab))
