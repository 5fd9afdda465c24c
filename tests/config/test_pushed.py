"""Pushed configuration: allowed options, the place of errors, and the order in which texts override each other."""

from __future__ import annotations

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.config.model import GlobalConfig, ManagerConfig
from garrison.config.parse import parse_manager_config
from garrison.config.pushed import MAX_BYTES, PushedLayer, format_pushed_config_label
from garrison.core.errors import ConfigError

OWN = """<ossec_config>
  <global><logall>no</logall></global>
  <alerts><log_alert_level>3</log_alert_level></alerts>
  <auth><port>1515</port><use_password>no</use_password><force><enabled>no</enabled></force></auth>
</ossec_config>
"""


def with_pushed(*texts: str, own: str = OWN) -> ManagerConfig:
    layers = [PushedLayer(text, format_pushed_config_label(place + 1)) for place, text in enumerate(texts)]
    return parse_manager_config(own, pushed_layers=layers).config


def faults(text: str, own: str = OWN) -> list[str]:
    with pytest.raises(ConfigError) as caught:
        parse_manager_config(own, pushed_layers=[PushedLayer(text, format_pushed_config_label(3, "w1"))])
    return [str(fault) for fault in caught.value.faults if not fault.is_warning]


def test_pushed_options_override_local_values_and_leave_other_options_unchanged() -> None:
    config = with_pushed(
        "<auth><use_password>yes</use_password></auth>\n<global><logall>yes</logall></global>",
        "<ossec_config><alerts><log_alert_level>7</log_alert_level></alerts></ossec_config>",
    )
    assert config.auth.use_password and config.auth.port == 1515 and not config.auth.force.enabled
    assert config.global_.logall and config.alerts.log_alert_level == 7


def test_pushed_options_do_not_enable_disabled_enrollment() -> None:
    own = "<ossec_config><global/></ossec_config>"
    config = with_pushed("<auth><purge>yes</purge></auth>", own=own)
    assert config.auth.disabled and config.auth.purge


def test_pushed_and_local_ruleset_sections_are_merged() -> None:
    own = "<ossec_config><ruleset><rule_dir>etc/rules</rule_dir></ruleset></ossec_config>"
    config = with_pushed("<ruleset><rule_exclude>a.xml</rule_exclude></ruleset>", own=own)
    assert [folder.path for folder in config.ruleset.rule_dirs] == ["etc/rules"]
    assert config.ruleset.rule_exclude == ("a.xml",)


@pytest.mark.parametrize(
    ("text", "place", "word"),
    [
        ("<ossec_config>\n<cluster><name>x</name></cluster></ossec_config>", 2, "<cluster> cannot be pushed"),
        ("\n<remote><port>1</port></remote>", 2, "<remote> cannot be pushed"),
        ("<auth>\n<port>1</port></auth>", 2, "<port> of <auth> cannot be pushed"),
        ("<auth>\n\n<ssl_manager_key>x</ssl_manager_key></auth>", 3, "because it belongs to one node"),
        ("<global>\n<api_key>abc</api_key></global>", 2, "<api_key> is a secret"),
        ("<global/>\n<!-- <key>0123</key> -->", 2, "<key> is a secret"),
        ("<integration><hook_url>\nhttps://x</hook_url></integration>", 1, "<hook_url> is a secret"),
        ("<alerts>\n<log_alert_level>99</log_alert_level></alerts>", 2, "invalid value"),
        ("<alerts>\n<nonsense>1</nonsense></alerts>", 2, "invalid element"),
        ("<alerts>", 1, "invalid XML"),
    ],
)
def test_pushed_config_errors_include_the_version_node_and_line(text: str, place: int, word: str) -> None:
    found = faults(text)
    assert any(fault.startswith(f"pushed v3 for w1:{place}: ") and word in fault for fault in found), found


def test_empty_or_oversized_pushed_config_is_rejected() -> None:
    assert "the text has no sections" in faults("<ossec_config></ossec_config>")[0]
    assert "too long" in faults("<global/>" + " " * MAX_BYTES)[0]


def test_use_password_flag_can_be_pushed_because_it_is_not_a_secret() -> None:
    assert with_pushed("<auth><use_password>yes</use_password></auth>").auth.use_password


def test_local_config_errors_are_attributed_to_the_local_file_not_the_pushed_config() -> None:
    with pytest.raises(ConfigError) as caught:
        parse_manager_config(
            OWN.replace("3", "99"), "own.conf", pushed_layers=[PushedLayer("<global/>", "pushed v1")]
        )
    assert {fault.path for fault in caught.value.faults} == {"own.conf"}


OPTIONS = {"logall": "logall", "logall_json": "logall_json", "jsonout_output": "jsonout_output"}
Block = dict[str, bool]
blocks = st.dictionaries(st.sampled_from(sorted(OPTIONS)), st.booleans())


def xml(block: Block) -> str:
    options = "".join(f"<{name}>{'yes' if value else 'no'}</{name}>" for name, value in block.items())
    return f"<global>{options}</global>"


@given(own=st.lists(blocks, max_size=3), pushed=st.lists(blocks, max_size=3))
def test_last_config_layer_that_sets_an_option_takes_precedence(
    own: list[Block], pushed: list[Block]
) -> None:
    expected = GlobalConfig()
    for block in (*own, *pushed):
        expected = replace(expected, **block)
    text = f"<ossec_config>{''.join(map(xml, own))}</ossec_config>"
    assert with_pushed(*map(xml, pushed), own=text).global_ == expected
