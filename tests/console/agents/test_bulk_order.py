"""The agents that an order affects, and its API call."""

from __future__ import annotations

from urllib.parse import urlencode

import pytest

from garrison.console.agents.bulk_order import parse_bulk_action_form, plan_bulk_action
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
def test_planning_a_bulk_action_splits_the_selected_agents_into_affected_and_skipped(
    act: str, group: str, with_active: bool, text: str
) -> None:
    found = plan_bulk_action(act, AGENTS, group=group, with_active=with_active)
    assert found.order.text == text
    assert len(found.affected) + len(found.skipped) == len(AGENTS)
    assert parse_bulk_action_form(FormFields(urlencode(found.order.fields))) == found.order


def test_long_agent_id_list_is_truncated_for_display_but_complete_in_the_api_query() -> None:
    order = plan_bulk_action(
        "restart", [{"id": f"{number:03}", "status": "active"} for number in range(1, 40)]
    ).order
    assert order.text.endswith("012…") and len(order.build_query_parameters()["agents_list"].split(",")) == 39


def test_a_bulk_action_on_thousands_of_agents_is_split_into_api_calls_of_1000_agents() -> None:
    agents = [{"id": f"{number:03}", "status": "active"} for number in range(1, 3006)]
    order = plan_bulk_action("restart", agents).order
    assert parse_bulk_action_form(FormFields(urlencode(order.fields))) == order
    parts = list(order.split_into_batches())
    assert [len(part.ids) for part in parts] == [1000, 1000, 1000, 5]
    assert [each for part in parts for each in part.ids] == list(order.ids)


@pytest.mark.parametrize(
    "form", [{}, {"act": "restart"}, {"act": "explode", "ids": "001"}, {"act": "delete", "ids": ","}]
)
def test_parse_bulk_form_returns_none_for_an_invalid_command(form: dict[str, str]) -> None:
    assert parse_bulk_action_form(FormFields(urlencode(form))) is None
