"""The query language: both dialects, its errors, and properties against a small evaluator."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.api.http.errors import to_api_error
from garrison.api.http.listing import ListOptions, ListShape, filter_by_query_and_search
from garrison.core.errors import Refused
from garrison.query import list_filter
from garrison.query.checks import FieldKind
from garrison.query.evaluator import make_item_predicate
from garrison.query.syntax import (
    ARRAY_LIST,
    DATABASE_LIST,
    AndCondition,
    Clause,
    Condition,
    Dialect,
    OrCondition,
)

AT = datetime(2026, 3, 10, 12, tzinfo=UTC)
FIELDS = {
    "id": FieldKind.NUMBER,
    "name": FieldKind.TEXT,
    "os.name": FieldKind.TEXT,
    "group": FieldKind.MANY,
    "version": FieldKind.VERSION,
    "lastKeepAlive": FieldKind.DATE,
}
ITEM: dict[str, Any] = {
    "id": "004",
    "name": "Mail-GW",
    "os.name": "Debian",
    "group": ["default", "mail"],
    "version": "Wazuh v4.14.7",
    "lastKeepAlive": "2026-03-10T08:15:30+00:00",
}


def asked(text: str, item: dict[str, Any] = ITEM, *, is_database: bool = True) -> bool:
    dialect = DATABASE_LIST if is_database else ARRAY_LIST
    return matches(list_filter.parse_q_parameter(text, dialect), item, dialect)


def matches(node: Condition, item: dict[str, Any], dialect: Dialect) -> bool:
    return make_item_predicate(
        node, list_filter.make_clause_compiler(FIELDS, dialect, AT), lambda name: lambda row: row.get(name)
    )(item)


@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        ("id=004", True),
        ("id=4", True),
        ("id<10", True),
        ("id>10", False),
        ("name=mail-gw", True),
        ("name~AIL", True),
        ("name!=other", True),
        ("os.name=debian", True),
        ("group=MAIL", True),
        ("group!=web", True),
        ("group!=mail", False),
        ("group~efau", True),
        ("version=4.14.7", True),
        ("version=wazuh v4.14.7", True),
        ("version<4.14.10", True),
        ("version>4.9", True),
        ("lastKeepAlive<1d", True),
        ("lastKeepAlive>1d", False),
        ("lastKeepAlive>2026-03-09", True),
        ("lastKeepAlive<2026-03-10 09:00:00", True),
        ("lastKeepAlive=2026-03-10T08:15:30Z", True),
        ("name=null", False),
        ("name!=null", True),
        ("(id=9,name~mail);group=default", True),
        ("id=9,name~mail;group=web", False),
        ("((id=4))", True),
        ("name=[a;b]", False),
        ("name='; DROP TABLE agents;--", None),
    ],
)
def test_a_q_filter_on_a_database_list_matches_expected_rows_or_raises_1407_if_invalid(
    text: str, wanted: bool | None
) -> None:
    if wanted is None:
        with pytest.raises(Refused) as error:
            asked(text)
        assert error.value.code == 1407
    else:
        assert asked(text) is wanted


def test_a_missing_field_equals_null_and_fails_other_comparisons() -> None:
    bare = {"id": "009"}
    assert asked("name=null", bare) and asked("group=null", bare)
    assert not asked("name!=x", bare) and not asked("group!=x", bare) and not asked("version<9.9.9", bare)


@pytest.mark.parametrize(
    ("text", "wanted"),
    [
        ("name=Mail-GW", True),
        ("name=mail-gw", False),
        ("group=mail", True),
        ("group!=mail", False),
        ("group!=web", True),
        ("group~ai", True),
        ("name~GW;id=004", True),
        ("name~xx,id=004", True),
    ],
)
def test_a_q_filter_on_an_in_memory_list_matches_the_expected_rows(text: str, wanted: bool) -> None:
    assert asked(text, is_database=False) is wanted


@pytest.mark.parametrize(
    ("text", "is_database", "code"),
    [
        ("name", True, 1407),
        ("name=", True, 1407),
        ("=x", True, 1407),
        ("name=x;", True, 1407),
        ("(name=x", True, 1407),
        ("name=x)", True, 1407),
        ("(name=x)", False, 1407),
        ("()", True, 1407),
        ("(" * 40 + "name=x" + ")" * 40, True, 1407),
        (";".join(["name=x"] * 500), True, 1407),
        ("nothing=x", True, 1408),
        ("nothing=x", False, 1408),
        ("group<x", True, 1409),
        ("id>=4", True, 1409),
        ("id<=4", True, 1409),
        ("name==x", True, 1409),
        ("name!~x", True, 1409),
        ("id=>4", True, 1409),
        ("id<>4", True, 1409),
        ("name=~x", True, 1409),
        ("id>=4", False, 1407),
        ("name==x", False, 1407),
        ("name=x AND id=4", True, 1407),
        ("name=x or id=4", False, 1407),
        ("lastKeepAlive<soon", True, 1412),
        ("lastKeepAlive<2026-13-40", True, 1412),
        ("na%me=x", True, 1407),
        ("name space=x", True, 1407),
    ],
)
def test_an_invalid_query_gives_status_400_with_its_code(text: str, is_database: bool, code: int) -> None:
    with pytest.raises(Refused) as error:
        asked(text, is_database=is_database)
    assert (to_api_error(error.value).status, error.value.code) == (400, code)


names = st.sampled_from(sorted(FIELDS))
values = st.text("abcXYZ 0123456789.-_'\"%$", min_size=1, max_size=8)
leaves = st.builds(Clause, field=names, op=st.sampled_from(["=", "!=", "~"]), value=values)


@given(
    st.sets(st.integers(0, 6)),
    st.sampled_from(["=", "!=", "<", ">", "~"]),
    st.sampled_from(["0", "3", "2.5", "9"]),
)
def test_fast_path_for_id_comparisons_returns_same_rows_as_the_general_evaluator(
    ids: set[int], op: str, value: str
) -> None:
    items, text = [{"id": f"{number:03}"} for number in sorted(ids)], f"id{op}{value}"
    shape: ListShape[dict[str, Any]] = ListShape(
        fields=FIELDS, read=dict.get, build=dict, ident="id", is_database=True
    )
    assert list(filter_by_query_and_search(items, ListOptions(q=text), shape, AT)) == [
        item for item in items if asked(text, item)
    ]


def _groups(inner: st.SearchStrategy[Condition]) -> st.SearchStrategy[Condition]:
    parts = st.lists(inner, min_size=2, max_size=3).map(tuple)
    return st.one_of(st.builds(AndCondition, parts=parts), st.builds(OrCondition, parts=parts))


trees: st.SearchStrategy[Condition] = st.recursive(leaves, _groups, max_leaves=8)


def written(node: Condition) -> str:
    if isinstance(node, Clause):
        return f"{node.field}{node.op}{node.value}"
    sep = ";" if isinstance(node, AndCondition) else ","
    return sep.join(
        written(part) if isinstance(part, Clause) else f"({written(part)})" for part in node.parts
    )


@given(trees)
def test_a_query_tree_formatted_as_text_parses_back_to_the_same_tree(node: Condition) -> None:
    assert list_filter.parse_q_parameter(written(node), DATABASE_LIST) == node


rows = st.fixed_dictionaries({"name": st.one_of(st.none(), values), "os.name": values})
texts = st.recursive(
    st.builds(
        Clause,
        field=st.sampled_from(["name", "os.name"]),
        op=st.sampled_from(["=", "!=", "~", "<", ">"]),
        value=values,
    ),
    _groups,
    max_leaves=6,
)


def plainly(node: Condition, row: dict[str, Any]) -> bool:
    """A minimal evaluator for queries."""
    if not isinstance(node, Clause):
        return (all if isinstance(node, AndCondition) else any)(plainly(part, row) for part in node.parts)
    found, wanted = row[node.field], node.value
    if found is None:
        return (node.value == "null") if node.op == "=" else False
    if wanted == "null" and node.op in ("=", "!="):
        return node.op == "!="
    found, wanted = found.lower(), wanted.lower()
    return {
        "=": found == wanted,
        "!=": found != wanted,
        "~": wanted in found,
        "<": found < wanted,
        ">": found > wanted,
    }[node.op]


@given(texts, rows)
def test_query_evaluator_agrees_with_a_naive_reference_implementation(
    node: Condition, row: dict[str, Any]
) -> None:
    assert matches(node, row, DATABASE_LIST) is plainly(node, row)


@given(st.text(max_size=200), st.booleans())
def test_arbitrary_query_text_is_either_parsed_or_rejected_with_400(text: str, is_database: bool) -> None:
    try:
        asked(text, is_database=is_database)
    except Refused as error:
        assert to_api_error(error).status == 400
