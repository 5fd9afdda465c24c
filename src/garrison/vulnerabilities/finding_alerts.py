"""Sends new and solved vulnerability findings to the rules as events.

Only the master does this, so that each alert is raised once.

The cursor is stored in a NATS key-value bucket, and it is advanced after the events are sent. The successor of a master
that dies may repeat one batch.
"""

from __future__ import annotations

import asyncio
import logging

from garrison.core.errors import PeerError
from garrison.core.rpc import decode, encode
from garrison.vulnerabilities.dependencies import VulnerabilityDependencies
from garrison.vulnerabilities.findings.messages import AlertCursor, EventRequest, FindingEvents
from garrison.vulnerabilities.process_client import FindingClient
from garrison.vulnerabilities.rpc import PublishedFeed

BUCKET, KEY = "vulnerabilities", "alerts"
LOCATION = b"vulnerability-detector"

log = logging.getLogger(__name__)


class FindingAlerts:
    """Raises alerts about new, worse and solved vulnerability findings. It works only on the master."""

    def __init__(self, deps: VulnerabilityDependencies, client: FindingClient) -> None:
        self._deps = deps
        self._client = client
        self._seen: tuple[int, PublishedFeed] | None = None
        self._unsaved: AlertCursor | None = None
        self.omitted = 0
        """Number of vulnerability alerts that were suppressed because a single change on one host exceeded the alert
        limit.
        """

    async def emit_next_alert_batch(self, feed: PublishedFeed) -> bool:
        """Raise the next batch of vulnerability alerts, and return True if more are waiting."""
        deps, state = self._deps, (self._deps.hosts_moment(), feed)
        if not deps.is_master():
            self._seen = self._unsaved = None
        if not deps.is_master() or state == self._seen or not deps.analysis.has_room():
            return False
        cursor = await self._load_cursor()
        batch = await self._client.send_request(
            EventRequest(self._client.build_context(feed), cursor), FindingEvents
        )
        if not deps.is_master():
            return False
        for identity, text in batch.events:
            if agent := deps.registry.agent(identity):
                deps.analysis.emit_internal_event(
                    agent, LOCATION, text.encode(), deps.clock.now().timestamp()
                )
                await asyncio.sleep(0)
        for identity, count in batch.omitted.items():
            self.omitted += count
            log.warning(
                "%d findings of agent %s have changed without an alert, because there are too many.",
                count,
                identity,
            )
        is_moved = (
            batch.hosts or batch.cursor.target != cursor.target or batch.cursor.done.feed != cursor.done.feed
        )
        if is_moved:
            self._unsaved = batch.cursor
            await self._save_cursor()
        has_more = bool(is_moved and (cursor.target or batch.cursor.target))
        self._seen = None if has_more else state
        return has_more

    async def _save_cursor(self) -> None:
        if self._unsaved:
            await (await self._deps.link.open_bucket(BUCKET)).put(KEY, encode(self._unsaved))
            self._unsaved = None

    async def _load_cursor(self) -> AlertCursor:
        await self._save_cursor()
        entry = await (await self._deps.link.open_bucket(BUCKET)).get(KEY)
        try:
            return decode(entry.value, AlertCursor) if entry else AlertCursor()
        except PeerError as error:
            log.warning(
                "Alerts about vulnerabilities start over, because their cursor is damaged: %s", error.reason
            )
            return AlertCursor()
