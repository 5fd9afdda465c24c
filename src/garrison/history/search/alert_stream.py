"""Streams new alerts of all nodes to the listeners at this node.

    node with listeners ──alerts.wanted──▶ all nodes        every five seconds; expires without a message
    every node ──alerts.live.NODE──▶ nodes with listeners   while such a request is valid

Without listeners the node's alert tap is closed and nothing is sent. Local alerts reach local listeners directly.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable

from garrison.coordination.escape import escape, unescape
from garrison.coordination.gateway.rights import ALERTS
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, PeerError, Refused
from garrison.core.limits.rate import RateLimit
from garrison.core.tasks import Stop, TaskSet, keep_running, pause
from garrison.history.search.live import (
    INTEREST_EVERY_S,
    INTEREST_TTL_S,
    AlertBatch,
    ListenerBuffer,
    ListenRequest,
    alerts_of,
    decode_batch,
    decode_interest,
    encode_live,
)
from garrison.history.search.match import level_of

WANTED = "alerts.wanted"
MAX_LISTENERS = 50
"""Clients that watch alerts live at one node. A further one is refused."""
TOO_MANY = 6001
POLL_INTERVAL_S = 1.0
SILENCE_LIMIT_S = 90.0
"""A listener without a call for this time is removed."""

log = logging.getLogger(__name__)


SetTap = Callable[[int | None], None]
"""Sets the lowest level that the node's alert tap passes on, or closes it with None. See `AlertTap.watch_alerts`."""


class StreamListener:
    """One listener. See `garrison.api.ports.AlertListener`."""

    def __init__(self, min_level: int, clock: Clock, leave: Callable[[StreamListener], None]) -> None:
        self.min_level = min_level
        self.buffer = ListenerBuffer()
        self.is_over = False
        self._clock = clock
        self._leave = leave
        self._arrived = Stop()
        self.asked_at = clock.monotonic()

    async def wait(self, within_s: float) -> None:
        """Wait until alerts arrive or the stream ends, at most `within_s` seconds."""
        self.asked_at = self._clock.monotonic()
        if len(self.buffer):
            await asyncio.sleep(0)
            return
        if await pause(self._clock, within_s, self._arrived):
            return
        self._arrived = Stop()

    def notify(self) -> None:
        """Wake up `wait`."""
        self._arrived.set()

    def leave(self) -> None:
        """End the stream for this listener."""
        self._leave(self)


class AlertStream:
    """Implements `garrison.api.ports.AlertStreamPort` while `run` runs."""

    def __init__(self, link: ClusterLink, clock: Clock, set_tap: SetTap) -> None:
        self._link = link
        self._clock = clock
        self._set_tap = set_tap
        self._listeners: set[StreamListener] = set()
        self._wanted: dict[str, tuple[int, float]] = {}
        """Node -> the lowest level requested there, and the time at which the request expires."""
        self._tap_level: int | None = None
        self._is_over = False
        self._interest_changed = Stop()
        """Set when the local listeners have changed."""
        self._publishing: asyncio.Task[None] | None = None
        self._task_set = TaskSet("alerts")
        self._log_limit = RateLimit(burst=3, per_s=1 / 60)

    # -- listeners

    def listen(self, min_level: int) -> StreamListener:
        """Add a listener for alerts of at least `min_level`. Raises `Refused` when there are too many.

        The listener is removed by `leave`, or after some time without a call of `wait`.
        """
        if len(self._listeners) >= MAX_LISTENERS:
            raise Refused("too many live views of alerts at this node: use another node", TOO_MANY)
        listener = StreamListener(min_level, self._clock, self._remove_listener)
        listener.is_over = self._is_over
        self._listeners.add(listener)
        self._on_listeners_changed()
        return listener

    @property
    def listeners(self) -> int:
        """Return the number of listeners at this node."""
        return len(self._listeners)

    def _remove_listener(self, listener: StreamListener) -> None:
        if listener in self._listeners:
            self._listeners.remove(listener)
            self._on_listeners_changed()

    def _lowest_local_level(self) -> int | None:
        return min((listener.min_level for listener in self._listeners), default=None)

    def _on_listeners_changed(self) -> None:
        news, self._interest_changed = self._interest_changed, Stop()
        news.set()
        self._update_tap()

    # -- life

    async def run(self, stop: Stop) -> None:
        """Run until `stop`, then end the stream for all listeners."""
        duties = {
            "wanted": self._receive_requests,
            "tell": self._announce_interest,
            "live": self._follow_alerts,
        }
        for name, duty in duties.items():
            self._task_set.start(
                keep_running(self._clock, duty, stop, name=f"alert stream: {name}"), name=name
            )
        while await pause(self._clock, POLL_INTERVAL_S, stop):
            self._remove_silent_listeners()
            self._update_tap()
        self._is_over = True
        for listener in self._listeners:
            listener.is_over = True
            listener.notify()
        self._set_tap(None)
        await self._task_set.end()

    def _remove_silent_listeners(self) -> None:
        """Remove listeners whose connection was lost without notice."""
        now = self._clock.monotonic()
        for listener in [
            candidate for candidate in self._listeners if now - candidate.asked_at > SILENCE_LIMIT_S
        ]:
            self._remove_listener(listener)

    def _update_tap(self) -> None:
        """Set the alert tap to the lowest level that any listener requests."""
        now = self._clock.monotonic()
        self._wanted = {node: request for node, request in self._wanted.items() if request[1] > now}
        levels = [level for level, _ in self._wanted.values()]
        if (own := self._lowest_local_level()) is not None:
            levels.append(own)
        wanted = min(levels, default=None)
        if wanted != self._tap_level and not self._is_over:
            self._tap_level = wanted
            self._set_tap(wanted)

    # -- interest

    async def _announce_interest(self, stop: Stop) -> None:
        """Publish the local listeners' level to all nodes: after each change, and repeatedly while there are
        listeners."""
        was_wanted = False
        while not stop.is_set():
            news, level = self._interest_changed, self._lowest_local_level()
            if level is not None or was_wanted:
                try:
                    await self._link.publish(WANTED, encode_live(ListenRequest(self._link.node_name, level)))
                    was_wanted = level is not None
                except CoordinationError as error:
                    log.debug("The request for live alerts was not published: %s", error)
            await pause(self._clock, INTEREST_EVERY_S, news)

    async def _receive_requests(self, stop: Stop) -> None:
        await self._follow_subject(WANTED, stop, self._receive_interest)

    def _receive_interest(self, subject: str, data: bytes) -> None:
        interest = decode_interest(data)
        if interest.node == self._link.node_name:
            return
        if interest.min_level is None:
            self._wanted.pop(interest.node, None)
        else:
            until = self._clock.monotonic() + INTEREST_TTL_S
            self._wanted[interest.node] = (interest.min_level, until)
        self._update_tap()

    # -- alerts

    def publish(self, batch: AlertBatch) -> None:
        """Deliver a batch of this node's alerts. Other nodes miss it if the previous one is still being sent."""
        self._deliver_to_listeners(self._link.node_name, batch)
        if self._wanted and (self._publishing is None or self._publishing.done()):
            self._publishing = self._task_set.start(self._publish_to_cluster(batch), name="publish")

    async def _publish_to_cluster(self, batch: AlertBatch) -> None:
        try:
            await self._link.publish(f"{ALERTS}.{escape(self._link.node_name)}", encode_live(batch))
        except CoordinationError as error:
            log.debug("Alerts were not published: %s", error)

    def _deliver_to_listeners(self, node: str, batch: AlertBatch) -> None:
        alerts = alerts_of(node, batch)
        for listener in self._listeners:
            wanted = [live_alert for live_alert in alerts if level_of(live_alert.alert) >= listener.min_level]
            listener.buffer.take(node, batch, wanted)
            listener.notify()

    def _receive_alerts(self, subject: str, data: bytes) -> None:
        node = unescape(subject.rpartition(".")[2])
        if node != self._link.node_name:
            self._deliver_to_listeners(node, decode_batch(data))

    async def _follow_alerts(self, stop: Stop) -> None:
        """Receive the alerts of other nodes while there are local listeners."""
        while not stop.is_set():
            if not self._listeners:
                await pause(self._clock, INTEREST_EVERY_S, self._interest_changed)
                continue
            until = Stop()
            following = self._task_set.start(
                self._follow_subject(f"{ALERTS}.*", until, self._receive_alerts), name="follow"
            )
            while self._listeners and not stop.is_set():
                await pause(self._clock, POLL_INTERVAL_S, stop)
            until.set()
            await asyncio.wait({following})

    async def _follow_subject(self, subject: str, stop: Stop, take: Callable[[str, bytes], None]) -> None:
        while not stop.is_set():
            try:
                async for source, data in self._link.subscribe(subject, stop):
                    try:
                        take(source, data)
                    except PeerError as error:
                        if self._log_limit.allows(subject, self._clock.monotonic()):
                            log.warning("A message about alerts was ignored: %s", error.reason)
            except CoordinationError:
                await pause(self._clock, 1.0, stop)
