"""The requested console pages, and the check of the answers."""

from __future__ import annotations

import pytest

from garrison.bench.console_pages import (
    PAGES,
    PageAnswer,
    find_first_linked_id,
    find_page_error,
    list_page_paths,
)

LINKS = '<a href="/nodes/">x</a> <a href="/nodes/a%20b">a b</a> <a href="/agents/selected"> <a href="/agents/007">'


def test_node_and_agent_ids_are_extracted_from_page_links() -> None:
    assert find_first_linked_id("node", LINKS) == "a%20b"
    assert find_first_linked_id("agent", LINKS) == "007"
    assert find_first_linked_id("group", LINKS) is None


def test_detail_pages_are_omitted_when_no_node_group_agent_or_rule_id_is_known() -> None:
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
def test_find_page_error_returns_a_message_for_a_failed_console_page_response(
    status: int, text: str, fault: str | None
) -> None:
    assert find_page_error(PageAnswer(status, text, 0.1, len(text))) == fault
