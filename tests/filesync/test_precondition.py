"""Conditions of an upload about the file that it replaces."""

from __future__ import annotations

import pytest

from garrison.filesync.precondition import ABSENT, PRESENT, is_precondition_met, parse_precondition

ONE, TWO = "1" * 64, "a" * 64


@pytest.mark.parametrize(
    ("headers", "met_by"),
    [
        ({}, {ONE, TWO, None}),
        ({"if-match": f'"{ONE}"'}, {ONE}),
        ({"if-match": f'"{ONE}" , "{TWO}"'}, {ONE, TWO}),
        ({"if-match": "*"}, {ONE, TWO}),
        ({"if-none-match": " * "}, {None}),
        ({"if-match": f'W/"{ONE}"'}, {ONE}),
        ({"if-match": ""}, set()),
        ({"if-match": f'"{ONE}0", "x"'}, set()),
        ({"if-none-match": "*", "if-match": "*"}, set()),
        ({"if-match": '""'}, set()),
        ({"if-match": f'"{ABSENT}", "{PRESENT}", "*", "-"'}, set()),
    ],
)
def test_if_match_and_if_none_match_headers_are_checked_against_the_current_file_digest(
    headers: dict[str, str], met_by: set[str | None]
) -> None:
    assert {
        each for each in (ONE, TWO, None) if is_precondition_met(parse_precondition(headers), each)
    } == met_by


def test_an_invalid_precondition_header_is_refused() -> None:
    with pytest.raises(ValueError, match="If-None-Match"):
        parse_precondition({"if-none-match": f'"{ONE}"'})
