"""Versions of shared files: rights to see them, and restoring one."""

from __future__ import annotations

import asyncio
import hashlib
from pathlib import Path

from tests.api.test_authoring import may
from tests.support.api.node import api_node

CONF = "etc/shared/web/agent.conf"
RULES = "etc/rules/local_rules.xml"
GOOD, BAD = b"<agent_config></agent_config>", b"<agent_config>"
VERSIONS = "/x/v1/files/versions"


def digest(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def test_shared_file_versions_can_be_listed_read_and_restored(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            node.cluster.held = {CONF: [b"now", GOOD, BAD], RULES: [b"b", b"a"]}
            rows = (await node.call("GET", VERSIONS, {"file": CONF}))["data"]["affected_items"]
            assert [row["digest"] for row in rows] == [digest(each) for each in (b"now", GOOD, BAD)]
            assert rows[0]["present"] and rows[1]["who"] == "api:ann"

            await node.call("PUT", f"{VERSIONS}/{digest(GOOD)}/restore", {"file": CONF})
            await node.call("PUT", f"{VERSIONS}/{digest(b'a')}/restore", {"file": RULES})
            assert node.cluster.files == {CONF: GOOD, RULES: b"a"}
            refused = await node.call("PUT", f"{VERSIONS}/{digest(BAD)}/restore", {"file": CONF}, status=400)
            assert refused["error"] == 1113 and node.cluster.files[CONF] == GOOD
            await node.call("PUT", f"{VERSIONS}/{digest(b'x')}/restore", {"file": CONF}, status=400)

    asyncio.run(work())


def test_version_endpoints_reject_non_shared_files_and_callers_without_permission(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            node.cluster.held = {CONF: [b"now"], RULES: [b"b"]}
            for path in ("etc/authd.pass", "etc/shared/ar.conf", "etc/ossec.conf", "/etc/passwd"):
                await node.call("GET", VERSIONS, {"file": path}, status=400)
            await node.call("GET", VERSIONS, {"file": "../etc/rules/a.xml"}, status=400)
            reader = await node.user_with("reader", may("group:read", "group:id:web"))
            await node.call("GET", VERSIONS, {"file": CONF}, token=reader)
            await node.call("GET", VERSIONS, {"file": CONF.replace("web", "db")}, token=reader, status=403)
            await node.call("GET", VERSIONS, {"file": RULES}, token=reader, status=403)
            restore = f"{VERSIONS}/{digest(b'now')}/restore"
            await node.call("PUT", restore, {"file": CONF}, token=reader, status=403)
            writer = await node.user_with("writer", may("rules:update"))  # has no right to overwrite
            await node.call("PUT", restore, {"file": RULES}, token=writer, status=403)

    asyncio.run(work())
