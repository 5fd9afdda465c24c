"""Neither the API nor pushed configuration can set protected options, and the table of them is complete."""

from __future__ import annotations

from typing import Any

import pytest

from garrison.config import agent_conf
from garrison.config.parse import parse_manager
from garrison.config.protected import (
    PATHS,
    PROGRAMS,
    TLS_FILES,
    protected_values,
    refused_commands,
    refused_settings,
)
from garrison.config.pushed import PushedLayer
from garrison.config.xml import XmlElement, decode_xml
from garrison.ground.errors import ConfigError
from tests.config.test_options import KEY

HOME = "/var/ossec"
FOREIGN = "/opt/chosen"
COMMAND = "<command><name>a</name><executable>b</executable></command>"
SECTIONS = {
    "cluster": f"<key>{KEY}</key><nodes><node>a</node></nodes>",
    "auth": "",
    "remote": "",
    "global": "<email_notification>yes</email_notification><smtp_server>a</smtp_server><email_from>a</email_from><email_to>a</email_to>",
    "alerts": "",
    "ruleset": "",
    "rule_test": "",
    "command": "<name>a</name><executable>b</executable>",
    "active-response": "<command>a</command><location>local</location>",
}
NO_PATHS = {
    "global/email_idsname": "a header of mails",
    "cluster/name": "a name may hold a slash",
    "auth/ciphers": "words for OpenSSL",
    "global/custom_alert_output": "a layout of lines",
    "global/white_list": "a pattern for host names",
    "command/extra_args": "arguments of a program in active-response/bin",
    "active-response/rules_group": "a pattern",
    "ruleset/rule_exclude": "a name that is left out",
    "ruleset/decoder_exclude": "a name that is left out",
}
"""Options that accept such a text but open no file."""


def sections(text: str) -> list[XmlElement]:
    return [section for block in decode_xml(text, "x").children for section in block.children]


def faults_of(text: str) -> list[str]:
    try:
        return [str(fault) for fault in parse_manager(text).warnings]
    except ConfigError as error:
        return [str(fault) for fault in error.faults]


def known_options(section: str) -> list[str]:
    """The options that the parser lists in its message about an unknown one."""
    inner = SECTIONS[section]
    text = f"<ossec_config><{section}>{inner}<nonsense>1</nonsense></{section}></ossec_config>"
    (told,) = [fault for fault in faults_of(text) if "'nonsense'" in fault]
    return told.partition(" allows only ")[2].split(", ")


def test_every_option_that_takes_a_foreign_path_is_in_the_table() -> None:
    taken = set()
    for section, inner in SECTIONS.items():
        for option in known_options(section):
            element = f"<{option}>{FOREIGN}</{option}>"
            before = COMMAND if section == "active-response" else ""
            text = f"<ossec_config>{before}<{section}>{inner}{element}</{section}></ossec_config>"
            try:
                if FOREIGN in repr(parse_manager(text).config):
                    taken.add(f"{section}/{option}")
            except ConfigError:  # the option takes no such text
                continue
    assert taken - set(NO_PATHS) == (PATHS | PROGRAMS) - TLS_FILES - {"cluster/identity", "integration/name"}


@pytest.mark.parametrize("option", sorted(PATHS | PROGRAMS))
def test_a_program_or_a_foreign_path_is_refused(option: str) -> None:
    section, *_, name = steps = option.split("/")

    def refused(value: str, **more: Any) -> list[str]:
        text = f"<ossec_config>\n<{'><'.join(steps)}>{value}</{'></'.join(reversed(steps))}></ossec_config>"
        return [str(fault) for fault in refused_settings(sections(text), "x", HOME, **more)]

    for value in (FOREIGN, "../../opt/chosen", "etc/../../x", f"{HOME}/../x", f"{HOME}2/x"):
        (told,) = refused(value)
        assert told.startswith(f"x:2: error: <{name}> of <{section}> names a ") and value in told
        assert not refused(value, known={(option, value)})
        assert refused(value, known={(option, "/another")})
    if option in PATHS:
        assert not refused("etc/file") and not refused(f"{HOME}/etc/file")


def test_present_values_may_stay() -> None:
    text = "<ossec_config><cluster><engine_path>/usr/bin/nats-server</engine_path></cluster></ossec_config>"
    assert protected_values(sections(text)) == {("cluster/engine_path", "/usr/bin/nats-server")}
    text = "<ossec_config><cluster><key>k</key><nodes><node>a</node><node>b</node></nodes></cluster></ossec_config>"
    assert protected_values(sections(text)) == {("cluster/key", "k"), ("cluster/nodes", "a,b")}


def test_foreign_paths_cannot_be_pushed() -> None:
    for path in ("/srv/rules", "../rules"):
        with pytest.raises(ConfigError) as error:
            parse_manager(
                "<ossec_config><global/></ossec_config>",
                pushed=[PushedLayer(f"<ruleset><rule_dir>{path}</rule_dir></ruleset>", "pushed v1")],
            )
        assert "outside of the home folder" in str(error.value)


NO_COMMANDS = {
    "localfile": {"allow": False, "exceptions": ["df -P 2>&1"]},
    "wodle_command": {"allow": False, "exceptions": []},
}


@pytest.mark.parametrize(
    ("text", "is_refused"),
    [
        ("<localfile><log_format>command</log_format><command>id</command></localfile>", True),
        ("<localfile><log_format>COMMAND</log_format><command>id</command></localfile>", True),
        ("<LOCALFILE><LOG_FORMAT>full_command</LOG_FORMAT><COMMAND>id</COMMAND></LOCALFILE>", True),
        ("<localfile><log_format>syslog</log_format><command>id</command></localfile>", True),
        ("<localfile><log_format>command</log_format><command>df -P 2>&1</command></localfile>", False),
        (
            "<localfile><log_format>command</log_format><command>df -P 2&gt;&amp;1</command></localfile>",
            False,
        ),
        ("<localfile><log_format>syslog</log_format><location>/var/log/a</location></localfile>", False),
        ('<wodle name="command"><command>id</command></wodle>', True),
        ('<wodle name="Command"><Command>id</Command></wodle>', True),
        ('<wodle name="osquery"><disabled>yes</disabled></wodle>', False),
    ],
)
def test_commands_are_found_in_every_form(text: str, is_refused: bool) -> None:
    found = refused_commands(sections(f"<ossec_config>{text}</ossec_config>"), "x", NO_COMMANDS)
    assert bool(found) is is_refused
    assert not refused_commands(sections(f"<ossec_config>{text}</ossec_config>"), "x", {})


def test_the_same_commands_are_refused_in_the_configuration_of_a_group() -> None:
    text = """<agent_config>
  <localfile><log_format>command</log_format><command>id</command></localfile></agent_config>"""
    assert agent_conf.check(text, "agent.conf") == ()
    with pytest.raises(agent_conf.ForbiddenCommands) as error:
        agent_conf.check(text, "agent.conf", NO_COMMANDS)
    assert "agent.conf:2: error: the command 'id' is not allowed" in str(error.value)


def test_a_pattern_that_is_none_is_refused_in_the_configuration_of_a_group() -> None:
    localfile = "<localfile><log_format>syslog</log_format><location>/a</location>{}</localfile>"
    text = f"<agent_config>\n{localfile}</agent_config>"
    with pytest.raises(agent_conf.InvalidAgentConf) as error:
        agent_conf.check(text.format("<ignore>(a</ignore>"), "agent.conf")
    assert "agent.conf:2: error: <ignore> has an invalid pattern: '(a'" in str(error.value)
    with pytest.raises(agent_conf.InvalidAgentConf) as error:
        agent_conf.check(text.format("<restrict>^(?!a)(b+)+$</restrict>"), "agent.conf")
    assert "agent.conf:2: error: the pattern of <restrict> can block an agent" in str(error.value)
    with pytest.raises(agent_conf.InvalidAgentConf):
        agent_conf.check(text.format("<multiline_regex>(a+)+$</multiline_regex>"), "agent.conf")
    with pytest.raises(agent_conf.InvalidAgentConf):
        agent_conf.check(text.format('<ignore type="PCRE2">(a</ignore>'), "agent.conf")
    assert agent_conf.check(text.format(r"<ignore>^(?!.*debug)\w+ .*: </ignore>"), "agent.conf") == ()
