"""No form of a node's configuration shows a secret to a user who may only read it."""

from __future__ import annotations

import pytest

from garrison.config.masked import mask_configuration
from garrison.config.parse import parse_manager_config
from garrison.core.errors import ConfigError

SECRET_SECTIONS = [
    "<feeds><url>https://mirror.example/garrison.feed?sig=PLANTED</url></feeds>",
    "<feeds><url>https://mirror.example/PLANTED/garrison.feed</url></feeds>",
    "<feeds><proxy>http://me:PLANTED@proxy.example:3128</proxy></feeds>",
    "<feeds><proxy>http://me:PLANTED/x@proxy.example</proxy></feeds>",
    "<feeds><url>https://mirror.example/a@PLANTED</url></feeds>",
    "<!-- <feeds><url>https://mirror.example/PLANTED</url></feeds> was https://old.example/PLANTED-->",
    '<output url="https://a.example/PLANTED" token="PLANTED"><header>X-Auth PLANTED</header></output>',
    '<localfile><command>curl -H "Authorization: Bearer PLANTED" -u me:PLANTED a.example</command></localfile>',
    "<command><extra_args>--api-key PLANTED --password=PLANTED</extra_args></command>",
    "<wodle name='aws-s3'><bucket><access_key>PLANTED</access_key><secret_key>PLANTED</secret_key></bucket></wodle>",
    "<github><api_auth><api_token>PLANTED<!-- PLANTED -->PLANTED</api_token></api_auth></github>",
    r"<office365><client_secret note='>'>PLANTED\<PLANTED</client_secret></office365>",
    "<fluent-forward><Password>PLANTED</Password><shared_key\n>\nPLANTED\n</shared_key ></fluent-forward>",
    "<output token='PLANTED'/><output><headers><a>PLANTED</a><b value='PLANTED'/></headers></output>",
    '<labels><label key="vault.token">PLANTED</label><label key="a">https://a.example/PLANTED</label></labels>',
    "<localfile><command>a --password &quot;b PLANTED&quot; https:&#47;/a.example/PLANTED</command></localfile>",
    "<localfile><command>mysql -u a -pPLANTED; sshpass -p PLANTED a --token  'b PLANTED'</command></localfile>",
    """<localfile><command>AWS_SECRET_ACCESS_KEY=PLANTED a -d '{"token": "PLANTED"}'</command></localfile>""",
    "<localfile><command>curl -H 'Authorization: Splunk PLANTED' --user=a:PLANTED</command></localfile>",
    "<localfile><command>backup.sh -v PLANTED</command></localfile>",
    "<syscheck><prefilter_cmd>A=PLANTED b</prefilter_cmd></syscheck>",
    "<command><extra_args>PLANTED</extra_args></command>",
    "<a>-----BEGIN PRIVATE KEY-----\nPLANTED\n-----END PRIVATE KEY-----</a>",
    "<!-- <a token='PLANTED'> --><!-- the old password was PLANTED -->",
    '<labels><label key="dbPassword">PLANTED</label><label key="DBPASSWORD">PLANTED</label></labels>',
    '<app accessToken="PLANTED"><clientSecret>PLANTED</clientSecret><sharedKey>PLANTED</sharedKey></app>',
    '<app passPhrase="PLANTED"><passPhrase>PLANTED</passPhrase><PassWd>PLANTED</PassWd></app>',
    '<add key="password" value="PLANTED"/><property name="api.key">PLANTED</property>',
]


@pytest.mark.parametrize("section", SECRET_SECTIONS)
def test_secrets_in_urls_attributes_and_commands_are_masked(section: str) -> None:
    text = f"<ossec_config>{section}</ossec_config>"
    shown = mask_configuration(text)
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


def test_masking_keeps_the_layout_and_plain_comments() -> None:
    text = "<?xml version='1.0'?>\r\n<a b='c'><!-- Web -->\n <d/><e>x && \\<y></e>\n <key>%s</key>\n</a>\n"
    assert mask_configuration(text % "PLANTED") == text % "*****"


def test_a_file_whose_text_and_tree_disagree_is_not_shown() -> None:
    with pytest.raises(ConfigError):
        mask_configuration("<a<!-- b --> token='PLANTED'></a>")
