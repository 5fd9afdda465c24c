"""One query as fields and as a line."""

from __future__ import annotations

from urllib.parse import urlencode

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.console.agents.filter import API_FIELD_NAMES, parse_agent_filter
from garrison.console.visit import FormFields
from garrison.query import list_filter as api_query
from garrison.query.syntax import DATABASE_LIST, iter_clauses


def seen(**given: str) -> tuple[dict[str, str], str, str]:
    found = parse_agent_filter(FormFields(urlencode(given)))
    return {name: value for name, value in found.fields.items() if value}, found.rest, found.line


@pytest.mark.parametrize(
    ("given", "fields", "rest", "line"),
    [
        ({}, {}, "", ""),
        (
            {"status": "active", "group": "web"},
            {"status": "active", "group": "web"},
            "",
            "status=active;group=web",
        ),
        ({"q": "group=web;name~gw"}, {"group": "web"}, "name~gw", "group=web;name~gw"),
        ({"q": "version<4.14.0"}, {"version": "<4.14.0"}, "", "version<4.14.0"),
        ({"q": "version=Wazuh v4.14.7"}, {"version": "Wazuh v4.14.7"}, "", "version=Wazuh v4.14.7"),
        ({"q": "lastKeepAlive>1d"}, {"seen": "1d"}, "", "lastKeepAlive>1d"),
        ({"q": "lastKeepAlive>2d"}, {}, "lastKeepAlive>2d", "lastKeepAlive>2d"),
        ({"q": "status!=active"}, {}, "status!=active", "status!=active"),
        (
            {"q": "status=active,status=pending"},
            {},
            "status=active,status=pending",
            "status=active,status=pending",
        ),
        (
            {"group": "web", "q": "status=active,status=pending"},
            {"group": "web"},
            "(status=active,status=pending)",
            "group=web;(status=active,status=pending)",
        ),
        ({"group": "web", "q": "group=db"}, {"group": "web"}, "group=db", "group=web;group=db"),
        ({"synced": "not synced"}, {"synced": "not synced"}, "", "group_config_status=not synced"),
        ({"q": "name=[a;b];id>7"}, {}, "name=[a;b];id>7", "name=[a;b];id>7"),
    ],
)
def test_query_condition_is_shown_in_the_matching_form_field_if_one_exists(
    given: dict[str, str], fields: dict[str, str], rest: str, line: str
) -> None:
    assert seen(**given) == (fields, rest, line)


CLAUSES = st.sampled_from(
    [
        "status=active",
        "group=web",
        "version>4",
        "name~x",
        "(id=1,id=2)",
        "lastKeepAlive>1d",
        "node_name=n",
        "ip!=null",
    ]
)


@given(st.lists(CLAUSES, max_size=5), st.sampled_from([";", ","]))
def test_converting_an_agent_query_to_form_fields_and_back_keeps_all_its_clauses(
    parts: list[str], sign: str
) -> None:
    text = sign.join(parts)
    found = parse_agent_filter(FormFields(urlencode({"q": text})))
    again = parse_agent_filter(FormFields(found.address))
    assert (again.fields, again.line) == (found.fields, found.line)
    if text:
        both = [api_query.parse_q_parameter(each, DATABASE_LIST) for each in (text, found.line)]
        assert {repr(each) for each in iter_clauses(both[0])} == {
            repr(each) for each in iter_clauses(both[1])
        }


@given(st.text(max_size=30), st.sampled_from(sorted(API_FIELD_NAMES)))
def test_arbitrary_url_parameters_parse_into_a_filter_that_excludes_agent_000(text: str, name: str) -> None:
    found = parse_agent_filter(FormFields(urlencode({"q": text, name: text, "search": text})))
    assert found.api_parameters["q"].endswith("id!=000")
