"""The sections of the agent's scanning modules."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.config import agent_conf
from garrison.config.parse import parse_agent_config
from garrison.config.sections.scans import ScansConfig
from garrison.core.errors import ConfigError
from tests.agent.states.lab import configured


def test_agent_conf_overrides_scan_options_and_adds_paths_but_cannot_change_the_root_dir() -> None:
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


def test_windows_only_syscheck_options_give_a_warning_instead_of_an_error() -> None:
    text = "<syscheck><windows_registry arch='both'>HKEY_USERS</windows_registry><directories>%WINDIR%</directories></syscheck><sca><interval>1M</interval></sca>"
    (warning,) = agent_conf.validate_agent_conf(f"<agent_config>{text}</agent_config>", "agent.conf")
    assert warning.found == "options of <syscheck> without effect: windows_registry"


def test_invalid_syscheck_attribute_raises_an_error_with_its_line_number() -> None:
    with pytest.raises(ConfigError, match=r"conf:2: .*'realtime' of <directories>: 'on'"):
        configured('<syscheck>\n<directories realtime="on">/a</directories></syscheck>')


@pytest.mark.parametrize(
    ("words", "scans"), [("", True), ("--no-scan", False), ("--no-log", False), ("--log a --scan", True)]
)
def test_init_agent_enables_scans_by_default_unless_log_or_scan_flags_are_given(
    tmp_path: Path, words: str, scans: bool
) -> None:
    assert main(["init", "agent", "--home", str(tmp_path), "--manager", "10.0.0.1", *words.split()]) == 0
    parsed = parse_agent_config((tmp_path / "etc/ossec.conf").read_text())
    assert (parsed.config.scans != ScansConfig(), parsed.warnings) == (scans, ())
