"""No form of a node's configuration shows a secret to a user who may only read it."""

from __future__ import annotations

import pytest

from garrison.config import xml_json
from garrison.config.masked import mask_configuration
from garrison.config.parse import parse_manager_config
from garrison.config.xml import decode_xml
from garrison.core.errors import ConfigError


@pytest.mark.parametrize(
    "section",
    [
        "<feeds><url>https://mirror.example/garrison.feed?sig=PLANTED</url></feeds>",
        "<feeds><url>https://mirror.example/PLANTED/garrison.feed</url></feeds>",
        "<feeds><proxy>http://me:PLANTED@proxy.example:3128</proxy></feeds>",
        "<feeds><proxy>http://me:PLANTED/x@proxy.example</proxy></feeds>",
        "<feeds><url>https://mirror.example/a@PLANTED</url></feeds>",
        "<!-- <feeds><url>https://mirror.example/PLANTED</url></feeds> was https://old.example/PLANTED-->",
        '<output url="https://a.example/PLANTED" token="PLANTED"><header>X-Auth PLANTED</header></output>',
        '<localfile><command>curl -H "Authorization: Bearer PLANTED" -u me:PLANTED a.example</command></localfile>',
        "<command><extra_args>--api-key PLANTED --password=PLANTED</extra_args></command>",
    ],
)
def test_secrets_in_urls_attributes_and_commands_are_masked(section: str) -> None:
    text = f"<ossec_config>{section}</ossec_config>"
    shown = mask_configuration(text) + str(xml_json.sections_to_json(decode_xml(text, "").children))
    assert "PLANTED" not in shown and "*****" in shown


def test_masking_hides_the_url_path_but_not_the_host_or_non_secret_options() -> None:
    text = (
        "<ossec_config><feeds><url>https://mirror.example:8443/%s</url><proxy>http://proxy.example/</proxy></feeds>"
        '<auth><use_password>yes</use_password></auth><labels><label key="a">b</label></labels></ossec_config>'
    )
    assert mask_configuration(text % "daily.feed") == text % "*****"


def test_an_error_about_a_url_does_not_show_its_password() -> None:
    with pytest.raises(ConfigError, match=r"\*@mirror\.example") as raised:
        parse_manager_config(
            "<ossec_config><feeds><url>https://me:PLANTED@mirror.example</url></feeds></ossec_config>", "a"
        )
    assert "PLANTED" not in str(raised.value)


@pytest.mark.parametrize("url", ["feeds.example/PLANTED", "https://feeds.example/my feed?t=PLANTED"])
def test_a_url_without_a_scheme_or_with_a_space_is_masked_completely(url: str) -> None:
    text = "<ossec_config><feeds><url>{}</url></feeds></ossec_config>"
    assert mask_configuration(text.format(url)) == text.format("*****")
