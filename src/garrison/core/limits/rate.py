"""Rate limits for each key, such as an address or an agent. Pure; `now` is monotonic seconds.

`RateLimit` is a token bucket, for steady rates. `WindowLimit` counts in windows, as the options of the API promise
(docs/protocol/http-api.md 1.11). Both bound their number of keys. Source: security classes T8 and T10.
"""

from __future__ import annotations

from collections import OrderedDict

MAX_KEYS = 4096
"""Maximum number of keys that a `RateLimit` tracks."""

MAX_CLIENTS = 10_000
"""Maximum number of clients that a `WindowLimit` tracks."""

WINDOW_S = 60.0
"""The limits are configured per minute, so the window must be one minute."""


class RateLimit:
    """Token bucket per key: allows a burst of `burst` events (at least one), and refills `per_s` tokens each second.

    `suppressed` counts the rejected events.

    When more than `MAX_KEYS` keys are tracked, all buckets are reset. Each key then gets at most one extra burst.
    """

    def __init__(self, *, burst: float, per_s: float) -> None:
        self._burst = max(1.0, burst)
        self._per_s = per_s
        self._tokens_by_key: dict[str, tuple[float, float]] = {}
        self.suppressed = 0

    def try_acquire(self, key: str, now: float) -> bool:
        """Consume one token of `key` and return True, or return False if the key is over its rate limit."""
        if len(self._tokens_by_key) >= MAX_KEYS and key not in self._tokens_by_key:
            self._tokens_by_key.clear()
        tokens, since = self._tokens_by_key.get(key, (self._burst, now))
        now = max(now, since)
        tokens = min(self._burst, tokens + (now - since) * self._per_s)
        if tokens < 1:
            self._tokens_by_key[key] = (tokens, now)
            self.suppressed += 1
            return False
        self._tokens_by_key[key] = (tokens - 1, now)
        return True


class WindowLimit:
    """Allows `max_count` requests of a client in `window_s`; None means no limit.

    A client's window begins with its first request. With `extends_on_request`, each allowed request restarts the
    window's timer, which suits logins. Above MAX_CLIENTS, the least recently seen client is forgotten.
    """

    def __init__(
        self, max_count: int | None, window_s: float = WINDOW_S, *, extends_on_request: bool = False
    ) -> None:
        self._max_count = max_count
        self._window_s = window_s
        self._extends_on_request = extends_on_request
        self._windows: OrderedDict[str, tuple[float, int]] = OrderedDict()

    def count_request(self, client: str, now: float) -> float:
        """Count one request of the client. Return 0 if it is allowed, else the seconds until the window ends."""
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
        self._windows[client] = (now if self._extends_on_request else since, used + 1)
        return 0.0

    def refund_request(self, client: str) -> None:
        """Take one request of the client off its rate limit count.

        A login attempt is counted first and refunded on success, so that parallel attempts cannot exceed the limit.
        """
        since, used = self._windows.get(client, (0.0, 0))
        if used:
            self._windows[client] = (since, used - 1)
