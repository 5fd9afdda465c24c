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
from garrison.coordination.gateway.rights import LIVE_ALERTS_SUBJECT
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import CoordinationError, PeerError, Refused
from garrison.core.limits.rate import RateLimit
from garrison.core.tasks import Retry, Stop, TaskSet, run_with_restart_on_error, sleep_or_stop
from garrison.history.search.live import (
    INTEREST_INTERVAL_S,
    INTEREST_TTL_S,
    AlertBatch,
    ListenerBuffer,
    ListenRequest,
    decode_alert_batch,
    decode_listen_request,
    encode_live_message,
    unpack_alert_batch,
)
from garrison.history.search.match import get_alert_level

INTEREST_SUBJECT = "alerts.wanted"
MAX_LISTENERS = 50
"""Maximum number of clients that watch live alerts at one node. Further clients are refused."""
TOO_MANY_LISTENERS = 6001
POLL_INTERVAL_S = 1.0
LISTENER_IDLE_TIMEOUT_S = 90.0
"""A listener that has not polled for this long is removed."""

log = logging.getLogger(__name__)


SetTap = Callable[[int | None], None]
"""Sets the lowest level that the node's alert tap passes on, or closes it with None. See `AlertTap.watch_alerts`."""


class StreamListener:
    """One client's subscription to live alerts. Implements `garrison.api.ports.AlertListener`."""

    def __init__(self, min_level: int, clock: Clock, on_leave: Callable[[StreamListener], None]) -> None:
        self.min_level = min_level
        self.buffer = ListenerBuffer()
        self.is_over = False
        self._clock = clock
        self._on_leave = on_leave
        self._arrived = Stop()
        self.polled_at = clock.monotonic()

    async def wait_for_alerts(self, timeout_s: float) -> None:
        """Wait until alerts arrive or the stream ends, for at most `timeout_s` seconds."""
        self.polled_at = self._clock.monotonic()
        if len(self.buffer):
            await asyncio.sleep(0)
            return
        if await sleep_or_stop(self._clock, timeout_s, self._arrived):
            return
        self._arrived = Stop()

    def notify(self) -> None:
        """Wake the task that waits for this listener's alerts."""
        self._arrived.set()

    def unsubscribe(self) -> None:
        """Unsubscribe this listener from the live alert stream."""
        self._on_leave(self)


class AlertStream:
    """Delivers the live alerts of all nodes to this node's listeners while `run` is active.

    Implements `garrison.api.ports.AlertStreamPort`.
    """

    def __init__(self, link: ClusterLink, clock: Clock, set_tap: SetTap) -> None:
        self._link = link
        self._clock = clock
        self._set_tap = set_tap
        self._listeners: set[StreamListener] = set()
        self._remote_interest: dict[str, tuple[int, float]] = {}
        """Maps each other node to the lowest alert level that it requested, and the time when that request expires."""
        self._tap_level: int | None = None
        self._is_over = False
        self._interest_changed = Stop()
        """Set when the local listeners have changed."""
        self._publishing: asyncio.Task[None] | None = None
        self._task_set = TaskSet("alerts")
        self._log_limit = RateLimit(burst=3, per_s=1 / 60)

    # -- listeners

    def add_listener(self, min_level: int) -> StreamListener:
        """Add a listener for alerts of at least `min_level`. Raises `Refused` when there are too many.

        The listener is removed by `unsubscribe`, or if it does not call `wait_for_alerts` for LISTENER_IDLE_TIMEOUT_S.
        """
        if len(self._listeners) >= MAX_LISTENERS:
            raise Refused("too many live views of alerts at this node: use another node", TOO_MANY_LISTENERS)
        listener = StreamListener(min_level, self._clock, self._remove_listener)
        listener.is_over = self._is_over
        self._listeners.add(listener)
        self._propagate_listener_change()
        return listener

    @property
    def listener_count(self) -> int:
        """The number of live alert listeners at this node."""
        return len(self._listeners)

    def _remove_listener(self, listener: StreamListener) -> None:
        if listener in self._listeners:
            self._listeners.remove(listener)
            self._propagate_listener_change()

    def _lowest_alert_level_of_local_listeners(self) -> int | None:
        return min((listener.min_level for listener in self._listeners), default=None)

    def _propagate_listener_change(self) -> None:
        changed, self._interest_changed = self._interest_changed, Stop()
        changed.set()
        self._update_min_streamed_alert_level()

    # -- life

    async def run(self, stop: Stop) -> None:
        """Exchange live alerts with the other nodes until `stop` is set, then end the stream for all listeners."""
        duties = {
            "wanted": self._follow_remote_alert_subscriptions,
            "tell": self._broadcast_live_alert_subscription,
            "live": self._follow_alerts_of_other_nodes,
        }
        for name, duty in duties.items():
            self._task_set.start(
                run_with_restart_on_error(self._clock, duty, stop, name=f"alert stream: {name}"), name=name
            )
        while await sleep_or_stop(self._clock, POLL_INTERVAL_S, stop):
            self._remove_idle_listeners()
            self._update_min_streamed_alert_level()
        self._is_over = True
        for listener in self._listeners:
            listener.is_over = True
            listener.notify()
        self._set_tap(None)
        await self._task_set.cancel_all()

    def _remove_idle_listeners(self) -> None:
        """Remove listeners whose connection was lost without notice."""
        now = self._clock.monotonic()
        for listener in [
            candidate for candidate in self._listeners if now - candidate.polled_at > LISTENER_IDLE_TIMEOUT_S
        ]:
            self._remove_listener(listener)

    def _update_min_streamed_alert_level(self) -> None:
        """Set the minimum level of the alerts that this node streams to the lowest level requested by any local or
        remote listener.

        Without listeners, turn streaming off.
        """
        now = self._clock.monotonic()
        self._remote_interest = {
            node: request for node, request in self._remote_interest.items() if request[1] > now
        }
        levels = [level for level, _ in self._remote_interest.values()]
        if (local_level := self._lowest_alert_level_of_local_listeners()) is not None:
            levels.append(local_level)
        min_level = min(levels, default=None)
        if min_level != self._tap_level and not self._is_over:
            self._tap_level = min_level
            self._set_tap(min_level)

    # -- interest

    async def _broadcast_live_alert_subscription(self, stop: Stop) -> None:
        """Ask all nodes for their live alerts, at the lowest level that a local listener needs.

        Repeat the request whenever the listeners change, and periodically while there are any.
        """
        was_announced = False
        while not stop.is_set():
            changed, level = self._interest_changed, self._lowest_alert_level_of_local_listeners()
            if level is not None or was_announced:
                try:
                    await self._link.publish(
                        INTEREST_SUBJECT, encode_live_message(ListenRequest(self._link.node_name, level))
                    )
                    was_announced = level is not None
                except CoordinationError as error:
                    log.debug("The request for live alerts was not published: %s", error)
            await sleep_or_stop(self._clock, INTEREST_INTERVAL_S, changed)

    async def _follow_remote_alert_subscriptions(self, stop: Stop) -> None:
        await self._follow_subject(INTEREST_SUBJECT, stop, self._record_remote_alert_subscription)

    def _record_remote_alert_subscription(self, subject: str, data: bytes) -> None:
        interest = decode_listen_request(data)
        if interest.node == self._link.node_name:
            return
        if interest.min_level is None:
            self._remote_interest.pop(interest.node, None)
        else:
            expires_at = self._clock.monotonic() + INTEREST_TTL_S
            self._remote_interest[interest.node] = (interest.min_level, expires_at)
        self._update_min_streamed_alert_level()

    # -- alerts

    def publish(self, batch: AlertBatch) -> None:
        """Deliver a batch of this node's alerts to local listeners and interested nodes.

        Other nodes miss the batch if the previous batch is still being sent.
        """
        self._deliver_to_listeners(self._link.node_name, batch)
        if self._remote_interest and (self._publishing is None or self._publishing.done()):
            self._publishing = self._task_set.start(self._publish_to_cluster(batch), name="publish")

    async def _publish_to_cluster(self, batch: AlertBatch) -> None:
        try:
            await self._link.publish(
                f"{LIVE_ALERTS_SUBJECT}.{escape(self._link.node_name)}", encode_live_message(batch)
            )
        except CoordinationError as error:
            log.debug("Alerts were not published: %s", error)

    def _deliver_to_listeners(self, node: str, batch: AlertBatch) -> None:
        alerts = unpack_alert_batch(node, batch)
        for listener in self._listeners:
            matching = [
                live_alert for live_alert in alerts if get_alert_level(live_alert.alert) >= listener.min_level
            ]
            listener.buffer.add_alerts(node, batch, matching)
            listener.notify()

    def _deliver_remote_alert_batch(self, subject: str, data: bytes) -> None:
        node = unescape(subject.rpartition(".")[2])
        if node != self._link.node_name:
            self._deliver_to_listeners(node, decode_alert_batch(data))

    async def _follow_alerts_of_other_nodes(self, stop: Stop) -> None:
        """Receive the alerts of other nodes while there are local listeners."""
        while not stop.is_set():
            if not self._listeners:
                await sleep_or_stop(self._clock, INTEREST_INTERVAL_S, self._interest_changed)
                continue
            until = Stop()
            following = self._task_set.start(
                self._follow_subject(f"{LIVE_ALERTS_SUBJECT}.*", until, self._deliver_remote_alert_batch),
                name="follow",
            )
            while self._listeners and not stop.is_set():
                await sleep_or_stop(self._clock, POLL_INTERVAL_S, stop)
            until.set()
            await asyncio.wait({following})

    async def _follow_subject(
        self, subject: str, stop: Stop, on_message: Callable[[str, bytes], None]
    ) -> None:
        async def listen() -> None:
            async for source, data in self._link.subscribe(subject, stop):
                try:
                    on_message(source, data)
                except PeerError as error:
                    if self._log_limit.try_acquire(subject, self._clock.monotonic()):
                        log.warning("A message about alerts was ignored: %s", error.reason)

        retry = Retry(self._clock, "Messages about alerts do not arrive", (CoordinationError,), 1.0)
        while await retry.run(listen, stop):
            pass
