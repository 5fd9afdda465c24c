"""The collectors for Office 365, Microsoft Graph and GitHub.

Sources: "Office 365 Management Activity API reference", "Paging Microsoft Graph data in your app", "Microsoft Graph
throttling guidance", and "Get the audit log for an organization" in GitHub's REST reference.
"""

from __future__ import annotations

import asyncio
import re
from abc import abstractmethod
from collections.abc import Callable
from datetime import UTC, datetime
from functools import partial
from urllib.parse import quote, urlencode

from garrison.config.sections import cloud
from garrison.core.batches import batched
from garrison.core.times import DAY_S
from garrison.local.cloud.api_client import (
    MAX_CLOCK_SKEW_S,
    TOO_OLD,
    ApiClient,
    Connections,
    HttpRefusal,
    log_in_to_microsoft,
    parse_json,
    require_records,
)
from garrison.local.cloud.collector import (
    BATCH_RECORDS,
    Collector,
    CollectorDependencies,
    CollectorError,
    Cursor,
    Record,
    encode_record,
)
from garrison.outputs.destinations.http_client import DestinationAnswer

OVERLAP_S, SWEEP_INTERVAL_S = 300, 900.0
"""Each run reads the last five minutes again. One run in fifteen minutes reads the whole late window again."""

OFFICE_RETENTION_S = 7 * DAY_S - 3600
"""The API refuses a period that begins over seven days ago. The hour is a margin for the time of a run."""

MIN_RETENTION_S = 7 * DAY_S
"""GitHub keeps Git events for this time, and so does Entra ID with its logs unless the tenant has a license."""

_NO_SUBSCRIPTION, _STOPPED_SUBSCRIPTION, _EXPIRED_CONTENT = "AF20022", "AF20023", "AF20051"
_NEXT_LINK = re.compile(r'<([^<>]*)>\s*;\s*rel="next"')
_GRAPH_TIME_FIELDS = {
    **dict.fromkeys(("auditEvents", "directoryAudits", "provisioning"), "activityDateTime"),
    **dict.fromkeys(("riskDetections", "servicePrincipalRiskDetections"), "detectedDateTime"),
    **dict.fromkeys(("riskyUsers", "riskyServicePrincipals"), "riskLastUpdatedDateTime"),
}
"""The field by which a list is filtered, where it is not `createdDateTime`."""


def _format_time(at: int) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%S")


def _identify(record: Record, *fields: str) -> str:
    """Return the record's id with its further `fields`, or all of its content if it has no id."""
    if fields and record.get(fields[0]):
        return " ".join(str(record.get(name, "")) for name in fields)
    return encode_record(record).decode()


class ApiCollector(Collector):
    """Reads one log of an HTTP API in windows of time."""

    step_s = 3600
    retention_s: int | None = None

    def __init__(self, deps: CollectorDependencies, name: str, options: cloud.ApiOptions, url: str) -> None:
        super().__init__(deps, name, name.partition(" ")[0], options.schedule)
        self._options = options
        self._swept_at = float("-inf")
        self.url = url
        self.connections = Connections(deps.clock)
        self.api = ApiClient(self.connections, url, self.log_in, deps.clock)

    @abstractmethod
    async def log_in(self) -> tuple[str, float]:
        """Return a token, and the seconds for which it is valid."""

    @abstractmethod
    async def read_window(self, cursor: Cursor, start: int, end: int) -> None:
        """Submit the new records of a period."""

    async def collect(self) -> None:
        clock, late_s = self.deps.clock, self._options.late_window_s
        now, began = int(clock.now().timestamp()), clock.monotonic()
        cursor = await Cursor.open(
            self.deps, self.name, now - (0 if self._options.only_future_events else late_s)
        )
        position = cursor.position
        gap = self._describe_expired_period(position.until, now)
        if position.until > now + 2 * MAX_CLOCK_SKEW_S:
            gap = "its position lay in the future, so some from the time of a wrong clock may be missing"
            position.start = position.until = now - late_s
        if self.retention_s is not None:
            position.start = max(position.start, now - self.retention_s)
        if gap:
            self.report_gap(gap)
        is_sweep = began - self._swept_at >= min(SWEEP_INTERVAL_S, late_s / 4)
        try:
            if not await cursor.read_windows(
                self.read_window,
                reach_s=late_s if is_sweep else OVERLAP_S,
                step_s=self.step_s,
                late_window_s=late_s,
            ):
                self.report_full_late_window()
        finally:
            await self.connections.close()
        if is_sweep:
            self._swept_at = began

    def _describe_expired_period(self, until: int, now: int) -> str:
        if until >= now - (self.retention_s or MIN_RETENTION_S):
            return ""
        verb = "no longer has" if self.retention_s else "may no longer have"
        return f"the server {verb} those since {_format_time(until)}Z"

    async def submit_new(
        self, cursor: Cursor, records: dict[str, Record], wrap: Callable[[Record], Record]
    ) -> None:
        """Submit those of the records, given by their identity, that the cursor has not seen."""
        identities = [identity for identity in records if cursor.is_new(identity)]
        await self.submit((identity, wrap(records[identity])) for identity in identities)
        await cursor.mark_read(identities)


class OfficeCollector(ApiCollector):
    """Lists the blobs of one content type by the time at which they became available, and reads the new ones."""

    step_s = DAY_S
    retention_s = OFFICE_RETENTION_S

    def __init__(self, deps: CollectorDependencies, source: cloud.OfficeSource) -> None:
        tenant = source.tenant
        login_url, api_url = cloud.OFFICE_CLOUDS[tenant.api_type]
        name = f"office365 {tenant.tenant_id} {source.subscription}"
        super().__init__(deps, name, source.options, tenant.api_url or api_url)
        self._source = source
        self._token_url = f"{tenant.login_url or login_url}/{tenant.tenant_id}/oauth2/v2.0/token"

    async def log_in(self) -> tuple[str, float]:
        tenant = self._source.tenant
        secret = tenant.client_secret
        if tenant.client_secret_path:
            try:
                secret = (
                    await asyncio.to_thread((self.deps.home / tenant.client_secret_path).read_text)
                ).strip()
            except (OSError, ValueError):
                raise CollectorError("the file of <client_secret_path> cannot be read") from None
        return await log_in_to_microsoft(
            self.connections, self._token_url, tenant.client_id, secret, self.url
        )

    def _build_url(self, operation: str, **parameters: str) -> str:
        tenant_id = self._source.tenant.tenant_id
        query = urlencode(
            {"contentType": self._source.subscription, "PublisherIdentifier": tenant_id, **parameters}
        )
        return f"{self.url}/api/v1.0/{tenant_id}/activity/feed/subscriptions/{operation}?{query}"

    async def read_window(self, cursor: Cursor, start: int, end: int) -> None:
        url = self._build_url("content", startTime=_format_time(start), endTime=_format_time(end))
        try:
            async for blobs in self.api.read_pages(
                url, lambda answer: (parse_json(answer), answer.headers.get("nextpageuri"))
            ):
                for blob in blobs:
                    if cursor.is_new(identity := _identify(blob, "contentId")):
                        await self.read_or_skip_file(f"the blob {identity}", partial(self._read_blob, blob))
                        await cursor.mark_read([identity])
        except HttpRefusal as refusal:
            if refusal.code not in (_NO_SUBSCRIPTION, _STOPPED_SUBSCRIPTION):
                raise
            if refusal.code == _STOPPED_SUBSCRIPTION or cursor.position.seen:
                self.report_gap("its subscription was stopped, and the server has none of that time")
            await self.api.request(self._build_url("start"), "POST")  # it has no content before its start

    async def _read_blob(self, blob: Record) -> None:
        try:
            records = require_records(parse_json(await self.api.request(blob.get("contentUri"))))
        except HttpRefusal as refusal:
            if refusal.code != _EXPIRED_CONTENT:
                raise
            self.report_gap("the server has deleted a blob that it listed")
            return
        added = {"Subscription": self._source.subscription}
        for batch in batched(records, BATCH_RECORDS):
            await self.submit(
                (_identify(record), {"integration": "office365", "office365": record | added})
                for record in batch
            )


def _split_graph_page(answer: DestinationAnswer) -> tuple[object, object]:
    page = parse_json(answer)
    return (page.get("value"), page.get("@odata.nextLink")) if isinstance(page, dict) else (None, None)


class GraphCollector(ApiCollector):
    """Reads one list of Microsoft Graph. The lists of devices have no time, so each run reads them whole."""

    def __init__(self, deps: CollectorDependencies, source: cloud.GraphSource) -> None:
        tenant, path = source.tenant, f"{source.resource}/{source.relationship}"
        login_url, api_url = cloud.GRAPH_CLOUDS[tenant.api_type]
        super().__init__(
            deps, f"ms-graph {tenant.tenant_id} {path}", source.options, tenant.api_url or api_url
        )
        self._source = source
        self._token_url = f"{tenant.login_url or login_url}/{tenant.tenant_id}/oauth2/v2.0/token"
        self._list_url = f"{self.url}/{source.options.version}/{quote(path)}?$top={source.options.page_size}"

    async def log_in(self) -> tuple[str, float]:
        tenant = self._source.tenant
        return await log_in_to_microsoft(
            self.connections, self._token_url, tenant.client_id, tenant.secret_value, self.url
        )

    def _wrap(self, record: Record) -> Record:
        added = {"resource": self._source.resource, "relationship": self._source.relationship}
        return {"integration": "ms-graph", "ms-graph": record | added}

    async def collect(self) -> None:
        if self._source.resource != "deviceManagement" or self._source.relationship == "auditEvents":
            await super().collect()
            return
        scan_id = int(self.deps.clock.now().timestamp())
        try:
            async for records in self.api.read_pages(self._list_url, _split_graph_page):
                await self.submit(
                    (f"{scan_id} {_identify(record, 'id')}", {"scan_id": scan_id, **self._wrap(record)})
                    for record in records
                )
        finally:
            await self.connections.close()

    async def read_window(self, cursor: Cursor, start: int, end: int) -> None:
        field = _GRAPH_TIME_FIELDS.get(self._source.relationship, "createdDateTime")
        period = quote(f"{field} ge {_format_time(start)}Z and {field} le {_format_time(end)}Z")
        try:
            async for records in self.api.read_pages(f"{self._list_url}&$filter={period}", _split_graph_page):
                await self.submit_new(
                    cursor, {_identify(record, "id", field): record for record in records}, self._wrap
                )
        except HttpRefusal as refusal:
            if refusal.code != TOO_OLD:
                raise
            self.report_gap("the server no longer has the oldest ones")


def _split_github_page(answer: DestinationAnswer) -> tuple[object, object]:
    link = _NEXT_LINK.search(answer.headers.get("link", ""))
    return parse_json(answer), link and link[1]


class GithubCollector(ApiCollector):
    """Reads the audit log of one organization."""

    def __init__(self, deps: CollectorDependencies, source: cloud.GithubSource) -> None:
        organization = source.organization
        name = f"github {organization.org_name} {source.event_type}"
        if organization.api_url != cloud.GithubOrganization().api_url:  # another server has its own position
            name += f" at {organization.api_url.partition('://')[2]}"
        super().__init__(deps, name, source.options, organization.api_url)
        self._source = source

    async def log_in(self) -> tuple[str, float]:
        return self._source.organization.api_token, DAY_S

    async def read_window(self, cursor: Cursor, start: int, end: int) -> None:
        phrase = f"created:{_format_time(start)}Z..{_format_time(end)}Z"
        query = urlencode(
            {"phrase": phrase, "include": self._source.event_type, "order": "asc", "per_page": 100}
        )
        url = f"{self.url}/orgs/{self._source.organization.org_name}/audit-log?{query}"
        async for records in self.api.read_pages(url, _split_github_page):
            await self.submit_new(
                cursor,
                {_identify(record, "_document_id"): record for record in records},
                lambda record: {"integration": "github", "github": record},
            )
