"""The requested console pages, and the check of the answers."""

from __future__ import annotations

import pytest

from garrison.bench.console_pages import PAGES, PageAnswer, fault_of, paths, topic_in

LINKS = '<a href="/nodes/">x</a> <a href="/nodes/a%20b">a b</a> <a href="/agents/selected"> <a href="/agents/007">'


def test_topics_come_from_links() -> None:
    assert topic_in("node", LINKS) == "a%20b"
    assert topic_in("agent", LINKS) == "007"
    assert topic_in("group", LINKS) is None


def test_pages_without_a_topic_are_omitted() -> None:
    whole = paths({"node": "n1", "group": "default", "agent": "001", "rule": "5710"}, 100_000)
    assert len(whole) == len(PAGES)
    assert not any("{" in path for path in whole)
    assert "/agents?offset=99950" in whole
    assert {"/nodes/n1", "/groups/default", "/agents/001", "/rules/5710"} <= set(whole)
    bare = paths({}, 1)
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
def test_faults(status: int, text: str, fault: str | None) -> None:
    assert fault_of(PageAnswer(status, text, 0.1, len(text))) == fault
