"""Streams new alerts to API clients as server-sent events.

    event: alert    data: the alert with `node`       id: NODE:NUMBER
    event: gap      data: {"missed": n}               the reader or the network was too slow
    event: stat     data: {"seen": n, "sent": n}      since the stream began

The token and the reader's rights are checked twice a second, so that a change applies to open streams too.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Any

from garrison.access.past_rights import PastRights
from garrison.api.alerts.filter import FROM_NOW, Filters, build_filter
from garrison.api.alerts.scope import build_past_rights
from garrison.api.alerts.views import build_cluster_search
from garrison.api.http import envelope
from garrison.api.http.envelope import ApiReply
from garrison.api.http.errors import ApiError
from garrison.api.http.routes import Call
from garrison.api.http.typed_routes import TypedRoutes
from garrison.api.ports import AlertListener, Api
from garrison.api.security.accounts import Caller
from garrison.core.errors import Refused
from garrison.history.search.match import (
    AlertPredicate,
    build_alert_matcher,
    get_alert_time_ms,
    list_shown_agent_ids,
)
from garrison.history.search.merge import add_node_name
from garrison.web.answers.alerts import (
    ALERTS,
)

EVENTS = "text/event-stream; charset=utf-8"
STAT_INTERVAL_S = 5.0
"""Seconds between two `stat` events, which report how many alerts the stream has seen and sent."""

KEEPALIVE_INTERVAL_S = 15.0
"""Seconds between two server-sent event comments, which keep proxies from closing an idle stream."""

TOKEN_CHECK_INTERVAL_S = 0.5
"""Seconds between two checks of a streaming client's token.

After a revocation, the client receives alerts for at most this long, plus the time in which its node learns of it.
"""

WAIT_S = 0.5

MAX_ALERTS_PER_BATCH = 100
"""Maximum number of alerts encoded in one iteration of the stream loop."""


routes = TypedRoutes()


@routes.add(
    f"GET {ALERTS}/stream",
    "agent:read",
    "alerts as they are written, as server-sent events",
    content_types=(EVENTS,),
    has_time_limit=False,
)
async def stream_alerts(call: Call, api: Api, filters: Filters) -> ApiReply:
    """Stream new alerts from all nodes to the client as server-sent events."""
    build_cluster_search(api, filters.node)
    test = build_alert_matcher(build_filter(filters, FROM_NOW, None, call.at))
    listener = api.stream.add_listener(filters.level)
    events = _AlertEventStream(call, api, test)
    headers = (("X-Accel-Buffering", "no"),)
    return ApiReply(200, b"", EVENTS, headers, stream=events.iter_events(listener))


class _IntervalTimer:
    """Reports when an interval has passed."""

    def __init__(self, interval_s: float, now: float) -> None:
        self._interval_s = interval_s
        self._due = now + interval_s

    def is_due(self, now: float) -> bool:
        """Return True if the interval has elapsed, and then start the next interval."""
        if now < self._due:
            return False
        self._due = now + self._interval_s
        return True


class _AlertEventStream:
    """The server-sent event stream of alerts for one API client."""

    def __init__(self, call: Call, api: Api, matches_alert: AlertPredicate) -> None:
        self._call = call
        self._api = api
        self._matches_alert = matches_alert
        self._caller: Caller = call.caller
        self._seen = self._sent = 0

    async def iter_events(self, listener: AlertListener) -> AsyncIterator[bytes]:
        """Yield encoded server-sent events until the client's token becomes invalid or the node stops."""
        clock = self._api.clock
        now = clock.monotonic()
        stat, comment, check = (
            _IntervalTimer(s, now) for s in (STAT_INTERVAL_S, KEEPALIVE_INTERVAL_S, TOKEN_CHECK_INTERVAL_S)
        )
        try:
            yield b": alerts from now on\n\n"
            while not listener.is_over:
                await listener.wait_for_alerts(WAIT_S)
                now = clock.monotonic()
                if check.is_due(now) and not await self._try_reauthenticate_client():
                    return
                text = self._encode_pending_alerts(listener)
                if missed := listener.buffer.pop_missed_count():
                    self._seen += missed
                    text += _encode_server_sent_event("gap", {"missed": missed})
                if stat.is_due(now):
                    text += _encode_server_sent_event("stat", {"seen": self._seen, "sent": self._sent})
                if comment.is_due(now):
                    text += b": still here\n\n"
                if text:
                    yield text
        finally:
            listener.unsubscribe()

    async def _try_reauthenticate_client(self) -> bool:
        """Reload the client's permissions from its token.

        Return False if the token is no longer valid or may not read any agent.
        """
        try:
            self._caller = await self._api.accounts.authenticate_token(self._call.token)
        except (ApiError, Refused):
            return False
        return self._caller.rights.allows_on_any_resource("agent:read")

    def _encode_pending_alerts(self, listener: AlertListener) -> bytes:
        events, rights = [], build_past_rights(self._caller.rights, self._api)
        for _ in range(MAX_ALERTS_PER_BATCH):
            live = listener.buffer.pop_alert()
            if live is None:
                break
            if self._call["node"] not in ("", live.node) or not _may_read_alert(rights, live.alert):
                continue
            self._seen += 1
            if self._matches_alert(live.alert, live.lowercase_line):
                self._sent += 1
                item = add_node_name(live.node, live.alert)
                events.append(_encode_server_sent_event("alert", item, f"{live.node}:{live.number}"))
        return b"".join(events)


def _may_read_alert(rights: PastRights | None, alert: dict[str, Any]) -> bool:
    if rights is None:
        return True
    at_ms = get_alert_time_ms(alert)
    return all(rights.covers(agent_id, at_ms, at_ms) for agent_id in list_shown_agent_ids(alert))


def _encode_server_sent_event(event_type: str, data: dict[str, Any], event_id: str = "") -> bytes:
    """Encode one server-sent event. Its JSON data has no line breaks, so log text cannot end the event early."""
    head = f"event: {event_type}\n" + (f"id: {event_id}\n" if event_id else "")
    return head.encode() + b"data: " + envelope.encode(data) + b"\n\n"
