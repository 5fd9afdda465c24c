"""A short-lived cache of API responses for the pages of one session. Pure except for its memory.

Several open windows repeat the same calls, such as the topology, the history or the names of nodes. A cached response
is valid for `CACHE_TTL_S`, or until the same session makes a change through the API. Changes by other users appear with
at most this delay.
"""

from __future__ import annotations

from collections import OrderedDict

from garrison.console.ports import ApiAnswer
from garrison.console.session import BrowserSession

CACHE_TTL_S = 2.0
MAX_BYTES = 16 << 20
"""The size limit of the cache for all sessions together. The oldest responses are evicted first."""


class ResponseCache:
    """Caches API responses to GET requests by session and URL.

    `now` is in monotonic seconds. A `ttl_s` of 0 disables the cache.
    """

    def __init__(self, ttl_s: float = CACHE_TTL_S) -> None:
        self._ttl_s = ttl_s
        self._entries: OrderedDict[tuple[str, str], tuple[float, int, ApiAnswer]] = OrderedDict()
        self._bytes = 0

    def find(self, session: BrowserSession, url: str, now: float) -> ApiAnswer | None:
        """Return the session's cached API response for `url`, or None if there is no valid one.

        A response becomes invalid when it expires, or when the session makes a change through the API.
        """
        while self._entries and now - next(iter(self._entries.values()))[0] >= self._ttl_s:
            self._evict_oldest_entry()
        _, changes, response = self._entries.get((session.id, url), (0.0, -1, None))
        return response if changes == session.changes else None

    def put(
        self, session: BrowserSession, url: str, response: ApiAnswer, now: float, change_count: int
    ) -> None:
        """Cache the API response for a session and URL.

        `now` is the time at which the request was sent. `change_count` is the number of changes that the session had
        made by then; a later change invalidates the entry.
        """
        self._evict_entry((session.id, url))
        self._entries[session.id, url] = (now, change_count, response)
        self._bytes += len(response.content)
        while self._bytes > MAX_BYTES:
            self._evict_oldest_entry()

    def _evict_oldest_entry(self) -> None:
        self._evict_entry(next(iter(self._entries)))

    def _evict_entry(self, key: tuple[str, str]) -> None:
        if key in self._entries:
            self._bytes -= len(self._entries.pop(key)[2].content)
