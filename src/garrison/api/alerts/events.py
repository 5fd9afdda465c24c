"""Sends alerts as they are written, as server-sent events.

    event: alert    data: the alert with `node`       id: NODE:NUMBER
    event: gap      data: {"missed": n}               the reader or the network was too slow
    event: stat     data: {"seen": n, "sent": n}      since the stream began

The token and the reader's rights are checked every few seconds, so that a change applies to open streams too.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

from garrison.api.agents.views import facts_of
from garrison.api.alerts.filter import build_filter
from garrison.api.alerts.views import add_node_name, build_search
from garrison.api.http import envelope
from garrison.api.http.envelope import ApiReply
from garrison.api.http.errors import ApiError
from garrison.api.http.routes import Call
from garrison.api.ports import AlertListener, Api
from garrison.api.security.accounts import Caller
from garrison.core.errors import Refused
from garrison.history.search.live import LiveAlert
from garrison.history.search.match import Test, agent_of, build_alert_matcher

EVENTS = "text/event-stream; charset=utf-8"
STAT_EVERY_S = 5.0
"""Time between two events with counters."""

COMMENT_EVERY_S = 15.0
"""Time between two comments, which keep proxies from closing a quiet stream."""

CHECK_EVERY_S = 3.0
"""Time between two checks of the token. A revoked reader sees alerts for at most this long."""

WAIT_S = 1.0

MAX_AT_ONCE = 100
"""Alerts handled in one step."""


async def stream_alerts(call: Call, api: Api) -> ApiReply:
    """The alerts of all nodes from now on."""
    build_search(call, api)
    test = build_alert_matcher(build_filter(call.values, None, call.at))
    listener = api.stream.listen(call["level"])
    events = _Events(call, api, test)
    headers = (("X-Accel-Buffering", "no"),)
    return ApiReply(200, b"", EVENTS, headers, stream=events.of(listener))


class _Timer:
    """Reports when an interval has passed."""

    def __init__(self, every_s: float, now: float) -> None:
        self._every_s = every_s
        self._due = now + every_s

    def is_due(self, now: float) -> bool:
        """True when the interval has passed since the last True."""
        if now < self._due:
            return False
        self._due = now + self._every_s
        return True


class _Events:
    """The event stream of one reader."""

    def __init__(self, call: Call, api: Api, test: Test) -> None:
        self._call = call
        self._api = api
        self._test = test
        self._caller: Caller = call.caller
        self._readable: dict[str, bool] = {}
        self._seen = self._sent = 0

    async def of(self, listener: AlertListener) -> AsyncIterator[bytes]:
        """The events as text, until the token or the node ends."""
        clock = self._api.clock
        now = clock.monotonic()
        stat, comment, check = (_Timer(s, now) for s in (STAT_EVERY_S, COMMENT_EVERY_S, CHECK_EVERY_S))
        try:
            yield b": alerts from now on\n\n"
            while not listener.is_over:
                await listener.wait(WAIT_S)
                now = clock.monotonic()
                if check.is_due(now) and not await self._refresh_caller():
                    return
                text = self._encode_pending_alerts(listener)
                if missed := listener.buffer.missed():
                    self._seen += missed
                    text += _encode_event("gap", {"missed": missed})
                if stat.is_due(now):
                    text += _encode_event("stat", {"seen": self._seen, "sent": self._sent})
                if comment.is_due(now):
                    text += b": still here\n\n"
                if text:
                    yield text
        finally:
            listener.leave()

    async def _refresh_caller(self) -> bool:
        """False when the token has ended. The reader's rights are read again."""
        self._readable.clear()
        try:
            self._caller = await self._api.accounts.caller(self._call.token)
        except (ApiError, Refused):
            return False
        return self._caller.rights.allows_any("agent:read")

    def _encode_pending_alerts(self, listener: AlertListener) -> bytes:
        events = []
        for _ in range(MAX_AT_ONCE):
            live = listener.buffer.next()
            if live is None:
                break
            if self._call["node"] not in ("", live.node) or not self._may_read(live):
                continue
            self._seen += 1
            if self._test(live.alert, live.lowered):
                self._sent += 1
                item = add_node_name(live.node, live.alert)
                events.append(_encode_event("alert", item, f"{live.node}:{live.number}"))
        return b"".join(events)

    def _may_read(self, live: LiveAlert) -> bool:
        identity = agent_of(live.alert)
        if identity not in self._readable:
            facts = facts_of(self._api, identity)
            self._readable[identity] = self._caller.rights.allows("agent:read", facts)
        return self._readable[identity]


def _encode_event(kind: str, data: dict[str, Any], identity: str = "") -> bytes:
    """Format one event. JSON contains no line ends, so no log text can end an event."""
    head = f"event: {kind}\n" + (f"id: {identity}\n" if identity else "")
    return head.encode() + b"data: " + envelope.encode(data) + b"\n\n"
