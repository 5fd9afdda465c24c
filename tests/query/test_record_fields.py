"""Fields of alerts whose comparison differs from that of a plain text."""

from __future__ import annotations

import pytest

from garrison.history.search.match import build_record_predicate
from garrison.query.checks import parse_record_query
from garrison.query.syntax import QueryError


@pytest.mark.parametrize(
    ("user", "is_found"),
    [
        ("Alice", True),
        ("HOST\\alice", True),
        ("alice@example.org", True),
        ("malice", False),
        ("alice\\bob", False),
    ],
)
def test_related_user_query_matches_the_user_name_regardless_of_its_domain(user: str, is_found: bool) -> None:
    alert = {"data": {"dstuser": user}}
    assert build_record_predicate(parse_record_query("related.user=alice"))(alert) is is_found
    assert build_record_predicate(parse_record_query("related.user!=alice"))(alert) is not is_found


def test_timestamp_equality_with_a_date_only_value_is_rejected_with_a_range_hint() -> None:
    with pytest.raises(QueryError, match="write timestamp>=2026-12-25 AND"):
        parse_record_query("timestamp=2026-12-25")
