"""A cache of API answers for the pages of one session. Pure except for its memory.

Several open windows repeat the same calls, such as the topology, the history or the names of nodes. An answer is valid
for `GOOD_S`, or until its session changes something. Changes by other users appear later by this time.
"""

from __future__ import annotations

from collections import OrderedDict

from garrison.console.ports import ApiAnswer
from garrison.console.session import BrowserSession

GOOD_S = 2.0
MAX_BYTES = 16 << 20
"""For all sessions together; the oldest answers are removed first."""


class AnswerCache:
    """Answers to GET calls by session and call. `now` is in monotonic seconds. `good_s` 0 disables the cache."""

    def __init__(self, good_s: float = GOOD_S) -> None:
        self._good_s = good_s
        self._kept: OrderedDict[tuple[str, str], tuple[float, int, ApiAnswer]] = OrderedDict()
        self._bytes = 0

    def find(self, session: BrowserSession, call: str, now: float) -> ApiAnswer | None:
        """Return the session's valid answer to this call, or None."""
        while self._kept and now - next(iter(self._kept.values()))[0] >= self._good_s:
            self._drop_oldest()
        _, changes, answer = self._kept.get((session.id, call), (0.0, -1, None))
        return answer if changes == session.changes else None

    def keep(self, session: BrowserSession, call: str, answer: ApiAnswer, now: float, changes: int) -> None:
        """Store an answer that was requested at `now`, after `changes` changes of the session."""
        self._drop((session.id, call))
        self._kept[session.id, call] = (now, changes, answer)
        self._bytes += len(answer.content)
        while self._bytes > MAX_BYTES:
            self._drop_oldest()

    def _drop_oldest(self) -> None:
        self._drop(next(iter(self._kept)))

    def _drop(self, key: tuple[str, str]) -> None:
        if key in self._kept:
            self._bytes -= len(self._kept.pop(key)[2].content)
