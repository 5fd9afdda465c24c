"""Only users who may change a group's configuration see its secrets."""

from __future__ import annotations

from pathlib import Path

from tests.support.api.node import api_node
from tests.support.played import played

TEXT = (
    b"<agent_config><localfile><command>curl https://a.example/PLANTED</command></localfile></agent_config>"
)


@played
async def test_the_raw_file_is_masked_for_a_user_who_may_only_read(tmp_path: Path) -> None:
    async with api_node(tmp_path) as node:
        node.groups.folders["default"]["agent.conf"] = TEXT
        policy = {"actions": ["group:read"], "resources": ["group:id:*"], "effect": "allow"}
        reader, path = await node.user_with("reader", policy), "/groups/default/files/agent.conf"
        for token, shown in ((node.token, TEXT), (reader, TEXT.replace(b"PLANTED", b"*****"))):
            reply = await node.raw("GET", path, "raw=true", headers={"authorization": f"Bearer {token}"})
            assert reply.body == shown
