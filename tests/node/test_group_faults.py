"""Faults in groups' configurations that were edited on the master's disk."""

from __future__ import annotations

import asyncio
from pathlib import Path

from garrison.config.home import Home
from garrison.node.group_faults import MAX_SHOWN, GroupFaults

LOCALFILE = "<agent_config>\n<localfile>{}</localfile></agent_config>"
COMMAND = LOCALFILE.format("<log_format>command</log_format><command>id</command>")
PATTERN = LOCALFILE.format("<log_format>syslog</log_format><location>/a</location><ignore>(a</ignore>")


def write(home: Path, group: str, text: str) -> None:
    path = home / f"etc/shared/{group}/agent.conf"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def test_group_errors_are_reported_until_they_are_fixed(tmp_path: Path) -> None:
    write(tmp_path, "web", PATTERN)
    write(tmp_path, "mail", COMMAND)
    write(tmp_path, "default", "<agent_config/>")
    faults = GroupFaults(Home(tmp_path), lambda: True)
    asyncio.run(faults.check())
    (told,) = faults.problems()
    assert "etc/shared/web/agent.conf:2: error: <ignore> has an invalid pattern: '(a'" in told

    (tmp_path / "api/configuration").mkdir(parents=True)
    rule = "upload_configuration: {remote_commands: {localfile: {allow: no}}}"
    (tmp_path / "api/configuration/api.yaml").write_text(rule)
    write(tmp_path, "web", COMMAND + "\n")
    asyncio.run(faults.check())
    (told,) = faults.problems()
    assert "etc/shared/web/agent.conf:2: error: the command 'id' is not allowed" in told

    write(tmp_path, "web", "<agent_config/>")
    asyncio.run(faults.check())
    assert faults.problems() == []


def test_only_the_master_checks_groups_and_many_errors_become_a_count(tmp_path: Path) -> None:
    for number in range(MAX_SHOWN + 3):
        write(tmp_path, f"group{number}", PATTERN)
    faults = GroupFaults(Home(tmp_path), lambda: True)
    asyncio.run(faults.check())
    assert len(faults.problems()) == MAX_SHOWN + 1 and faults.problems()[-1].startswith("3 more groups")
    other = GroupFaults(Home(tmp_path), lambda: False)
    asyncio.run(other.check())
    assert other.problems() == []
