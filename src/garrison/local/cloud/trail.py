"""The collector for CloudTrail files in an S3 bucket. Each account and region has its own position.

    PATH/AWSLogs/[ORGANIZATION/]ACCOUNT/CloudTrail/REGION/2026/01/31/ACCOUNT_CloudTrail_REGION_20260131T0115Z_ID.json.gz

Source: "Finding your CloudTrail log files" in the AWS CloudTrail User Guide.
"""

from __future__ import annotations

import asyncio
import re
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any

from obstore.exceptions import BaseError
from obstore.store import S3Store

from garrison.config.sections.cloud import TrailSource, parse_day
from garrison.core.log import printable
from garrison.core.times import DAY_S
from garrison.local.cloud import trail_file
from garrison.local.cloud.api_client import Connections
from garrison.local.cloud.aws_login import assume_role, load_keys
from garrison.local.cloud.collector import (
    BATCH_RECORDS,
    MAX_FILE_TRIES,
    Collector,
    CollectorDependencies,
    CollectorError,
    Cursor,
    DamagedContent,
    encode_record,
)

TIMEOUT = timedelta(minutes=2)
"""Timeout for one S3 request."""

STEP_S = 7 * DAY_S

_ACCOUNT, _ORGANIZATION = re.compile(r"[0-9]{12}"), re.compile(r"o-[a-z0-9]{1,32}")
_FILE = re.compile(r"([0-9]{4})/([0-9]{2})/([0-9]{2})/(?:.*_[0-9]{8}T([0-9]{4})Z_)?.*\.json(?:\.gz)?")


@contextmanager
def _translate_errors() -> Iterator[None]:
    """Raise `CollectorError` for a failure of S3. It has only the error's code, because an answer can repeat the key."""
    try:
        yield
    except (BaseError, OSError, ValueError) as error:
        text = str(error)
        if code := re.search(r"<Code>(\w{1,40})</Code>", text) or re.search(r"status code: ([0-9]{3})", text):
            raise CollectorError(f"S3 answers {code[1]}") from None
        raise CollectorError("S3 cannot be reached, or this node has no credentials for it") from None


def _format_minute(at: int) -> str:
    return datetime.fromtimestamp(at, UTC).strftime("%Y%m%d%H%M")


class TrailCollector(Collector):
    """Reads the new files of all accounts and regions in one bucket."""

    def __init__(self, deps: CollectorDependencies, source: TrailSource) -> None:
        parts = (source.path, "AWSLogs", source.path_suffix, source.aws_organization_id)
        self._root = "/".join(filter(None, (part.strip("/") for part in parts)))
        name = " ".join(["aws-s3", f"{source.name}/{self._root}", *source.aws_account_id, *source.regions])
        super().__init__(deps, name, "Wazuh-AWS", source.schedule)
        self._source = source
        self._region = source.bucket_region
        self._store: S3Store | None = None
        self._opened_at = 0.0
        self._discard = re.compile(source.discard_regex) if source.discard_field else None

    async def collect(self) -> None:
        source, now = self._source, int(self.deps.clock.now().timestamp())
        # The first day is stored, so that an account or a region that appears later is read from its first file.
        origin = await Cursor.open(self.deps, f"aws-s3 {source.name}/{self._root}", now - now % DAY_S)
        first_day = parse_day(source.only_logs_after)
        self._store = None
        store, failures = await self._get_store(), []
        with _translate_errors():
            folders = await self._list_region_folders(store)
        if not folders:
            raise CollectorError("the bucket has no CloudTrail folder for this path, account and region")
        for account, folder in folders:
            cursor = await Cursor.open(
                self.deps, f"aws-s3 {source.name}/{folder}", first_day or origin.position.start
            )
            cursor.position.start = max(cursor.position.start, first_day or 0)
            late_s, read = source.late_window_s, partial(self._read_window, account, folder)
            try:
                if not await cursor.read_windows(read, reach_s=late_s, step_s=STEP_S, late_window_s=late_s):
                    self.report_full_late_window()
            except CollectorError as error:  # the other regions go on
                failures.append(error)
        if failures:
            raise failures[0]

    async def _get_store(self) -> S3Store:
        """Return the client of the bucket. It gets new keys in each run, and before those of a role expire."""
        now = self.deps.clock.monotonic()
        if self._store is None or now - self._opened_at >= self._source.iam_role_duration_s / 2:
            connections = Connections(self.deps.clock)
            try:
                self._store, self._opened_at = await self._open_store(connections), now
            finally:
                await connections.close()
        return self._store

    async def _open_store(self, connections: Connections) -> S3Store:
        source = self._source
        keys = await asyncio.to_thread(load_keys, source)
        if source.iam_role_arn:
            keys = await assume_role(
                connections, source, keys, datetime.now(UTC)
            )  # S3 signs by this clock too
        if not (self._region or source.service_endpoint):
            self._region = await self._ask_for_region(connections)
        named = {**keys, "endpoint": source.service_endpoint, "region": self._region}
        options: dict[str, Any] = {name: value for name, value in named.items() if value}
        with _translate_errors():
            return await asyncio.to_thread(
                lambda: S3Store(
                    source.name,
                    client_options={
                        "allow_http": source.service_endpoint.startswith("http:"),
                        "timeout": TIMEOUT,
                    },
                    retry_config={"max_retries": 3},
                    **options,
                )
            )

    async def _ask_for_region(self, connections: Connections) -> str:
        """Return the bucket's region, which S3 names in its answer to anyone."""
        answer = await connections.request("HEAD", f"https://s3.amazonaws.com/{self._source.name}")
        if not re.fullmatch(r"[a-z0-9-]{1,40}", region := answer.headers.get("x-amz-bucket-region", "")):
            raise CollectorError("S3 does not know the bucket; check <name>, or set <bucket_region>")
        return region

    async def _list_region_folders(self, store: S3Store) -> list[tuple[str, str]]:
        """Return each account with the folder of each of its regions."""

        async def list_folders(parent: str) -> list[tuple[str, str]]:
            paths = (await store.list_with_delimiter_async(parent))["common_prefixes"]
            return [(path.rstrip("/").rpartition("/")[2], path.rstrip("/")) for path in paths]

        source, folders = self._source, await list_folders(self._root)
        for path in [path for name, path in folders if _ORGANIZATION.fullmatch(name)]:
            folders += await list_folders(path)
        return [
            (account, folder)
            for account, path in folders
            if _ACCOUNT.fullmatch(account) and account in (source.aws_account_id or [account])
            for region, folder in await list_folders(f"{path}/CloudTrail")
            if region in (source.regions or [region])
        ]

    async def _read_window(self, account: str, folder: str, cursor: Cursor, start: int, end: int) -> None:
        first, last, paths = _format_minute(start + 59), _format_minute(end), []
        store = await self._get_store()
        with _translate_errors():
            async for page in store.list(folder, offset=f"{folder}/{first[:4]}/{first[4:6]}/{first[6:8]}"):
                matches = (_FILE.fullmatch(entry["path"], len(folder) + 1) for entry in page)
                minutes = [("".join(match.groups("0000")), match.string) for match in matches if match]
                paths += [path for minute, path in minutes if first <= minute <= last and cursor.is_new(path)]
                if minutes and minutes[-1][0][:8] > last[:8]:
                    break
        max_tries = 1 if self._source.skip_on_error else MAX_FILE_TRIES
        for path in paths:
            read = partial(self._read_file, await self._get_store(), account, path)
            await self.read_or_skip_file(f"the file {path}", read, max_tries)
            await cursor.mark_read([path])

    async def _read_file(self, store: S3Store, account: str, path: str) -> None:
        """Submit the records of one file. Raises `CollectorError`."""
        content = bytearray()
        with _translate_errors():
            async for chunk in (await store.get_async(path)).stream(1 << 20):
                content += chunk
                if len(content) > trail_file.MAX_FILE_BYTES:
                    break
        try:
            await self._submit_records(
                await asyncio.to_thread(trail_file.unpack_file, bytes(content)), account, path
            )
        except ValueError as error:
            raise DamagedContent(printable(str(error), 80)) from None

    async def _submit_records(self, text: str, account: str, path: str) -> None:
        source = self._source
        log_info = {"aws_account_alias": source.aws_account_alias, "log_file": path, "s3bucket": source.name}
        discard, field = self._discard, source.discard_field.split(".")
        for batch in trail_file.iter_batches(text, BATCH_RECORDS):
            await self.submit(
                (
                    f"{account} {encode_record(record).decode()}",
                    trail_file.build_event(record, account, log_info),
                )
                for record in batch
                if not (discard and trail_file.has_matching_field(record, field, discard))
            )
