"""Valid files of 4.14 are accepted, and the status names each source of events that nobody reads."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.config import agent_conf
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.config.parse import detect_config_kind, parse_agent_config, parse_manager_config
from garrison.config.reader import load_manager_config
from garrison.config.sections.cloud import TrailSource
from garrison.config.uploaded import validate_uploaded_config
from garrison.core.errors import Refused
from tests.support.idle_node import idle_node
from tests.support.played import played
from tests.support.reference import reference_path

MAIN_SECTIONS = """agent-key-polling agentless anti_tampering database_output fluent-forward
rootcheck socket vulnerability-detection wdb""".split()
SERVER = "<client><server><address>192.0.2.1</address></server></client>"
RESPONSE = "<command><name>a</name><executable>b</executable><timeout_allowed>yes</timeout_allowed></command>"


def config_of(text: str) -> ManagerConfig:
    return parse_manager_config(f"<ossec_config>{text}</ossec_config>").config


@pytest.mark.parametrize("name", MAIN_SECTIONS)
def test_unsupported_wazuh_section_gives_one_warning_on_managers_and_agents(name: str) -> None:
    section = f"<{name}><enabled>yes</enabled></{name}>"
    for parsed in (
        parse_manager_config(f"<ossec_config>{section}</ossec_config>"),
        parse_agent_config(f"<ossec_config>{SERVER}{section}</ossec_config>"),
    ):
        assert [warning.found for warning in parsed.warnings] == [f"section <{name}> has no effect"]


@pytest.mark.parametrize("name", ["office365", "github", "ms-graph", "gcp-pubsub", "socket"])
def test_group_agent_conf_accepts_wazuh_only_modules_with_one_warning(name: str) -> None:
    assert (
        len(
            agent_conf.validate_agent_conf(
                f"<agent_config><{name}><enabled>yes</enabled></{name}></agent_config>", "x"
            )
        )
        == 1
    )


def test_edge_case_option_values_such_as_allowed_ips_any_are_interpreted_as_in_wazuh() -> None:
    (syslog,) = config_of(
        "<remote><connection>syslog</connection><allowed-ips>any</allowed-ips></remote>"
    ).remotes
    assert syslog.allowed_ips == ("0.0.0.0/0", "::/0")
    assert (
        config_of("<alerts><email_alert_level>20</email_alert_level></alerts>").alerts.email_alert_level == 20
    )
    assert config_of("<reports><title>nobody</title></reports>").outputs == ()
    block = "<active-response><command>a</command><level>9</level>{}</active-response>"
    month = config_of(RESPONSE + block.format("<location>local</location><timeout>2592000</timeout>"))
    assert month.responding.responses[0].timeout_s == 2_592_000
    never = config_of(RESPONSE + block.format("<location>defined-agent</location><agent_id>000</agent_id>"))
    assert never.responding.responses == ()
    without_json = "<global><jsonout_output>no</jsonout_output></global>"
    assert config_of(
        f"{without_json}<syslog_output><server>a</server></syslog_output>"
    ).global_.jsonout_output
    assert not config_of(without_json).global_.jsonout_output


def test_hyphenated_internal_options_and_latin1_comments_load_without_warnings(tmp_path: Path) -> None:
    home = Home(tmp_path)
    home.conf.parent.mkdir()
    home.conf.write_bytes("<!-- geändert --><ossec_config><global/></ossec_config>".encode("latin-1"))
    home.internal_options.write_bytes(
        "# Größe\nvulnerability-detection.osdata_lru_size=1000\n".encode("latin-1")
    )
    assert load_manager_config(home).warnings == ()


def test_unsupported_event_sources_are_reported_only_if_enabled() -> None:
    config = config_of("""
        <office365><enabled>yes</enabled></office365> <github><enabled>no</enabled></github>
        <wodle name="aws-s3"><disabled>no</disabled></wodle> <wodle name="osquery"><disabled>yes</disabled></wodle>
        <syscheck><disabled>yes</disabled></syscheck> <syscheck><directories>/etc</directories></syscheck>
        <localfile><log_format>syslog</log_format><location>/var/log/read</location></localfile>
        <localfile><location>/var/log/a</location></localfile>
        <wdb><backup/></wdb> <remote><connection>syslog</connection></remote>""")
    assert config.faulty_sources == ("<localfile> /var/log/a", "<office365>", '<wodle name="aws-s3">')
    assert config.unread_sources == ("<remote> for syslog on port 514 without <allowed-ips>",)


@played
async def test_node_status_lists_each_configured_event_source_that_is_not_collected(tmp_path: Path) -> None:
    node = idle_node(tmp_path)
    assert node.config_reload.describe_unread_sources() == []
    names = [f"module-{number}-of-the-site" for number in range(40)]
    sections = "".join(f'<wodle name="{name}"/>' for name in names)
    node.context.home.conf.write_text(
        f"{node.context.home.conf.read_text()}<ossec_config>{sections}<agentless/></ossec_config>"
    )
    await node.config_reload.reload()
    problems = node.status.status().problems
    assert all(any(name in problem[:400] for problem in problems) for name in ("<agentless>", *names))


@played
async def test_node_status_asks_to_correct_a_faulty_section_of_a_supported_source(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    node = idle_node(tmp_path)
    monkeypatch.setattr(type(node.config_reload), "active_config", config_of("<github/>"))
    (problem,) = node.config_reload.describe_unread_sources()
    assert "sources <github>: correct the errors" in problem


def test_config_upload_that_changes_the_eps_limit_is_rejected_without_permission(tmp_path: Path) -> None:
    home = Home(tmp_path)
    home.conf.parent.mkdir()
    home.conf.write_text(
        "<ossec_config><global><limits><eps><maximum>9</maximum></eps></limits></global></ossec_config>"
    )
    validate_uploaded_config(home.conf.read_text(), home, "node01", {}, may_change_eps=False)
    with pytest.raises(Refused, match="<limits><eps>"):
        validate_uploaded_config(
            "<ossec_config><global/></ossec_config>", home, "node01", {}, may_change_eps=False
        )


@pytest.mark.parametrize(
    ("text", "named"),
    [
        ("<remote><ipv6>true</ipv6></remote>", "<remote><ipv6>"),
        ("<remote><Protocol>udp,tls</Protocol></remote>", "<remote><protocol>"),
        ("<remote><connection_overtake_time>1h</connection_overtake_time></remote>", "<remote><connection_overtake_time>"),
        ("<auth><agents><allow_higher_versions>1</allow_higher_versions><x/></agents></auth>", "<agents><allow_higher_versions>"),
        ("<cluster><disabled>yes</disabled><node_name>dc:1</node_name></cluster>", "<cluster><node_name>"),
        ("<command><name>a</name><executable>/opt/block</executable></command>", "<command><executable>"),
        ("<active-response><repeated_offenders>1,2,3,4,5,6</repeated_offenders></active-response>", "<active-response><repeated_offenders>"),
    ],
)  # fmt: skip
def test_invalid_value_that_wazuh_tolerates_gives_a_warning_and_is_listed_as_ignored(
    text: str, named: str
) -> None:
    parsed = parse_manager_config(f"<ossec_config>{text}</ossec_config>")
    assert parsed.config.not_honored == (named,)
    assert any("is not used as written" in warning.found for warning in parsed.warnings)


@pytest.mark.parametrize(
    ("written", "name"), [("m1.example.org", "m1.example.org"), ("..", "_."), ("a:b", "a_b")]
)
def test_sanitized_node_name_may_contain_dots_but_is_never_a_single_or_double_dot(
    written: str, name: str
) -> None:
    text = f"<cluster><disabled>yes</disabled><node_name>{written}</node_name></cluster>"
    assert config_of(text).cluster.node_name == name


@pytest.mark.parametrize(
    ("path", "is_run"),
    [("own/block.sh", True), ("./block.sh", True), ("own\\block.cmd", True), ("/opt/block", False)],
)
def test_active_response_is_dropped_if_its_executable_is_outside_the_script_folder(
    path: str, is_run: bool
) -> None:
    response = (
        "<active-response><command>a</command><level>9</level><location>local</location></active-response>"
    )
    config = config_of(RESPONSE.replace(">b<", f">{path}<") + response)
    assert [response.executable for response in config.responding.responses] == [path] * is_run


def test_a_syslog_output_level_above_16_is_accepted_with_a_warning_that_no_alert_reaches_it() -> None:
    text = "<syslog_output><server>192.0.2.1</server><level>99</level></syslog_output>"
    parsed = parse_manager_config(f"<ossec_config>{text}</ossec_config>")
    assert parsed.config.outputs[0].filter.min_level == 99
    assert [warning.found for warning in parsed.warnings] == ["no alert reaches the level 99 of <level>"]


def test_syslog_block_without_a_protocol_defaults_to_protocols_unused_by_other_blocks() -> None:
    block = "<remote><connection>syslog</connection><allowed-ips>any</allowed-ips>{}</remote>"
    assert config_of(block.format("")).remotes[0].protocols == {"tcp", "udp"}
    both = config_of(block.format("") + block.format("<protocol>tcp</protocol>"))
    assert [remote.protocols for remote in both.remotes] == [{"udp"}, {"tcp"}]


def test_the_settings_of_a_real_site_load_with_warnings() -> None:
    case = reference_path("cases/sites/26-stock-settings-refused")
    parsed = parse_manager_config((case / "manager.conf").read_text())
    assert [warning.found for warning in parsed.warnings] == [
        "options of <logging> without effect: log_rotation",
        "options of <wodle> without effect: remove_from_bucket",
    ]
    assert len(parsed.config.collectors) == 1 and not parsed.config.faulty_sources
    assert detect_config_kind((case / "agent.conf").read_text(), "agent.conf") == "agent_conf"


@pytest.mark.parametrize(
    "text",
    [
        "<agent-upgrade><ca_verification><enabled>yes</enabled></ca_verification></agent-upgrade>",
        "<agent-upgrade><notification_wait_start>60s</notification_wait_start></agent-upgrade>",
        "<task-manager><other>1</other></task-manager>",
        "<global><limits><other>1</other></limits></global>",
    ],
)
def test_an_element_that_a_stock_manager_skips_is_one_warning(text: str) -> None:
    (warning,) = parse_manager_config(f"<ossec_config>{text}</ossec_config>").warnings
    assert "without effect" in warning.found


def test_the_old_form_of_a_bucket_takes_the_keys_of_its_module() -> None:
    options = "<bucket>trail</bucket><access_key>AKIA</access_key><secret_key>s</secret_key>"
    parsed = parse_manager_config(f'<ossec_config><wodle name="aws-s3">{options}</wodle></ossec_config>')
    (trail,) = parsed.config.collectors
    assert isinstance(trail, TrailSource) and (trail.name, trail.access_key) == ("trail", "AKIA")
    assert [warning.found for warning in parsed.warnings] == ["<bucket>NAME</bucket> is deprecated"]
