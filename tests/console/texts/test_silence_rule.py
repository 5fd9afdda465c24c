"""The written rules, run by the real analysis."""

from __future__ import annotations

import pytest

from garrison.console.texts.silence_rule import (
    SILENCE_RULE_IDS,
    SilenceScope,
    find_free_rule_id,
    render_silence_rule,
)
from tests.analysis.lab import Lab, child

SEVERE = f'<group name="g,">{child(101, "<match>severe</match>")}</group>'


def lab_with(reason: str = "", **scope: str) -> Lab:
    text = render_silence_rule(119000, 100, SilenceScope(**scope), reason)
    lab = Lab(SEVERE + text.encode().decode("latin-1"), is_log_test=False)
    assert not lab.program.warnings
    return lab


def test_silencing_a_rule_for_one_host_keeps_alerts_of_other_hosts_and_higher_level_rules() -> None:
    lab = lab_with(host="agent001")
    assert not lab.analyze("noise", agent="001").is_alert
    assert lab.analyze("noise", agent="0011").is_alert
    assert lab.id("severe", agent="001") == 101


def test_silence_rule_applies_only_if_both_address_and_user_match() -> None:
    lab = lab_with(address="10.0.0.9/24", user="a.b")
    pairs = [("10.0.0.1", "a.b"), ("10.0.1.1", "a.b"), ("10.0.0.1", "axb")]
    assert lab.ids(*(f'{{"srcip":"{ip}","dstuser":"{user}"}}' for ip, user in pairs)) == [119000, 100, 100]


@pytest.mark.parametrize("text", ["/var/log/a.log", "C:\\日志\\", "x|.*", "</rule><!-- $VAR $(a) &amp;\n"])
def test_special_characters_in_log_values_match_literally(text: str) -> None:
    lab = lab_with(text, location=text)
    assert lab.id("a", location=text) == lab.id("a", location=text, agent="001") == 119000
    assert lab.id("a", location=f"x{text}") == 100


@pytest.mark.parametrize("address", ["any", "!10.0.0.1", "10.0.0.1</srcip>"])
def test_creating_a_silence_rule_for_an_invalid_ip_address_raises_value_error(address: str) -> None:
    with pytest.raises(ValueError, match="does not appear"):
        lab_with(address=address)


def test_new_silence_rule_gets_an_id_unused_in_both_the_file_and_the_ruleset() -> None:
    assert find_free_rule_id('<rule id="119000" level="1">', [119001]) == 119002
    assert find_free_rule_id("", SILENCE_RULE_IDS) is None
