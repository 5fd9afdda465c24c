"""`garrison incidents` against the API of a remote node."""

from __future__ import annotations

import asyncio
import json
import shlex
from pathlib import Path

import pytest

from garrison.cli.main import main
from tests.api.incidents.lab import line, play_incident
from tests.api.lab import furnish
from tests.support.api.port import own, served
from tests.support.played import played


@pytest.mark.long
@played
async def test_the_commands_show_change_and_answer_an_incident_of_a_remote_cluster(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    async def run(words: str, status: int = 0) -> str:
        assert await asyncio.to_thread(main, ["incidents", *shlex.split(words), "--cluster", url]) == status
        return "".join(capsys.readouterr())

    async with served(tmp_path, own()) as (node, _, url):
        furnish(node)
        play_incident(node, tmp_path, [line(0, 1, host, srcip="203.0.113.9") for host in (1, 9)])
        node.cluster.answers["order_response"] = lambda given: {"reached": given["ids"], "missed": []}
        node.cluster.answers["incidents"] = {
            "items": [{"id": 7, "title": "\x1b[2J"}],
            "total": 1,
            "gaps": ["late"],
        }
        monkeypatch.setenv("GARRISON_TOKEN", node.token)
        monkeypatch.setenv("GARRISON_CA_FILE", str(tmp_path / "api/configuration/ssl/server.crt"))
        listed = await run("list", 1)
        assert "WARNING: late" in listed and "[2J" in listed and "\x1b" not in listed
        assert "is new at this site" in await run("show 7", 1)
        assert (await run("report 7", 1)).startswith("# Incident 7: `rule 1`")
        assert json.loads(await run("close 7 8@5 --verdict benign --json"))["total_affected_items"] == 2
        asked = node.cluster.done[-1][1]
        assert (sorted(asked["revisions"].values()), asked["status"]) == ([3, 5], "closed")
        node.cluster.answers["merge_incidents"] = node.cluster.answers["change_incidents"]
        for words in ("note 7 seen", "assign 7 --to wazuh", "reopen 7", "merge 8 --into 7"):
            assert "Incident 7: open" in await run(words)
        for name in ("firewall-drop600", "firewall-drop"):
            assert "Confirm with --yes" in await run(f"respond 7 {name}", 1)
        assert "no such response" in await run("respond 7 firewall-drop60", 1)
        for wrong in ("--address ''", "--address 'fe80::1%;id'", "--account=-l", "--host host2"):
            assert f"ERROR: {wrong[:6]}" in await run(f"respond 7 firewall-drop600 --yes {wrong}", 1)
        assert "another incident" in await run("merge 7 --into 7", 1)
        assert "ERROR: agent 009" in await run("respond 7 firewall-drop600 --yes", 1)
        (_, order, _), (_, note, _) = node.cluster.done[-2:]
        assert order["alert"] == {"data": {"srcip": "203.0.113.9"}}
        assert (note["note_kind"], note["note"]) == (
            "response",
            "firewall-drop600 against 203.0.113.9 on host-1",  # the present name of agent 001
        )
        node.cluster.answers["block_address"] = node.cluster.answers["order_response"]
        await run("respond 7 block-address3600 --yes --host 001")
        name, order, _ = node.cluster.done[-2]
        assert (name, order["address"], order["incident"]) == ("block_address", "203.0.113.9", 7)
