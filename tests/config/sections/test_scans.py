"""The sections of the agent's scanning modules."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.config import agent_conf
from garrison.config.parse import parse_agent
from garrison.config.sections.scans import ScansConfig
from garrison.core.errors import ConfigError
from tests.agent.states.lab import configured


def test_agent_conf_overrides_options_and_adds_paths_but_cannot_move_the_root() -> None:
    scans = configured(
        '<syscheck><directories>/a, /b/</directories><frequency>9</frequency></syscheck><wodle name="syscollector"/>',
        '<syscheck><directories check_all="no" check_sum="yes" check_md5sum="no">/b</directories></syscheck>'
        '<wodle name="syscollector"><root>/tmp</root><interval>2m</interval></wodle>',
    ).scans
    assert [(each.path, len(each.checks)) for each in scans.syscheck.directories] == [("/a", 9), ("/b", 2)]
    assert (
        scans.syscheck.frequency_s,
        scans.syscollector.root,
        scans.syscollector.interval_s,
        scans.sca,
    ) == (9, "/", 120, None)


def test_options_of_other_agents_are_no_errors() -> None:
    text = "<syscheck><windows_registry arch='both'>HKEY_USERS</windows_registry><directories>%WINDIR%</directories></syscheck><sca><interval>1M</interval></sca>"
    (warning,) = agent_conf.check(f"<agent_config>{text}</agent_config>", "agent.conf")
    assert warning.found == "options of <syscheck> without effect: windows_registry"


def test_a_wrong_value_names_its_line() -> None:
    with pytest.raises(ConfigError, match=r"conf:2: .*'realtime' of <directories>: 'on'"):
        configured('<syscheck>\n<directories realtime="on">/a</directories></syscheck>')


@pytest.mark.parametrize(
    ("words", "scans"), [("", True), ("--no-scan", False), ("--no-log", False), ("--log a --scan", True)]
)
def test_a_new_agent_scans_unless_its_sources_are_named(tmp_path: Path, words: str, scans: bool) -> None:
    assert main(["init", "agent", "--home", str(tmp_path), "--manager", "10.0.0.1", *words.split()]) == 0
    parsed = parse_agent((tmp_path / "etc/ossec.conf").read_text())
    assert (parsed.config.scans != ScansConfig(), parsed.warnings) == (scans, ())
