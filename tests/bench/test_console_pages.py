"""The requested console pages, and the check of the answers."""

from __future__ import annotations

import pytest

from garrison.bench.console_pages import PAGES, PageAnswer, find_page_error, find_topic_entry, list_page_paths

LINKS = '<a href="/nodes/">x</a> <a href="/nodes/a%20b">a b</a> <a href="/agents/selected"> <a href="/agents/007">'


def test_topics_come_from_links() -> None:
    assert find_topic_entry("node", LINKS) == "a%20b"
    assert find_topic_entry("agent", LINKS) == "007"
    assert find_topic_entry("group", LINKS) is None


def test_pages_without_a_topic_are_omitted() -> None:
    whole = list_page_paths({"node": "n1", "group": "default", "agent": "001", "rule": "5710"}, 100_000)
    assert len(whole) == len(PAGES)
    assert not any("{" in path for path in whole)
    assert "/agents?offset=99950" in whole
    assert {"/nodes/n1", "/groups/default", "/agents/001", "/rules/5710"} <= set(whole)
    bare = list_page_paths({}, 1)
    assert "/agents?offset=0" in bare
    assert len(bare) == len(PAGES) - 7


@pytest.mark.parametrize(
    ("status", "text", "fault"),
    [
        (200, '<p class="unknown">There is no data for this period yet.</p>', None),
        (200, 'a <p class="unknown">Not available now: it&#39;s away</p>', "Not available now: it's away"),
        (303, "", "status 303"),
        (429, "Too many calls", "status 429"),
    ],
)
def test_a_bad_page_response_is_reported_as_a_problem(status: int, text: str, fault: str | None) -> None:
    assert find_page_error(PageAnswer(status, text, 0.1, len(text))) == fault
