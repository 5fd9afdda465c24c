"""The console pages that a run requests, and the check of the answers. Pure.

The subjects of pages (a node, group, agent or rule) are taken from links on the list pages, so any console can be
measured.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from html import unescape

ROWS = 50
"""Agents on one page of their list."""

TOPICS = {
    "node": ("/nodes", re.compile(r'href="/nodes/([^"/?]+)"')),
    "group": ("/groups", re.compile(r'href="/groups/([^"/?]+)"')),
    "agent": ("/agents", re.compile(r'href="/agents/(\d{3,8})"')),
    "rule": ("/rules", re.compile(r'href="/rules/(\d+)"')),
}
"""Topic -> the page with its list, and the pattern of a link to one entry."""

PAGES = (
    "/",
    "/nodes",
    "/nodes/{node}",
    "/alerts",
    "/agents",
    "/agents?sort=name",
    "/agents?sort=-lastKeepAlive",
    "/agents?sort=version",
    "/agents?status=active",
    "/agents?status=never_connected&sort=-dateAdd",
    "/agents?group={group}&sort=-name",
    "/agents/{agent}",
    "/agents?search=99",
    "/agents?search=nothing-like-it",
    "/agents?q=name~9;version!=null",
    "/agents?offset={last}",
    "/agents?sort=-name&offset={last}",
    "/agents/selected?act=restart&all=yes",
    "/hosts",
    "/hosts?match=openssl",
    "/hosts/{agent}",
    "/hosts/{agent}/packages",
    "/enroll",
    "/alerts?since=15m",
    "/groups",
    "/groups/{group}",
    "/rules",
    "/rules?sort=-level&search=password",
    "/rules/decoders",
    "/rules/lists",
    "/rules/files",
    "/rules/{rule}",
    "/logtest",
    "/failover",
    "/failover?hours=24",
    "/drift",
    "/journal",
    "/account",
    "/alerts?text=root&level=5",
)
"""Pages with alert searches are not neighbors, because the node prepares a new search process after each one."""

_UNKNOWN = re.compile(r'<p class="unknown">(Not available now: [^<]{0,200})')


@dataclass(frozen=True, slots=True)
class PageAnswer:
    """The answer to a page request. `seconds` is the time until its last byte."""

    status: int
    text: str
    seconds: float
    size_bytes: int


def find_topic_entry(name: str, text: str) -> str | None:
    """Return the first entry of a topic that a page links to; None without one."""
    match = TOPICS[name][1].search(text)
    return unescape(match[1]) if match else None


def list_page_paths(topics: Mapping[str, str], agents: int) -> list[str]:
    """Return the pages, without those whose topic has no entry. `agents` is the length of the agents' list."""
    known = {**topics, "last": str(max(0, agents - 1) // ROWS * ROWS)}
    return [page.format_map(known) for page in PAGES if set(re.findall(r"\{(\w+)\}", page)) <= known.keys()]


def find_page_error(answer: PageAnswer) -> str | None:
    """Return the fault of an answer; None for a correct page."""
    if answer.status != 200:
        return f"status {answer.status}"
    match = _UNKNOWN.search(answer.text)
    return unescape(match[1]) if match else None
