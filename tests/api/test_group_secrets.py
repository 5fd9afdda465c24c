"""Only users who may change a group's configuration see its secrets."""

from __future__ import annotations

import json
from pathlib import Path

from tests.api.lab import furnish
from tests.support.api.node import api_node
from tests.support.played import played

TEXT = b"<agent_config><localfile><command>curl -s PLANTED</command></localfile></agent_config>"


@played
async def test_secrets_in_raw_agent_conf_are_masked_for_a_read_only_user(tmp_path: Path) -> None:
    async with api_node(tmp_path) as node:
        node.groups.folders["default"]["agent.conf"] = TEXT
        policy = {"actions": ["group:read"], "resources": ["group:id:*"], "effect": "allow"}
        reader, path = await node.user_with("reader", policy), "/groups/default/files/agent.conf"
        for token, shown in ((node.token, TEXT), (reader, TEXT.replace(b"PLANTED", b"*****"))):
            reply = await node.raw("GET", path, "raw=true", headers={"authorization": f"Bearer {token}"})
            assert reply.body == shown


@played
async def test_secrets_in_running_agent_configuration_are_masked_for_a_read_only_user(tmp_path: Path) -> None:
    source = {
        "command": "backup.sh PLANTED",
        "alias": "backup.sh PLANTED",
        "labels": [{"key": "env", "value": "test"}, {"key": "token", "value": "PLANTED"}],
    }
    text = json.dumps({"localfile": [source], "wmodules": [{"aws-s3": {"secret_key": "PLANTED", "port": 1}}]})
    async with api_node(tmp_path) as node:
        furnish(node)
        node.cluster.answers["request_agent"] = {"answer": f"ok {text}"}
        policy = {"actions": ["agent:read"], "resources": ["agent:id:*"], "effect": "allow"}
        reader = await node.user_with("reader", policy)
        for token, shown in ((node.token, text), (reader, text.replace("PLANTED", "*****"))):
            reply = await node.call("GET", "/agents/001/config/logcollector/localfile", token=token)
            assert reply["data"] == json.loads(shown)
