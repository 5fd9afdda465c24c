"""Pages of lists: searching, sorting, selecting, distinct rows."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.api.http.errors import ApiError
from garrison.api.http.listing import ListOptions, ListPage, build_list_page, build_list_shape
from garrison.core.errors import Refused

AT = datetime(2026, 3, 10, tzinfo=UTC)
ROWS: list[dict[str, Any]] = [
    {"name": "web", "count": 10, "os": {"name": "debian"}},
    {"name": "mail", "count": 9, "os": {"name": "windows"}},
    {"name": "Default", "count": 9, "os": {"name": "debian"}},
]
SHAPE = build_list_shape(["name", "os.name"], id_field="name", default_sort="name", numeric_fields=["count"])


def page(**options: Any) -> ListPage:
    return build_list_page(ROWS, ListOptions(**options), SHAPE, AT)


def names(found: ListPage) -> list[str]:
    return [item["name"] for item in found.items]


def test_rows_are_sorted_by_the_given_fields_and_directions() -> None:
    assert names(page()) == ["Default", "mail", "web"]
    assert names(page(sort="-name")) == ["web", "mail", "Default"]
    assert names(page(sort="+count,name")) == ["Default", "mail", "web"]
    assert names(page(sort="os.name,count")) == ["Default", "web", "mail"]


def test_offset_and_limit_return_one_page_with_the_total_count_of_all_rows() -> None:
    assert (names(page(offset=1, limit=1)), page(offset=1, limit=1).total) == (["mail"], 3)
    assert page(offset=10) == ListPage([], 3)
    assert page(offset=1 << 64) == ListPage([], 3)


def test_search_ignores_case_and_can_be_negated() -> None:
    assert names(page(search="DEBIAN")) == ["Default", "web"]
    assert names(page(search="-debian")) == ["mail"]
    assert page(search="'; DROP TABLE").items == []


def test_select_returns_only_the_named_fields() -> None:
    assert page(select=("os.name",), limit=1).items == [{"name": "Default", "os": {"name": "debian"}}]
    assert page(select=("os",), limit=1).items == [{"name": "Default", "os": {"name": "debian"}}]
    assert page(select=("os.name",), distinct=True).items == [
        {"os": {"name": "debian"}},
        {"os": {"name": "windows"}},
    ]


@pytest.mark.parametrize(
    ("options", "code"), [({"sort": "age"}, 1403), ({"select": ("age",)}, 1724), ({"q": "age=3"}, 1408)]
)
def test_an_unknown_field_in_list_options_raises_the_matching_api_error_code(
    options: dict[str, Any], code: int
) -> None:
    with pytest.raises((ApiError, Refused)) as error:
        page(**options)
    assert error.value.code == code
    with pytest.raises((ApiError, Refused)):
        build_list_page([], ListOptions(**options), SHAPE, AT)


@given(st.integers(0, 50), st.integers(1, 50), st.integers(0, 40))
def test_consecutive_pages_return_every_row_exactly_once(offset: int, limit: int, size: int) -> None:
    rows = [{"name": f"{number:03}"} for number in range(size)]
    shape = build_list_shape(["name"], default_sort="name")
    found: list[Any] = []
    for begin in range(offset, size, limit):
        found += build_list_page(rows, ListOptions(offset=begin, limit=limit), shape, AT).items
    assert found == rows[offset:]
