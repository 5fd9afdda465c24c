"""Our own operations on the cluster: the rights that they need, their arguments and their answers."""

from __future__ import annotations

import asyncio
from pathlib import Path
from typing import Any

import pytest

from garrison.core.errors import Refused
from tests.support.api.node import api_node

SOME = {"actions": ["cluster:read", "cluster:restart"], "resources": ["node:id:node02"], "effect": "allow"}
BOTH = {**SOME, "resources": ["node:id:node01", "node:id:node02"]}

DRIFT = {
    "settings": [
        {"path": "global/logall", "values": {}, "may": "", "do": "x"},
        {"path": "cluster/node_name", "values": {}, "may": "each node has its own", "do": ""},
    ],
    "files": [],
    "clean": False,
}
CHANGES = [
    {"at": 3.5, "who": "api:wazuh", "node": "node02", "kind": "node drained", "about": "node01"},
    {"at": 2.0, "who": "root", "node": "node01", "kind": "group added", "about": "web"},
    {"at": 1.0, "who": "root", "node": "node01", "kind": "group added", "about": "mail"},
]


def test_cluster_wide_reports_require_read_permission_on_every_node(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            node.cluster.answers |= {
                "cluster_status": {"at": 1.0},
                "step_down": {"former": "a", "master": "b"},
            }
            some, both = await node.user_with("some", SOME), await node.user_with("both", BOTH)
            assert (await node.call("GET", "/x/v1/topology", token=both))["data"]["at"] == 1.0
            for method, path in (("GET", "/x/v1/topology"), ("PUT", "/x/v1/step-down")):
                refused = await node.call(method, path, token=some, status=403)
                assert refused["error"] == 4000
            assert [command for command, _, _ in node.cluster.done] == ["cluster_status"]

    asyncio.run(work())


def test_draining_a_node_requires_restart_permission_on_that_node(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            node.cluster.answers["drain"] = lambda given: {"node": given["node"], "was_drained": False}
            token = await node.user_with("some", SOME)
            done = await node.call("PUT", "/x/v1/nodes/node02/drain", {"force": "true"}, token=token)
            assert done["data"] == {"node": "node02", "was_drained": False}
            await node.call("PUT", "/x/v1/nodes/node01/drain", token=token, status=403)
            assert node.cluster.done == [("drain", {"force": True, "node": "node02"}, "api:some")]
            node.cluster.answers["drain"] = Refused(
                "node02 is not drained: nobody could take its agents", 1000
            )
            refused = await node.call("PUT", "/x/v1/nodes/node02/drain", status=400)
            assert "nobody could take" in refused["detail"]

    asyncio.run(work())


def test_config_drift_report_lists_allowed_differences_only_if_the_all_parameter_is_set(
    tmp_path: Path,
) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            node.cluster.answers["drift"] = DRIFT
            found = (await node.call("GET", "/x/v1/drift"))["data"]
            assert [each["path"] for each in found["settings"]] == ["global/logall"] and found[
                "clean"
            ] is False
            assert (await node.call("GET", "/x/v1/drift", {"all": "true"}))["data"].items() >= DRIFT.items()

    asyncio.run(work())


@pytest.mark.parametrize(
    ("file", "right", "resource"),
    [
        ("etc/shared/mail/agent.conf", "group:read", "group:id:mail"),
        ("etc/rules/local_rules.xml", "rules:read", "rule:file:local_rules.xml"),
        ("etc/lists/scanners", "lists:read", "list:file:scanners"),
    ],
)
def test_drift_diff_of_a_file_requires_permission_to_read_that_file(
    tmp_path: Path, file: str, right: str, resource: str
) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            node.cluster.answers["drift_diff"] = {"diff": "-a"}
            also = {"actions": [right], "resources": [resource], "effect": "allow"}
            less, more = await node.user_with("less", BOTH), await node.user_with("more", BOTH, also)
            asked = {"node": "node02", "file": file}
            await node.call("GET", "/x/v1/drift/diff", asked, token=less, status=403)
            assert (await node.call("GET", "/x/v1/drift/diff", asked, token=more))["data"]["diff"] == "-a"

    asyncio.run(work())


def test_the_audit_log_is_paged_and_filtered_by_kind_and_text(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            node.cluster.answers["journal"] = CHANGES

            async def about(**query: Any) -> list[str]:
                data = (await node.call("GET", "/x/v1/journal", query))["data"]
                return [str(each["about"]) for each in data["affected_items"]]

            assert await about() == ["node01", "web", "mail"]
            assert await about(offset=1, limit=1) == ["web"]
            assert await about(kind="group added") == ["web", "mail"]
            assert await about(search="mail") == ["mail"]
            await node.call("GET", "/x/v1/journal", {"kind": "nothing"}, status=400)

    asyncio.run(work())


def test_config_version_endpoints_return_the_version_history_and_the_diff_of_a_version(
    tmp_path: Path,
) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            row = {"number": 2, "who": "root@m1", "at": 5.0, "message": "", "back_to": None, "nodes": []}
            node.cluster.answers["config_history"] = [{**row, "text": None}]
            node.cluster.answers["config_diff"] = lambda given: {"text": f"to {given['new']}"}
            data = (await node.call("GET", "/x/v1/config/versions"))["data"]
            assert data["affected_items"] == [row]
            diff = await node.call("GET", "/x/v1/config/versions/2/diff")
            assert diff["data"] == {"version": 2, "diff": "to 2"}

    asyncio.run(work())


def test_readiness_probe_returns_503_with_reason_and_remote_probes_require_a_token(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            node.cluster.answers["readiness"] = {"reasons": []}
            for path in ("/x/v1/health", "/x/v1/ready"):
                assert (await node.raw("GET", path, address="127.0.0.1")).status == 200
                assert (await node.raw("GET", path)).status == 401
                assert (await node.call("GET", path))["data"] == {"status": "ok"}
            node.cluster.answers["readiness"] = {"reasons": ["the disk is full"]}
            away = await node.raw("GET", "/x/v1/ready", address="127.0.0.1")
            assert away.status == 503 and b"the disk is full" in away.body
            assert (await node.raw("GET", "/x/v1/health", address="127.0.0.1")).status == 200

    asyncio.run(work())
