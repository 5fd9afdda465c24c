"""Conflicts between the groups of an agent."""

from __future__ import annotations

import pytest

from garrison.console.texts.group_conf import OptionConflict, find_conflicting_group_options


def conf(inner: str, conditions: str = "") -> str:
    return f"<agent_config{conditions}>{inner}</agent_config>\n"


SIZE = "<client_buffer><queue_size>{}</queue_size></client_buffer>"
FILE = "<localfile><location>/var/log/{}</location></localfile>"


def test_an_option_with_different_values_in_two_groups_conflicts() -> None:
    texts = {
        "default": conf(SIZE.format(5000)),
        "web": conf(SIZE.format(9000)),
        "db": conf(SIZE.format(9000)),
    }
    assert find_conflicting_group_options(texts) == [
        OptionConflict("client_buffer/queue_size", ("default", "web", "db"))
    ]


@pytest.mark.parametrize(
    ("first", "second"),
    [
        (conf(SIZE.format(1)), conf(SIZE.format(" 1 "))),
        (conf(FILE.format("a")), conf(FILE.format("b"))),
        (conf(SIZE.format(1), ' os="Linux"'), conf(SIZE.format(2), ' os="Windows"')),
        (conf(SIZE.format(1)), "<agent_config><broken"),
        (conf(SIZE.format(1)), ""),
        ("<a>" * 5000, conf(SIZE.format(2))),
        ('<!DOCTYPE x [<!ENTITY a "b">]>' + conf(SIZE.format("&a;")), conf(SIZE.format(2))),
    ],
)
def test_repeatable_options_and_invalid_xml_are_not_reported_as_conflicts_between_groups(
    first: str, second: str
) -> None:
    assert find_conflicting_group_options({"default": first, "web": second}) == []


def test_a_plain_ampersand_hides_no_conflict() -> None:
    text = "<agent_config><localfile><command>id 2>&1; id</command></localfile><a>{}</a></agent_config>"
    conflicts = find_conflicting_group_options({"one": text.format(1), "two": text.format(2)})
    assert conflicts == [OptionConflict("a", ("one", "two"))]
