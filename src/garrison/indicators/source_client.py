"""Fetches a feed from its server, or unpacks an imported file, and returns its entries. Runs in the child process."""

from __future__ import annotations

import gzip
import io
import re
import zipfile
from base64 import b64encode
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import partial
from itertools import chain, islice
from urllib.parse import parse_qsl, quote, urlencode, urlsplit

import httpx2
import msgspec

from garrison.core.decoding import decode_json
from garrison.core.errors import StoreError
from garrison.core.rpc import T
from garrison.core.times import parse_iso_time
from garrison.indicators import misp, stix, text_formats
from garrison.indicators.entries import Entry, Record, parse_timestamp
from garrison.indicators.model import (
    MAX_FILE_BYTES,
    MAX_UPDATE_BYTES,
    FeedError,
    FeedSettings,
)
from garrison.indicators.secret import KEY_PLACEHOLDER, FeedSecret
from garrison.web.answers.indicators import FeedFormat
from garrison.web.download_client import download

DOWNLOAD_TIMEOUT_S = 600.0
MAX_PAGES, MAX_EVENTS = 10_000, 100_000
"""Maximum number of TAXII pages and of MISP events. An update with more fails."""
MAX_FAILED_EVENTS = 20
"""An update fails if more MISP events cannot be read. Up to then, each such event keeps its former values."""

_TAXII_QUERY = {"match[type]": "indicator", "limit": "1000"}
"""`limit` is optional, but medallion fails on `next` without it."""
_TAXII_URL = re.compile(r".*/collections/[^/]+(/objects)?/?")


@dataclass(slots=True)
class Fetched:
    """The content of a feed. `records` are those that the next update starts from."""

    format: FeedFormat
    entries: Iterable[Entry]
    position: str = ""
    records: dict[str, Record] = field(default_factory=dict)


def _list_entries(records: Mapping[str, Record]) -> Iterator[Entry]:
    return (entry for key in sorted(records) for entry in records[key].entries)


def _decode_json(data: bytes, target_type: type[T], expected: str) -> T:
    try:
        return decode_json(data.removeprefix(b"\xef\xbb\xbf"), type=target_type)
    except (msgspec.DecodeError, UnicodeError) as error:
        raise FeedError(f"it is cut, or no {expected} ({error})") from error


class SourceReader:
    """Reads the content of one update within MAX_UPDATE_BYTES. Methods raise `FeedError` and `StoreError`."""

    def __init__(self, settings: FeedSettings, secret: FeedSecret, client: httpx2.AsyncClient) -> None:
        self._settings = settings
        self._secret = secret
        self._client = client
        self._url = urlsplit(secret.url.replace(KEY_PLACEHOLDER, quote(secret.key, safe="")))
        self._left_bytes = MAX_UPDATE_BYTES

    async def fetch(self, position: str, records: dict[str, Record]) -> Fetched | None:
        """Return the feed's content, or None if the server says that it is unchanged."""
        path, wanted = self._url.path, self._settings.format
        if wanted == "taxii" or (wanted == "auto" and _TAXII_URL.fullmatch(path)):
            return await self._fetch_taxii(position, records)
        if path.endswith("/manifest.json") or (wanted == "misp" and not path.endswith((".json", ".zip"))):
            folder = path.removesuffix("manifest.json").rstrip("/")

            async def fetch_file(name: str) -> bytes:
                return (await self._get(f"{folder}/{name}"))[0]

            return await self._read_misp(fetch_file, records)
        data, headers = await self._get(path, headers={"If-None-Match": position} if position else {})
        if headers is None:
            return None
        fetched, etag = await self.read_file(data), headers.get("etag", "")
        fetched.position = etag if re.fullmatch(r"[ -~]{1,200}", etag) else ""
        return fetched

    async def _get(
        self, path: str, query: Mapping[str, str] | None = None, headers: Mapping[str, str] | None = None
    ) -> tuple[bytes, httpx2.Headers | None]:
        auth, key, headers = self._settings.auth, self._secret.key, dict(headers or {})
        if auth in ("basic", "bearer"):
            token = b64encode(key.encode()).decode() if auth == "basic" else key
            headers["Authorization"] = f"{auth.title()} {token}"
        elif auth.startswith("header:"):
            headers[auth.removeprefix("header:")] = key
        own = dict(parse_qsl(self._url.query))
        url = self._url._replace(path=path, query=urlencode(own | dict(query)) if query else self._url.query)
        body = io.BytesIO()
        answer = await download(
            url.geturl(),
            body.write,
            max_bytes=MAX_FILE_BYTES,
            timeout_s=DOWNLOAD_TIMEOUT_S,
            client=self._client,
            headers=headers,
            has_secret=lambda text: self._secret.hide(text) != text,
        )
        return self.unpack(body.getvalue()), answer

    def unpack(self, data: bytes) -> bytes:
        """Return the data without its gzip compression, if it has one."""
        return self._read_bounded(
            gzip.open(io.BytesIO(data)) if data[:2] == b"\x1f\x8b" else io.BytesIO(data)
        )

    def _read_bounded(self, file: io.BufferedIOBase | zipfile.ZipExtFile) -> bytes:
        data = io.BytesIO()
        for chunk in iter(partial(file.read, 1 << 20), b""):
            self._left_bytes -= data.write(chunk)
            if self._left_bytes < 0 or data.tell() > MAX_FILE_BYTES:
                limit = MAX_UPDATE_BYTES if self._left_bytes < 0 else MAX_FILE_BYTES
                raise FeedError(f"it has more than {limit >> 20} MiB")
        return data.getvalue()

    async def read_file(self, data: bytes) -> Fetched:
        """Return the content of one file. A ZIP archive holds a MISP feed or one file."""
        if data[:4] == b"PK\x03\x04":
            archive = zipfile.ZipFile(io.BytesIO(data))
            members = {
                item.filename.rpartition("/")[2]: item for item in archive.infolist() if not item.is_dir()
            }

            async def read_member(name: str) -> bytes:
                if name not in members:
                    raise StoreError(name, "the archive lacks it")
                return self._read_bounded(archive.open(members[name]))  # type: ignore[arg-type]

            if "manifest.json" in members:
                return await self._read_misp(read_member, {})
            if len(members) != 1:
                raise FeedError("the archive must hold one file, or a MISP feed with its manifest.json")
            data = await read_member(*members)
        wanted, start = self._settings.format, data[:200].lstrip(b"\xef\xbb\xbf \t\r\n")
        if start[:1] == b"<":
            raise FeedError("it is a web page or XML, and no feed")
        if wanted == "misp" or (wanted == "auto" and re.match(rb'\{\s*"Event"', start)):
            return Fetched("misp", misp.read_event(_decode_json(data, misp.EventFile, "MISP event")))
        if wanted in ("stix", "taxii") or (wanted == "auto" and start[:1] == b"{"):
            records: dict[str, Record] = {}
            stix.merge_objects(records, _decode_json(data, stix.Envelope, "STIX bundle").objects)
            return Fetched("stix", _list_entries(records))
        encoding = "utf-16" if data[:2] in (b"\xff\xfe", b"\xfe\xff") else "utf-8-sig"
        lines, columns = io.TextIOWrapper(io.BytesIO(data), encoding, "replace"), self._settings.columns
        first = list(islice(lines, text_formats.MAX_LINES_BEFORE_HEADER))
        if wanted == "csv" or (wanted == "auto" and (columns or text_formats.find_header(first, columns))):
            return Fetched("csv", text_formats.read_csv(first, lines, columns))
        return Fetched("list", text_formats.read_list(chain(first, lines)))

    async def _read_misp(self, read: Callable[[str], Awaitable[bytes]], former: dict[str, Record]) -> Fetched:
        """Return a MISP feed. Only the events with a new timestamp are read."""
        manifest = _decode_json(await read("manifest.json"), dict[str, misp.ListedEvent], "MISP manifest")
        if len(manifest) > MAX_EVENTS:
            raise FeedError(f"it has more than {MAX_EVENTS:,} events")
        records, faults = {}, []
        for event_id, listed in manifest.items():
            version = parse_timestamp(str(listed.timestamp))
            if event_id in former:
                records[event_id] = former[event_id]
                if version and former[event_id].version == version:
                    continue
            try:
                if not misp.EVENT_ID.fullmatch(event_id):
                    raise StoreError("", "it is no id of an event")
                event = _decode_json(await read(f"{event_id}.json"), misp.EventFile, "MISP event")
                records[event_id] = Record(version, list(misp.read_event(event)))
            except (StoreError, FeedError) as error:
                reason = error.reason if isinstance(error, StoreError) else error.message
                faults.append(Entry(f"{event_id[:40]}: {reason}", fault="an event that cannot be read"))
                if len(faults) > min(MAX_FAILED_EVENTS, len(manifest) // 2) or self._left_bytes < 0:
                    raise FeedError(f"its events cannot be read, such as {faults[-1].text}") from error
        return Fetched("misp", chain(_list_entries(records), faults), records=records)

    async def _fetch_taxii(self, cursor: str, records: dict[str, Record]) -> Fetched:
        """Return a TAXII collection, of which `records` has all objects up to `cursor`.

        No page is asked for twice, because a server may move on with each request for the same `next`.
        """
        path = f"{self._url.path.rstrip('/').removesuffix('/objects')}/objects/"
        query = _TAXII_QUERY | ({"added_after": cursor} if cursor else {})
        for _ in range(MAX_PAGES):
            data, headers = await self._get(path, query, {"Accept": "application/taxii+json;version=2.1"})
            page = _decode_json(data, stix.Envelope, "TAXII envelope")
            stix.merge_objects(records, page.objects)
            last = parse_iso_time(headers.get("x-taxii-date-added-last", "")) if headers else None
            if last and page.objects:
                cursor = max(cursor, last.isoformat(timespec="microseconds").replace("+00:00", "Z"))
            if not page.more:
                return Fetched("taxii", _list_entries(records), cursor, records)
            if page.next:
                query["next"] = page.next
            elif cursor and cursor != query.get("added_after"):
                query = _TAXII_QUERY | {"added_after": cursor}
            else:
                raise FeedError("the server announces more objects, but names no next page")
        raise FeedError(f"it has more than {MAX_PAGES:,} pages")
