"""`agent.conf`: all errors at once, the section that is reported to the manager, and the patterns of blocks."""

from __future__ import annotations

import re

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.config.agent_conf import (
    AgentIdentity,
    InvalidAgentConf,
    apply_agent_conf,
    matches_pattern,
    validate_agent_conf,
)
from garrison.config.model import AgentConfig

WEB = AgentIdentity(name="web01", os="Linux |web01 |6.1", profile=None)


def refused(text: str) -> InvalidAgentConf:
    with pytest.raises(InvalidAgentConf) as error:
        validate_agent_conf(text, "agent.conf")
    return error.value


def test_invalid_agent_conf_reports_all_errors_and_the_first_section_that_fails_to_load() -> None:
    error = refused(
        """<agent_config>
<labels><x/></labels>
<client><server/></client>
<localfile><log_format>poetry</log_format></localfile>
</agent_config>"""
    )
    assert error.section == "localfile"
    assert [fault.line for fault in error.faults] == [2, 3, 4]


@pytest.mark.parametrize(
    ("text", "section"),
    [
        ("<agent_config><labels><x/></labels></agent_config>", "labels"),
        (
            "<agent_config><client_buffer><queue_size>0</queue_size></client_buffer></agent_config>",
            "client_buffer",
        ),
        ("<agent_config><nonsense/></agent_config>", "syscheck"),
        ("<ossec_config></ossec_config>", "syscheck"),
        ("<agent_config>", "syscheck"),
    ],
)
def test_an_agent_conf_error_names_the_invalid_section_and_defaults_to_syscheck_if_unknown(
    text: str, section: str
) -> None:
    assert refused(text).section == section


def test_an_agent_config_block_targeting_another_agent_name_is_validated_but_not_applied() -> None:
    text = '<agent_config name="db"><localfile><log_format>x</log_format></localfile></agent_config>'
    assert apply_agent_conf(AgentConfig(), text, WEB, "agent.conf") == (AgentConfig(), ())
    assert refused(text).section == "localfile"


def test_ignored_parts_of_agent_conf_give_warnings_with_their_lines() -> None:
    pattern = "x" * 20481
    text = f"""<agent_config colour="red" name="!{pattern}"><labels><label key="a">1</label></labels></agent_config>
<agent_config>words<rootcheck><frequency>1</frequency></rootcheck></agent_config>
words"""
    config, warnings = apply_agent_conf(AgentConfig(), text, WEB, "agent.conf")
    assert config.labels == ()
    assert {(fault.line, fault.found) for fault in warnings} == {
        (1, "the file has text outside of <agent_config>"),
        (1, "the pattern of attribute 'name' is too long, so it matches no agent"),
        (1, "unknown attribute 'colour' of <agent_config>"),
        (2, "section <rootcheck> has no effect"),
        (2, "<agent_config> has text outside of its sections"),
    }


def test_agent_without_a_profile_matches_a_block_whose_profile_is_a_dash() -> None:
    text = '<agent_config profile="{}"><labels><label key="a">1</label></labels></agent_config>'
    assert apply_agent_conf(AgentConfig(), text.format("-"), WEB, "x")[0].labels
    assert not apply_agent_conf(AgentConfig(), text.format("web"), WEB, "x")[0].labels


SIGNS = st.text(alphabet="aAbÄä|^$!.", max_size=8)


@given(SIGNS, SIGNS)
def test_agent_config_selector_patterns_match_like_a_regex_based_reference_implementation(
    pattern: str, text: str
) -> None:
    negated, words = pattern.startswith("!"), pattern.removeprefix("!").split("|")

    def meant(word: str) -> str:
        start, end = word.startswith("^"), word.removeprefix("^").endswith("$")
        body = re.escape(word.removeprefix("^").removesuffix("$") if end else word.removeprefix("^"))
        return (r"\A" if start else "") + body + (r"\Z" if end else "")

    found = any(re.search(meant(word), text, re.IGNORECASE | re.ASCII) for word in words)
    assert matches_pattern(pattern, text) is (found != negated)
