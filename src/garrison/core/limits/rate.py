"""Rate limits for each key, such as an address or an agent. Pure; `now` is monotonic seconds.

`RateLimit` is a token bucket, for steady rates. `WindowLimit` counts in windows, as the options of the API promise
(docs/protocol/http-api.md 1.11). Both bound their number of keys. Source: security classes T8 and T10.
"""

from __future__ import annotations

from collections import OrderedDict

MAX_KEYS = 4096
"""Keys of a `RateLimit`."""

MAX_CLIENTS = 10_000
"""Keys of a `WindowLimit`."""

WINDOW_S = 60.0
"""The limits are configured per minute, so the window must be one minute."""


class RateLimit:
    """Allows `burst` events for each key, at least one, and `per_s` more each second. `suppressed` counts the others.

    Beyond `MAX_KEYS` all keys are forgotten, which allows at most one more burst for each.
    """

    def __init__(self, *, burst: float, per_s: float) -> None:
        self._burst = max(1.0, burst)
        self._per_s = per_s
        self._left: dict[str, tuple[float, float]] = {}
        self.suppressed = 0

    def allows(self, key: str, now: float) -> bool:
        """True when this event of `key` may pass."""
        if len(self._left) >= MAX_KEYS and key not in self._left:
            self._left.clear()
        left, since = self._left.get(key, (self._burst, now))
        now = max(now, since)
        left = min(self._burst, left + (now - since) * self._per_s)
        if left < 1:
            self._left[key] = (left, now)
            self.suppressed += 1
            return False
        self._left[key] = (left - 1, now)
        return True


class WindowLimit:
    """Allows `max_count` requests of a client in `window_s`; None means no limit.

    A window begins with its first request. With `is_renewed` it lasts from the latest allowed request, which suits
    log-ins. A full table drops the client that was seen longest ago.
    """

    def __init__(
        self, max_count: int | None, window_s: float = WINDOW_S, *, is_renewed: bool = False
    ) -> None:
        self._max_count = max_count
        self._window_s = window_s
        self._is_renewed = is_renewed
        self._windows: OrderedDict[str, tuple[float, int]] = OrderedDict()

    def take(self, client: str, now: float) -> float:
        """Count one request. Return 0 when it is allowed, else the seconds until the window ends."""
        if self._max_count is None:
            return 0.0
        since, used = self._windows.pop(client, (now, 0))
        if now - since >= self._window_s:
            since, used = now, 0
        if len(self._windows) >= MAX_CLIENTS:
            self._windows.popitem(last=False)
        if used >= self._max_count:
            self._windows[client] = (since, used)
            return max(0.001, since + self._window_s - now)
        self._windows[client] = (now if self._is_renewed else since, used + 1)
        return 0.0

    def give_back(self, client: str) -> None:
        """Take back one request. A log-in counts until it succeeds, so that parallel tries cannot exceed the limit."""
        since, used = self._windows.get(client, (0.0, 0))
        if used:
            self._windows[client] = (since, used - 1)
