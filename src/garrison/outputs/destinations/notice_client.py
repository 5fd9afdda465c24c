"""Stands before a destination that people read, and passes on only news, summaries of floods and weekly reports.

    bucket `notifications`    key `told.OUTPUT`    value: `Told`

The memory is written after the destination has a message. So only a node that dies between the two repeats one.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Sequence

import msgspec
import orjson

from garrison.config.outputs.model import Audience
from garrison.coordination.link import BucketEntry, BucketWrite
from garrison.core.decoding import convert
from garrison.core.errors import Conflict, PeerError
from garrison.core.rpc import Document, decode, encode
from garrison.core.times import DAY_S, format_iso_time
from garrison.outputs.alert import TEST_OFFSET, Notice, OutgoingAlert
from garrison.outputs.destination import (
    BatchReceipt,
    BatchRefused,
    Destination,
    DestinationUnavailable,
    OutputContext,
)
from garrison.outputs.notices import IncidentState, Told, describe_flood, describe_incident

log = logging.getLogger(__name__)

TOLD_PREFIX = "told."
READ_INTERVAL_S = 60.0
"""The master reads the memory this often, because another node may have left a flood in it."""
WEEK_S = 7 * DAY_S
FIRST_REPORT_AT = 4 * DAY_S + 6 * 3600
"""A Monday, 06:00 UTC. The zone of a node does not count, because each master must find the same week."""
REPORT_RETRY_S = 300.0
MAX_REPORT_S = 5 * WEEK_S
"""The longest period of a report after a downtime."""


class NoticeDestination(Destination):
    """Sends at most one message for each call, so that a failure repeats no other."""

    def __init__(self, inner: Destination, audience: Audience, context: OutputContext) -> None:
        assert context.notices is not None
        self._inner, self._audience, self._port, self._clock = inner, audience, context.notices, context.clock
        self._name, self._key = context.config.name, TOLD_PREFIX + context.config.name
        self._is_inner_started = False
        self._last_read, self._read_at = Told(), -math.inf
        self._entry: BucketEntry | None = None
        self._unsaved: Told | None = None

    def batch_delay_s(self, oldest_alert: OutgoingAlert) -> float:
        return self._inner.batch_delay_s(oldest_alert)

    async def send(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        audience, url, now = self._audience, self._port.get_console_url(), self._clock.now().timestamp()
        if batch[0].offset == TEST_OFFSET:
            notice = Notice("Test message of Garrison", batch[0].field_text("full_log"), f"{url}/incidents")
            if audience.is_report:
                notice = await self._port.build_report(audience.customer, now - WEEK_S, now)
            return await self._tell(batch[0].id, notice, {})
        wanted = [(index, incident) for index, alert in enumerate(batch) if (incident := self._select(alert))]
        receipt = BatchReceipt(len(batch), skipped=len(batch))
        if not wanted:
            return receipt
        told = await self._read()
        for index, incident in wanted:
            news = told.take_record(incident, audience.min_severity, audience.since)
            if news and told.admit(incident, now, has_grown=news == "grew"):
                record = batch[index]
                notice = describe_incident(incident, news, record.field_text("full_log"), url)
                await self._tell(record.id, notice, record.fields)
                receipt = BatchReceipt(index + 1, skipped=index)
                break
        await self._save(told)
        return receipt

    def _select(self, record: OutgoingAlert) -> IncidentState | None:
        audience = self._audience
        if audience.is_report or record.at.timestamp() < int(audience.since):
            return None
        incident = convert(record.fields["incident"], IncidentState)
        if audience.customer is None and (severity := incident.provider_severity) is not None:
            news_count = incident.news_count - incident.customer_news_count
            return (
                msgspec.structs.replace(incident, severity=severity, news_count=news_count)
                if severity
                else None
            )
        return incident if audience.customer in (None, incident.customer) else None

    def has_own_work(self) -> bool:
        now = self._clock.now().timestamp()
        if not self._port.is_master():
            self._read_at = -math.inf
            return False
        if self._audience.is_report:
            return self._is_report_due(self._last_read, now)
        is_stale = self._clock.monotonic() - self._read_at >= READ_INTERVAL_S
        return is_stale or self._last_read.find_ended_flood(now) is not None

    def _is_report_due(self, told: Told, now: float) -> bool:
        return max(told.reported_until, self._audience.since) < now - (now - FIRST_REPORT_AT) % WEEK_S

    async def do_own_work(self) -> int:
        told, now = await self._read(), self._clock.now().timestamp()
        if self._audience.is_report and self._is_report_due(told, now):
            since = max(told.reported_until or now - WEEK_S, now - MAX_REPORT_S)
            notice = await self._port.build_report(self._audience.customer, since, now)
            identity, fields = f"report-{(now - FIRST_REPORT_AT) // WEEK_S:.0f}", {}
            told.reported_until = now
        elif (customer := told.find_ended_flood(now)) is not None:
            flood = told.floods.pop(customer)
            notice = describe_flood(customer, flood, self._port.get_console_url())
            identity = f"flood-{customer}-{flood.began_at:.0f}"
            fields = {"summary": {"customer": customer, "held": flood.held}}
        else:
            return 0
        try:
            await self._tell(identity, notice, fields)
        except (BatchRefused, DestinationUnavailable) as error:  # no record could become a dead letter
            raise DestinationUnavailable(str(error), REPORT_RETRY_S * self._audience.is_report) from None
        await self._save(told)
        return 1

    async def _tell(self, identity: str, notice: Notice, fields: Document) -> BatchReceipt:
        if not self._is_inner_started:
            self._is_inner_started = True
            await self._inner.start()
        now, words = self._clock.now(), {"title": notice.title, "text": notice.text, "link": notice.link}
        document = {"timestamp": format_iso_time(now.timestamp() * 1000), "id": identity, **fields}
        line = orjson.dumps(document | {"message": words})
        return await self._inner.send([OutgoingAlert(identity, 0, now, line, notice=notice)])

    async def _read(self) -> Told:
        """Return a copy of the memory, which the caller may change."""
        await self._save()
        self._entry = await (await self._port.open_bucket()).get(self._key)
        self._last_read, self._read_at = self._decode(self._entry), self._clock.monotonic()
        return self._decode(self._entry)

    def _decode(self, entry: BucketEntry | None) -> Told:
        try:
            return decode(entry.value, Told) if entry else Told()
        except PeerError as error:
            log.error("Output '%s' may repeat messages, because its memory is damaged: %s", self._name, error)
            return Told()

    async def _save(self, told: Told | None = None) -> None:
        """Store a changed memory. After a failure it waits here, so that the retry sends no message again."""
        if told is not None and told != self._last_read:
            self._unsaved = told
        while (told := self._unsaved) is not None:
            bucket = await self._port.open_bucket()
            write = BucketWrite(
                key=self._key, value=encode(told), revision=self._entry.revision if self._entry else 0
            )
            try:
                await bucket.write([write])
                self._last_read, self._unsaved = told, None
            except Conflict:  # a former master delivers its late records
                entry = await bucket.get(self._key)
                told.merge(self._decode(entry))
                self._entry = entry

    async def close(self) -> None:
        if self._is_inner_started:
            self._is_inner_started = False
            await self._inner.close()
