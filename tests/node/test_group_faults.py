"""Faults in groups' configurations that were edited on the master's disk."""

from __future__ import annotations

import asyncio
from pathlib import Path

from garrison.config.home import Home
from garrison.node.group_faults import MAX_SHOWN, GroupConfigChecker

LOCALFILE = "<agent_config>\n<localfile>{}</localfile></agent_config>"
COMMAND = LOCALFILE.format("<log_format>command</log_format><command>id</command>")
PATTERN = LOCALFILE.format("<log_format>syslog</log_format><location>/a</location><ignore>(a</ignore>")


def write(home: Path, group: str, text: str) -> None:
    path = home / f"etc/shared/{group}/agent.conf"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def test_errors_in_a_group_agent_conf_are_reported_until_the_file_is_fixed(tmp_path: Path) -> None:
    write(tmp_path, "web", PATTERN)
    write(tmp_path, "mail", COMMAND)
    write(tmp_path, "default", "<agent_config/>")
    faults = GroupConfigChecker(Home(tmp_path), lambda: True)
    asyncio.run(faults.validate_changed_agent_conf_files())
    (told,) = faults.problems()
    assert "etc/shared/web/agent.conf:2: error: <ignore> has an invalid pattern: '(a'" in told

    (tmp_path / "api/configuration").mkdir(parents=True)
    rule = "upload_configuration: {remote_commands: {localfile: {allow: no}}}"
    (tmp_path / "api/configuration/api.yaml").write_text(rule)
    write(tmp_path, "web", COMMAND + "\n")
    asyncio.run(faults.validate_changed_agent_conf_files())
    (told,) = faults.problems()
    assert "etc/shared/web/agent.conf:2: error: the command 'id' is not allowed" in told

    write(tmp_path, "web", "<agent_config/>")
    asyncio.run(faults.validate_changed_agent_conf_files())
    assert faults.problems() == []


def test_only_the_master_reports_group_config_errors_and_excess_errors_are_summarized(tmp_path: Path) -> None:
    for number in range(MAX_SHOWN + 3):
        write(tmp_path, f"group{number}", PATTERN)
    faults = GroupConfigChecker(Home(tmp_path), lambda: True)
    asyncio.run(faults.validate_changed_agent_conf_files())
    assert len(faults.problems()) == MAX_SHOWN + 1 and faults.problems()[-1].startswith("3 more groups")
    other = GroupConfigChecker(Home(tmp_path), lambda: False)
    asyncio.run(other.validate_changed_agent_conf_files())
    assert other.problems() == []
