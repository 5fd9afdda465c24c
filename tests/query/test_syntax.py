"""The parser of searches: trees, and errors with their position."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.console.alerts.rows import build_equality_query
from garrison.query.checks import compile_alert_query_clause, parse_record_query
from garrison.query.evaluator import make_value_predicate
from garrison.query.syntax import Clause, QueryError


@pytest.mark.parametrize(
    ("text", "same"),
    [
        ("a=1 AND b=2", "a=1;b=2"),
        (" a = 1  or  b = 2 and c=3 ", "a=1,(b=2;c=3)"),
        ("NOT a=1 AND b=2", "(NOT (a=1));b=2"),
        ("a=1 AND(b=2 OR c=3)", "a=1;(b=2,c=3)"),
        ("a=x and not (b=2)", "a=x;NOT b=2"),
        ("not=1 AND order = 2", "not=1;order=2"),
        ("a~login and logout", "a~'login and logout'"),
        ("a=12 (bookworm)", 'a="12 (bookworm)"'),
        ("a='it''s'", 'a="it\'s"'),
    ],
)
def test_equivalent_query_notations_parse_to_the_same_syntax_tree(text: str, same: str) -> None:
    assert parse_record_query(text) == parse_record_query(same)


@pytest.mark.parametrize(
    ("text", "position"),
    [
        ("a==1", 2),
        ("a=>1", 2),
        ("a<>1", 2),
        ("a!~1", 2),
        ("a=~1", 2),
        ("a> =1", 4),
        ("a:1", 2),
        ("a IN (1)", 3),
        ("a=1 b=2", 5),
        ("a=1 && b=2", 8),
        ("a=1||b=2", 4),
        ("a=1 AND", 8),
        ("a=1 OR 2", 9),
        ("a=1 or 2", 3),
        ("a=1 NOT b=2", 5),
        ("a=1 AND AND b=2", 13),
        ("(a=1", 5),
        ("a=1)", 4),
        ('a="x', 3),
        ('a="x"y', 6),
        ("a=10.0.0.0/33", 3),
        ("a~10.0.0.0/8", 3),
        ("b=1;rule.level>=high", 5),
        ("timestamp>yesterday", 1),
        ("NOT " * 17 + "a=1", 68),
    ],
)
def test_a_syntax_error_is_reported_with_its_position(text: str, position: int) -> None:
    with pytest.raises(QueryError, match=f"^at character {position} of the query: "):
        parse_record_query(text)


@given(st.lists(st.sampled_from([*"a1 =<>!~()[];,*?'\"\\/:", " AND ", " or ", "NOT ", "::1"])).map("".join))
def test_arbitrary_text_parses_or_raises_a_query_error_with_a_position(text: str) -> None:
    try:
        parse_record_query(text)
    except QueryError as error:
        assert str(error).startswith("at character ")


@given(st.text("a*?'\"\\ ;,()=é", min_size=1) | st.sampled_from(["null", "a or b", "10.0.0.0/99"]))
def test_generated_equality_query_matches_only_the_exact_value(value: str) -> None:
    clause = parse_record_query(build_equality_query("a", value))
    assert isinstance(clause, Clause)
    test = make_value_predicate(compile_alert_query_clause(clause))
    assert test(value) and not test(f"{value}x") and not test(None)
