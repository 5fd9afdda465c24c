"""The agents that an order affects, and its API call."""

from __future__ import annotations

from urllib.parse import urlencode

import pytest

from garrison.console.agents.bulk_order import parse_bulk_form, plan
from garrison.console.visit import FormFields

AGENTS = [
    {"id": "001", "status": "active", "group": ["default", "web"]},
    {"id": "002", "status": "disconnected", "group": ["default"]},
    {"id": "003", "status": "never_connected"},
]


@pytest.mark.parametrize(
    ("act", "group", "with_active", "text"),
    [
        ("restart", "", False, "PUT /agents/restart?agents_list=001"),
        ("reconnect", "", False, "PUT /agents/reconnect?agents_list=001"),
        ("assign", "web", False, "PUT /agents/group?agents_list=002,003&group_id=web"),
        ("unassign", "web", False, "DELETE /agents/group?agents_list=001&group_id=web"),
        (
            "delete",
            "",
            False,
            "DELETE /agents?agents_list=002,003&status=disconnected,never_connected&older_than=0s",
        ),
        (
            "delete",
            "",
            True,
            "DELETE /agents?agents_list=001,002,003&status=active,disconnected,never_connected&older_than=0s",
        ),
    ],
)
def test_a_bulk_command_names_its_affected_and_skipped_agents(
    act: str, group: str, with_active: bool, text: str
) -> None:
    found = plan(act, AGENTS, group=group, with_active=with_active)
    assert found.order.text == text
    assert len(found.affected) + len(found.skipped) == len(AGENTS)
    assert parse_bulk_form(FormFields(urlencode(found.order.fields))) == found.order


def test_many_ids_are_shortened_in_the_text_but_not_in_the_query() -> None:
    order = plan("restart", [{"id": f"{number:03}", "status": "active"} for number in range(1, 40)]).order
    assert order.text.endswith("012…") and len(order.query()["agents_list"].split(",")) == 39


def test_a_large_bulk_command_is_split_into_several_calls() -> None:
    agents = [{"id": f"{number:03}", "status": "active"} for number in range(1, 3006)]
    order = plan("restart", agents).order
    assert parse_bulk_form(FormFields(urlencode(order.fields))) == order
    parts = list(order.parts())
    assert [len(part.ids) for part in parts] == [1000, 1000, 1000, 5]
    assert [each for part in parts for each in part.ids] == list(order.ids)


@pytest.mark.parametrize(
    "form", [{}, {"act": "restart"}, {"act": "explode", "ids": "001"}, {"act": "delete", "ids": ","}]
)
def test_a_form_without_a_valid_command_gives_none(form: dict[str, str]) -> None:
    assert parse_bulk_form(FormFields(urlencode(form))) is None
