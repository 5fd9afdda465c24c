"""Runs the cluster's destinations as outputs of this node, and changes them while this node is the master."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from msgspec.structs import replace

from garrison.coordination.dispatcher import handler
from garrison.coordination.link import Bucket, BucketEntry, BucketWrite, ClusterLink
from garrison.coordination.mirror import Mirror
from garrison.core.clock import Clock
from garrison.core.errors import Refused
from garrison.core.rpc import Acknowledged, decode, encode
from garrison.core.tasks import Stop
from garrison.notifications import report
from garrison.notifications.rpc import (
    TEST_TIMEOUT_S,
    ListNotifications,
    RemoveNotification,
    SendTestMessage,
    SetNotification,
    SetSite,
)
from garrison.notifications.settings import (
    BUCKET,
    OUTPUT_PREFIX,
    SETTINGS_KEY,
    UNKNOWN,
    Settings,
    list_outputs,
    note_outdated,
    with_destination,
    with_site,
)
from garrison.outputs.alert import Notice
from garrison.outputs.destinations.notice_client import TOLD_PREFIX
from garrison.outputs.service import OutputSet
from garrison.web.answers.notifications import (
    ListedNotification,
    NotificationList,
    PeerAnswer,
    ShownSettings,
)


class NotificationService:
    """Each trusted node has the outputs, so that a new master needs no start. Implements `NoticePort`."""

    def __init__(
        self,
        link: ClusterLink,
        clock: Clock,
        outputs: OutputSet,
        sources: report.ReportSources,
        *,
        is_master: Callable[[], bool],
        default_url: str,
        on_restore: Callable[[], Awaitable[None]],
    ) -> None:
        """`on_restore` runs when lost destinations have returned, so that they learn what they have missed."""
        self._on_restore = on_restore
        self._clock, self._outputs, self._sources = clock, outputs, sources
        self._is_master, self._default_url = is_master, default_url
        self._mirror = Mirror(link, clock, BUCKET, _get_revision, self._follow_change)
        self._settings, self._seen_revision = Settings(), -1
        self._lock = asyncio.Lock()
        outputs.expect_notifications(self)

    async def run(self, stop: Stop) -> None:
        """Follow the settings until `stop` is set."""
        await self._mirror.run(stop)

    def is_master(self) -> bool:
        return self._is_master()

    def get_console_url(self) -> str:
        return self._settings.site.console_url or self._default_url

    async def open_bucket(self) -> Bucket:
        return await self._mirror.open_bucket()

    async def build_report(self, customer: str | None, since: float, until: float) -> Notice:
        return await report.build_report(self._sources, customer, since, until, self.get_console_url())

    async def has_destination(self, customer: str) -> bool:
        """Return True if a destination covers just this customer."""
        return any(item.customer == customer for item in (await self._refresh()).destinations.values())

    async def _follow_change(self) -> None:
        if (revision := self._mirror.items.get(SETTINGS_KEY, 0)) != self._seen_revision:
            await self._refresh()
            self._seen_revision = revision

    async def _refresh(self, change: Callable[[Settings], Settings] | None = None) -> Settings:
        """Read the settings from the engine, store their change, and run their outputs."""
        async with self._lock:
            bucket = await self.open_bucket()
            entry = await bucket.get(SETTINGS_KEY)
            settings = decode(entry.value, Settings) if entry else Settings()
            has_returned = (
                self._seen_revision >= 0 and settings.destinations.keys() - self._settings.destinations.keys()
            )
            if change is not None:
                settings, revision = note_outdated(settings, change(settings)), entry.revision if entry else 0
                await bucket.write([BucketWrite(key=SETTINGS_KEY, value=encode(settings), revision=revision)])
            self._settings = settings
            await self._outputs.apply_notifications(list_outputs(settings))
            if has_returned:
                await self._on_restore()
            return settings

    @handler
    async def _list(self, request: ListNotifications) -> NotificationList:
        settings, statuses = await self._refresh(), {item.name: item for item in self._outputs.statuses()}
        items, site, customers = [], settings.site, self._sources.registry.list_customers()
        for name, item in sorted(settings.destinations.items()):
            row = ListedNotification(
                name, item.kind, item.min_severity, item.scope, item.customer, bool(item.key)
            )
            if status := statuses.get(OUTPUT_PREFIX + name):
                row = replace(row, state=status.state, delivered=status.delivered, problem=status.problem)
            if item.customer and item.customer not in customers:
                row = replace(row, state="failing", problem="the group is no customer any more")
            items.append(row)
        shown = ShownSettings(
            console_url=site.console_url,
            default_console_url=self._default_url,
            smtp_server=site.smtp_server,
            smtp_port=site.smtp_port,
            smtp_security=site.smtp_security,
            smtp_username=site.smtp_username,
            has_smtp_password=bool(site.smtp_password),
            sender=site.sender,
        )
        return NotificationList(items, len(items), shown, customers)

    @handler
    async def _set(self, request: SetNotification) -> Acknowledged:
        item = replace(request.item, since=self._clock.now().timestamp())
        customers = self._sources.registry.list_customers()
        await self._refresh(lambda settings: with_destination(settings, request.name, item, customers))
        return Acknowledged()

    @handler
    async def _set_site(self, request: SetSite) -> Acknowledged:
        await self._refresh(lambda settings: with_site(settings, request.site))
        return Acknowledged()

    @handler
    async def _remove(self, request: RemoveNotification) -> Acknowledged:
        def remove(settings: Settings) -> Settings:
            _require_destination(settings, request.name)
            others = {name: item for name, item in settings.destinations.items() if name != request.name}
            return replace(settings, destinations=others)

        await self._refresh(remove)
        await (await self.open_bucket()).delete(TOLD_PREFIX + OUTPUT_PREFIX + request.name)
        return Acknowledged()

    @handler
    async def _test(self, request: SendTestMessage) -> PeerAnswer:
        _require_destination(await self._refresh(), request.name)
        try:
            return PeerAnswer(
                True, await self._outputs.send_test_alert(OUTPUT_PREFIX + request.name, TEST_TIMEOUT_S)
            )
        except Refused as refusal:
            return PeerAnswer(False, refusal.message.partition(": ")[2] or refusal.message)


def _get_revision(entry: BucketEntry) -> int:
    return entry.revision


def _require_destination(settings: Settings, name: str) -> None:
    if name not in settings.destinations:
        raise Refused(f"there is no notification {name}", UNKNOWN)
