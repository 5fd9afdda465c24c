"""The checks refuse an output that can never deliver, although a node starts with it."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.config.home import Home
from garrison.config.reader import load_manager_config
from garrison.core.errors import ConfigError
from tests.cli.setup.test_init import init_manager


def home_with(root: Path, options: str, section: str = "output") -> Home:
    home = Home(root / "m")
    assert init_manager(home.root) == 0
    head = (
        "<type>webhook</type><hook_url>https://a/b</hook_url>"
        if section == "output"
        else "<server>a</server>"
    )
    with home.conf.open("a") as file:
        file.write(f"<ossec_config><{section}>{head}{options}</{section}></ossec_config>")
    return home


def test_output_filter_with_invalid_query_syntax_raises_config_error_on_load(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="at character"):
        load_manager_config(home_with(tmp_path, "<query>rule.level 10</query>"))


@pytest.mark.parametrize(
    ("section", "options", "fault"),
    [
        ("output", "<rule_id>5712</rule_id>", "<rule_id> (5712)"),
        ("output", "<group>ssh_d</group>", "<group>"),
        ("syslog_output", "<group>ssh_d</group>", "<group>"),
        ("output", "<rule_id>5712,200110</rule_id><group>pci_dss_10.2.4</group>", ""),
        ("syslog_output", "<group>ssh_d|sshd</group>", ""),
    ],
)
def test_check_rules_fails_if_an_alert_output_filter_refers_to_a_nonexistent_rule(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], section: str, options: str, fault: str
) -> None:
    assert main(["check-rules", str(home_with(tmp_path, options, section).root)]) == bool(fault)
    assert (f"names no loaded rule in {fault}" in capsys.readouterr().err) is bool(fault)
