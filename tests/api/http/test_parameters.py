"""Parameters: refused values and their error texts."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.api.http import formats
from garrison.api.http.errors import ApiError
from garrison.api.http.parameters import (
    PRETTY,
    WAIT,
    BodyMember,
    Parameter,
    build_list_parameters,
    parse_body,
    parse_list_options,
    parse_query_parameters,
)

IDS = Parameter(name="agents_list", form=formats.AGENT_ID, is_list=True)
STATUS = Parameter(name="status", choices=("active", "disconnected"), is_list=True)
ALL = (PRETTY, WAIT, IDS, STATUS, *build_list_parameters())


def test_parameters_are_parsed_and_missing_ones_get_defaults() -> None:
    values = parse_query_parameters(
        ALL, [("agents_list", "001,002"), ("PRETTY".lower(), "True"), ("Status", "ACTIVE")]
    )
    assert values["agents_list"] == ("001", "002") and values["pretty"] is True
    assert values["status"] == ("active",) and values["limit"] == 500
    assert parse_list_options(values).limit == 500


def test_repeated_query_parameter_is_parsed_as_a_list() -> None:
    assert parse_query_parameters(ALL, [("agents_list", "001"), ("agents_list", "002")])["agents_list"] == (
        "001",
        "002",
    )


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("agents_list", "1"),
        ("agents_list", "001,,002"),
        ("agents_list", ""),
        ("agents_list", "all"),
        ("agents_list", "['001']"),
        ("pretty", "yes"),
        ("limit", "0"),
        ("limit", "100001"),
        ("limit", "text"),
        ("limit", "١"),
        ("offset", "-1"),
        ("sort", "na*me"),
        ("search", "a;b"),
        ("search", "a|b"),
        ("select", "a'b"),
        ("status", "gone"),
        ("unknown", "x"),
        ("q", ""),
        ("offset", "9" * 50),
        ("q", "a=\0"),
    ],
)
def test_an_invalid_parameter_gives_status_400_with_its_name(name: str, value: str) -> None:
    with pytest.raises(ApiError) as error:
        parse_query_parameters(ALL, [(name, value)])
    assert (error.value.status, error.value.code) == (400, 0) and name in error.value.detail
    assert "error" not in error.value.build_response_body()


def test_conflicting_or_missing_query_parameters_fail_and_lenient_mode_accepts_python_lists() -> None:
    assert parse_query_parameters(ALL, [("limit", "2"), ("limit", "2")])["limit"] == 2
    with pytest.raises(ApiError, match="several values"):
        parse_query_parameters(ALL, [("limit", "1"), ("limit", "2")])
    with pytest.raises(ApiError, match="missing"):
        parse_query_parameters([Parameter(name="agents_list", form=formats.AGENT_ID, required=True)], [])
    lenient = frozenset({"unknown-query", "list-repr"})
    assert parse_query_parameters(ALL, [("x", "y"), ("agents_list", "['001', '002']")], lenient)[
        "agents_list"
    ] == (
        "001",
        "002",
    )


@pytest.mark.parametrize(
    ("form", "good", "bad"),
    [
        (formats.GROUP, ["web", "a.b-c_d", "..."], ["", ".", "..", "all", "a/b", "a b", "x" * 256]),
        (formats.XML_NAME, ["local_rules.xml"], ["../x.xml", "x.xml.bak", "x", ".xml", "a/b.xml", "ä.xml"]),
        (formats.LIST_NAME, ["audit-keys"], ["a.b", "a/b", ""]),
        (
            formats.RULESET_DIR,
            ["etc/rules", "ruleset/decoders", "etc/lists/amazon"],
            ["etc/rules/../x", "/etc/rules", "etc", "etc/shared", "etc/rulesx"],
        ),
        (formats.TIMEFRAME, ["7d", "0s", "12"], ["7w", "-1d", "d", "1 d"]),
        (formats.KEY, ["a" * 64], ["a" * 63, "a" * 65, "-" * 64]),
        (formats.FILE_NAME, ["agent.conf", "a b.txt"], ["..", "a/b", "a\\b", "a\0b", "..."]),
        (formats.PATH, ["/var/log/x", "C:\\a b"], ["/a/../b", "a;b", "a$b"]),
    ],
)
def test_each_parameter_format_validator_accepts_valid_and_rejects_invalid_values(
    form: formats.ValueFormat, good: list[str], bad: list[str]
) -> None:
    assert all(form.matches(each) for each in good) and not any(form.matches(each) for each in bad)


@given(st.text(max_size=60))
def test_file_name_formats_reject_path_traversal(text: str) -> None:
    for form in (formats.XML_NAME, formats.LIST_NAME, formats.FILE_NAME, formats.GROUP):
        if form.matches(text):
            assert "/" not in text and "\\" not in text and text not in (".", "..") and "\0" not in text
    if formats.RULESET_DIR.matches(text):
        assert ".." not in text and text.startswith(("etc/", "ruleset/"))


def test_a_request_body_is_rejected_if_its_fields_violate_the_declared_schema() -> None:
    members = [
        BodyMember(name="name", required=True, maximum=5),
        BodyMember(name="force", kind="object"),
        BodyMember(name="n", kind="integer"),
    ]
    assert parse_body(members, {"name": "web"}) == {"name": "web"}
    for wrong in (
        [],
        None,
        {},
        {"name": 3},
        {"name": "toolong"},
        {"name": "a", "x": 1},
        {"name": "a", "n": True},
    ):
        with pytest.raises(ApiError):
            parse_body(members, wrong)
    assert parse_body(members, {"name": "a", "x": 1}, allows_extra_fields=True) == {"name": "a"}
