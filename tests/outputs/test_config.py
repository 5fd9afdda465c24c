"""The sections of outputs: names, errors, secrets, and the examples of the manual."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from garrison.config.masked import mask_configuration
from garrison.config.parse import parse_manager_config
from garrison.config.protected import find_protected_option_violations
from garrison.config.xml import decode_xml
from garrison.core.errors import ConfigError
from tests.outputs.lab import indexer_section, outputs_of

MAIL = "<global><email_notification>yes</email_notification><smtp_server>mx</smtp_server><email_from>a@x</email_from><email_to>b@x</email_to></global>"
SCRIPT = "<integration><name>slack</name>{}</integration>"
OUTPUT = "<output><type>{}</type>{}</output>"


def test_the_examples_of_the_manual_are_valid_and_their_secrets_are_masked() -> None:
    page = (Path(__file__).parents[2] / "docs/outputs.md").read_text("utf-8")
    examples = "".join(re.findall(r"```xml\n(?!<ssl>)(.*?)```", page, re.DOTALL))
    text = f"<ossec_config>{examples}</ossec_config>"
    parsed = parse_manager_config(text)
    assert not parsed.warnings and len({each.kind for each in parsed.config.outputs}) == 9
    targets = [each.destination.target for each in parsed.config.outputs]
    assert "SECRET" in text and "SECRET" not in f"{parsed}{targets}{mask_configuration(text)}"


def test_outputs_of_the_same_type_get_unique_names() -> None:
    block = "<email_alerts><email_to>b@x</email_to><email_to>root</email_to><do_not_delay/><do_not_group/></email_alerts>"
    found = outputs_of(
        SCRIPT.format("") * 2 + SCRIPT.format("<output_name>slack-2</output_name>") + MAIL + block
    )
    assert [each.name for each in found] == [
        "slack-2",
        "slack",
        "slack-3",
        "mail-b-x",
        "mail-b-x-2",
        "mail-root",
    ]


def test_mail_and_indexer_outputs_must_be_enabled_explicitly() -> None:
    sections = (
        MAIL.replace("yes", "no")
        + "<email_alerts><email_to>a</email_to></email_alerts><indexer><hosts/></indexer>"
    )
    parsed = parse_manager_config(f"<ossec_config>{sections}</ossec_config>")
    assert not parsed.config.outputs
    assert [each.expected for each in parsed.warnings] == [
        "add <enabled>yes</enabled>",
        "set <email_notification> to yes",
    ]


def test_config_upload_via_api_may_set_smtp_server_to_a_host_but_not_to_an_executable() -> None:
    assert not find_protected_option_violations(decode_xml(MAIL, "x").children, "x")
    assert find_protected_option_violations(decode_xml(MAIL.replace("mx", "/bin/sh"), "x").children, "x")


@pytest.mark.parametrize(
    ("sections", "text"),
    [
        ("<integration/>", "<integration> has no <name>"),
        ("<integration><name>../bin/sh</name></integration>", "without a folder"),
        (SCRIPT.format("<output_name>a/b</output_name>"), "without a folder"),
        (SCRIPT.format("<output_name>a</output_name>") * 2, "no other output has"),
        (SCRIPT.format("<rule_id>5,x</rule_id>"), "rule ids with commas"),
        (SCRIPT.format("<query>a=1;</query>"), "at character 5"),
        (SCRIPT.format("<schema>ecs</schema>"), "'schema'"),
        pytest.param(SCRIPT.format("") * 201, "too many outputs", id="many"),
        ("<syslog_output><server>a</server><protocol>tcp</protocol><ssl/></syslog_output>", "one of tls"),
        (MAIL.replace("b@x", "b@x, c@x"), "one address"),
        (MAIL + "<global><smtp_username>a</smtp_username></global>", "need TLS"),
        ("<reports><email_to>a</email_to></reports>", "set <smtp_server>"),
        (indexer_section("https://a:SECRET@b"), "a login belongs in"),
        (indexer_section("http://b", options='<index_prefix>a"</index_prefix>'), "small letters"),
        (OUTPUT.format("pigeon", ""), "one of kafka,"),
        (OUTPUT.format("webhook", "<hook_url>https://a:SECRET/</hook_url>"), "expected http://"),
        (OUTPUT.format("webhook", "<hook_url>http://a</hook_url><secret>whsec_SECRET</secret>"), "Base64"),
        (OUTPUT.format("message", "<hook_url>SECRET</hook_url>"), "URL of Apprise"),
        (OUTPUT.format("nats", "<server>a:SECRET@b:1</server><subject>a</subject>"), "HOST:PORT"),
    ],
)
def test_config_error_includes_the_line_number_and_leaks_no_secret(sections: str, text: str) -> None:
    with pytest.raises(ConfigError, match=r"^etc/ossec\.conf:2: error") as raised:
        outputs_of(f"\n{sections}")
    assert text in str(raised.value) and "SECRET" not in str(raised.value)


def test_tokens_inside_api_key_and_options_values_are_also_treated_as_secrets() -> None:
    options = (
        """<api_key>ana:first-key</api_key><options>{"a": "Bearer second-key", "b": "p@ss w/rd"}</options>"""
    )
    assert outputs_of(SCRIPT.format(options))[0].secrets >= {"first-key", "second-key", "p@ss w/rd"}
