"""`<command>` and `<active-response>`: their values, and each error with its line."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.analysis.patterns import OSREGEX, compile_pattern
from garrison.config.model import AgentRespondingConfig, RespondingConfig, ResponseConfig
from garrison.config.parse import parse_agent_config, parse_manager_config
from garrison.config.sections.checks import find_os_regex_syntax_problem
from garrison.core.errors import ConfigError
from garrison.core.osregex import BadOsRegex

DROP = """<command><name>firewall-drop</name><executable>firewall-drop</executable>
<extra_args>-t  fast</extra_args><timeout_allowed>yes</timeout_allowed></command>
<command><name>plain</name><executable>plain.sh</executable><expect>srcip</expect></command>"""


def read(text: str, commands: str = DROP) -> RespondingConfig:
    return parse_manager_config(
        f"<ossec_config>{commands}\n{text}\n</ossec_config>", "ossec.conf"
    ).config.responding


def response(inside: str, place: str = "local") -> str:
    return f"<active-response><location>{place}</location>{inside}</active-response>"


def told(text: str, commands: str = DROP) -> list[str]:
    """Warnings and errors, one on each line."""
    try:
        found = parse_manager_config(
            f"<ossec_config>{commands}\n{text}\n</ossec_config>", "ossec.conf"
        ).warnings
    except ConfigError as error:
        found = tuple(error.faults)
    return [str(fault) for fault in found]


def test_active_response_block_is_parsed_into_its_command_and_rule_filters() -> None:
    found = read(
        response(
            "<command>firewall-drop</command><rules_id>5712, 5720,</rules_id><level>10</level>"
            "<rules_group>authentication_failures|^web</rules_group><timeout>600</timeout>"
        )
    )
    assert found.responses == (
        ResponseConfig(
            name="firewall-drop600",
            executable="firewall-drop",
            extra_args=("-t", "fast"),
            timeout_s=600,
            on_sender=True,
            level=10,
            rules_group="authentication_failures|^web",
            rules_id=(5712, 5720),
        ),
    )


@pytest.mark.parametrize(
    "place, expected",
    [
        ("local", (False, True, False, None)),
        ("server", (True, False, False, None)),
        ("AS", (True, False, False, None)),
        ("analysis-server, local", (True, False, False, None)),
        ("all", (False, False, True, None)),
        ("any", (False, False, True, None)),
        ("defined-agent", (False, False, False, "007")),
        ("local, defined-agent", (False, True, False, "007")),
    ],
)
def test_the_location_option_selects_where_a_response_runs(
    place: str, expected: tuple[bool, bool, bool, str | None]
) -> None:
    found = read(response("<command>plain</command><level>5</level><agent_id>7</agent_id>", place))
    (one,) = found.responses
    assert (one.on_manager, one.on_sender, one.on_all, one.agent_id) == expected


def test_an_active_response_block_that_is_disabled_or_has_no_command_defines_no_response() -> None:
    text = "<active-response><disabled>no</disabled><repeated_offenders>30, 60</repeated_offenders></active-response>"
    assert read(text) == RespondingConfig(repeated_offenders_min=(30, 60))
    off = "<command>plain</command><level>5</level><disabled>yes</disabled><ca_store>x</ca_store>"
    assert read(response(off)) == RespondingConfig()
    assert told(response(off)) == []


def test_the_white_list_is_read_from_the_global_section() -> None:
    text = "<global><white_list>127.0.0.1</white_list><white_list>^localhost$</white_list></global>"
    assert read(text + "<global><white_list>10.0.0.0/8</white_list></global>").white_list == (
        "127.0.0.1", "^localhost$", "10.0.0.0/8",
    )  # fmt: skip


def test_active_response_blocks_of_an_agent_are_parsed_without_warnings() -> None:
    text = """<ossec_config><client><server><address>10.0.0.1</address></server></client>
<active-response><disabled>yes</disabled><ca_store>etc/x.pem</ca_store><ca_verification>yes</ca_verification>
<repeated_offenders>30,60</repeated_offenders></active-response></ossec_config>"""
    parsed = parse_agent_config(text)
    assert parsed.config.responding == AgentRespondingConfig(disabled=True, repeated_offenders_min=(30, 60))
    assert parsed.warnings == ()


@pytest.mark.parametrize(
    "text, fault",
    [
        (response("<command>gone</command><level>5</level>"),
         "ossec.conf:4: error: invalid value for element 'command': 'gone'; expected one of firewall-drop, plain"),
        (response("<level>5</level>"), "ossec.conf:4: error: <active-response> has no <command>; add <command> and <location>"),
        (response("<command>plain</command><level>5</level>", "here"),
         "ossec.conf:4: error: invalid value for element 'location': 'here'; expected local, server, defined-agent or all"),
        (response("<command>plain</command><level>5</level>", "defined-agent"),
         "ossec.conf:4: error: <location> is defined-agent, but <agent_id> is missing; add an id such as <agent_id>001</agent_id>"),
        (response("<command>plain</command><level>5</level><agent_id>x</agent_id>", "defined-agent"),
         "ossec.conf:4: error: invalid value for element 'agent_id': 'x'; expected an agent id such as 001; for the "
         "manager set <location>server</location>"),
        (response("<command>plain</command><rules_id>57a</rules_id>"),
         "ossec.conf:4: error: invalid value for element 'rules_id': '57a'; expected rule ids separated by commas, such as "
         "5712,5720"),
        (response("<command>plain</command><rules_group>a(b</rules_group>"),
         "ossec.conf:4: error: invalid value for element 'rules_group': 'a(b'; expected a valid OS_Regex, with parentheses in pairs"),
        (response("<command>plain</command><level>5</level><timeout>60</timeout>"),
         "ossec.conf:4: warning: <timeout> has no effect, because <command> 'plain' does not allow one; add <timeout_allowed>yes</timeout_allowed> to the command"),
        (response("<command>plain</command>"),
         "ossec.conf:4: warning: no rule starts the active response 'plain'; add <level>, <rules_group> or <rules_id>, "
         "unless only API calls start it"),
        ("<active-response><repeated_offenders>x</repeated_offenders></active-response>",
         "ossec.conf:4: error: invalid value for element 'repeated_offenders': 'x'; expected at most 5 numbers of minutes, "
         "such as 30,60,120"),
    ],
)  # fmt: skip
def test_invalid_response_options_are_reported(text: str, fault: str) -> None:
    assert fault in told(text)


@pytest.mark.parametrize(
    "name", ["../evil", "/bin/sh", "a b", "sh -c", "..", ".hidden", "a;b", "$(x)", "a/../b"]
)
def test_an_executable_name_with_path_traversal_or_unsafe_characters_is_reported_as_unusable(
    name: str,
) -> None:
    lines = told("", f"<command><name>x</name><executable>{name}</executable></command>")
    expected = "error: invalid value" if ".." in name else "no response runs it"
    assert any(expected in line for line in lines)


def test_command_name_with_spaces_is_rejected() -> None:
    lines = told("", "<command><name>a - b - 0</name><executable>x</executable></command>")
    assert any("1 to 64 letters, digits, '.', '_' or '-'" in line for line in lines)


@given(st.text(alphabet="ab\\(|)dwn$^+", max_size=12))
def test_config_regex_check_accepts_the_same_patterns_as_the_rule_engine(text: str) -> None:
    try:
        compile_pattern(text.encode(), OSREGEX)
    except BadOsRegex:
        assert find_os_regex_syntax_problem(text) is not None
    else:
        assert find_os_regex_syntax_problem(text) is None
