"""Downloads vulnerability advisories and scores from their publishers into the folders that the module `sources`
reads.
"""

from __future__ import annotations

import csv
import json
import os
import re
from collections.abc import AsyncIterator, Callable
from contextlib import suppress
from datetime import datetime
from email.utils import parsedate_to_datetime
from pathlib import Path
from xml.etree import ElementTree

import httpx2

from garrison.core.errors import StoreError
from garrison.vulnerabilities.feeds.model import FeedError
from garrison.vulnerabilities.feeds.sources import CHANGES
from garrison.web.download_client import download

DOWNLOAD_TIMEOUT_S = 86_400.0
MAX_INDEX_BYTES = 256 << 20
MAX_DOWNLOAD_BYTES = 4 << 30
"""Maximum size of one downloaded file."""
MAX_REDHAT_CHANGES = 20_000
"""Maximum number of Red Hat's documents that are downloaded one by one, because they are newer than its archive.

The build warns about the others, and uses their versions in the archive.
"""
_ARCHIVE_BUILD_S = 86_400
"""Time before the date of Red Hat's archive from which changes are downloaded too, because packing it takes a while."""

_OSV = "https://storage.googleapis.com/osv-vulnerabilities"
_UBUNTU = "https://security-metadata.canonical.com"
_REDHAT = "https://security.access.redhat.com/data/csaf/v2/vex-feed"
_AMAZON = "https://cdn.amazonlinux.com"
_SECDB, _ALPINE = "https://secdb.alpinelinux.org", "https://dl-cdn.alpinelinux.org/alpine"
_ALPINE_RELEASES = 8
_MALFORMED_INDEX = (LookupError, TypeError, ValueError)
_FILES = {
    "debian/tracker.json": "https://security-tracker.debian.org/tracker/data/json",
    "debian/osv.zip": f"{_OSV}/Debian/all.zip",
    "ubuntu/osv.tar.xz": f"{_UBUNTU}/osv/osv-all.tar.xz",
    "ubuntu/vex.tar.xz": f"{_UBUNTU}/vex/vex-all.tar.xz",
    "almalinux/osv.zip": f"{_OSV}/AlmaLinux/all.zip",
    "rocky/osv.zip": f"{_OSV}/Rocky%20Linux/all.zip",
    "alpine/osv.zip": f"{_OSV}/Alpine/all.zip",
    "pypi/osv.zip": f"{_OSV}/PyPI/all.zip",
    "npm/osv.zip": f"{_OSV}/npm/all.zip",
    "suse/vex.tar.bz2": "https://ftp.suse.com/pub/projects/security/csaf-vex.tar.bz2",
    "microsoft/cves.zip": "https://github.com/CVEProject/cvelistV5/archive/refs/heads/main.zip",
    "kev/catalog.json": "https://www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json",
    "epss/scores.csv.gz": "https://epss.empiricalsecurity.com/epss_scores-current.csv.gz",
}


async def download_source(
    client: httpx2.AsyncClient, source: str, folder: Path, warn: Callable[[str], None]
) -> None:
    """Download the changed files of one advisory source into `folder`.

    Raises `FeedError`; no file is left partly written.
    """
    try:
        async for name, url in _iter_source_file_urls(client, source):
            await _download_file_if_modified(client, url, folder / name)
        if source == "redhat":
            await _download_redhat(client, folder / source, warn)
    except (
        StoreError,
        ElementTree.ParseError,
        csv.Error,
        *_MALFORMED_INDEX,
    ) as error:
        reason = str(error).partition("\n")[0] or type(error).__name__
        raise FeedError(
            f"{source} cannot be downloaded: {reason}. Without internet, use --from FOLDER."
        ) from error


async def _iter_source_file_urls(client: httpx2.AsyncClient, source: str) -> AsyncIterator[tuple[str, str]]:
    for name, url in _FILES.items():
        if name.startswith(source + "/"):
            yield name, url
    if source == "amazon":
        async for name, url in _iter_amazon_file_urls(client):
            yield name, url
    if source == "alpine":
        listed = re.findall(r"v([0-9]{1,3})\.([0-9]{1,3})/", await _fetch_index(client, _SECDB))
        for major, minor in sorted({(int(major), int(minor)) for major, minor in listed})[-_ALPINE_RELEASES:]:
            for name in (f"v{major}.{minor}/main", f"v{major}.{minor}/community"):
                yield f"alpine/{name}.json", f"{_SECDB}/{name}.json"
                yield f"alpine/{name}.tar.gz", f"{_ALPINE}/{name}/x86_64/APKINDEX.tar.gz"


async def _fetch_index(client: httpx2.AsyncClient, url: str) -> str:
    body = bytearray()
    await download(url, body.extend, max_bytes=MAX_INDEX_BYTES, timeout_s=DOWNLOAD_TIMEOUT_S, client=client)
    return body.decode(errors="replace")


async def _iter_amazon_file_urls(client: httpx2.AsyncClient) -> AsyncIterator[tuple[str, str]]:
    """Yield the `updateinfo.xml` of both releases, and of each topic of the extras of Amazon Linux 2."""
    repositories = {"2023": "al2023/core/mirrors/latest", "2": "2/core/latest"}
    for topic in json.loads(await _fetch_index(client, f"{_AMAZON}/2/extras-catalog-x86_64.json"))["topics"]:
        if re.fullmatch(r"\w[\w.+-]{0,60}", topic["n"], re.ASCII):
            repositories[f"2-{topic['n']}"] = f"2/extras/{topic['n']}/latest"
    for name, repository in repositories.items():
        mirror = (
            (await _fetch_index(client, f"{_AMAZON}/{repository}/x86_64/mirror.list")).split()[0].rstrip("/")
        )
        index = ElementTree.fromstring(await _fetch_index(client, f"{mirror}/repodata/repomd.xml"))
        location = index.find("{*}data[@type='updateinfo']/{*}location")
        if location is not None and (suffix := re.search(r"\.xml(\.\w+)?$", location.attrib["href"])):
            yield f"amazon/{name}{suffix[0]}", f"{mirror}/{location.attrib['href']}"
        elif "extras" not in repository:  # many topics never had an advisory
            raise ValueError(f"{mirror} has no advisories")


async def _download_redhat(client: httpx2.AsyncClient, folder: Path, warn: Callable[[str], None]) -> None:
    """Download Red Hat's archive of VEX documents, and the changes and deletions since it was packed."""
    latest, archive = (
        (await _fetch_index(client, f"{_REDHAT}/archive_latest.txt")).strip(),
        folder / "vex-feed.tar.zst",
    )
    await _download_file_if_modified(client, f"{_REDHAT}/{latest}", archive)
    since = archive.stat().st_mtime - _ARCHIVE_BUILD_S
    changed, deleted = [
        await _fetch_index(client, f"{_REDHAT}/{name}.csv") for name in ("changes", "deletions")
    ]
    changes = sorted(
        (moment, is_deleted, name)
        for index, is_deleted in ((changed, False), (deleted, True))
        for name, time in filter(None, csv.reader(index.splitlines()))
        if re.fullmatch(r"[0-9]{4}/cve-[0-9-]{1,20}\.json", name)
        and (moment := datetime.fromisoformat(time).timestamp()) >= since
    )
    if (excess := len(changes) - MAX_REDHAT_CHANGES) > 0:
        warn(
            f"redhat: {excess} changed documents are taken from the archive, because there are too many changes"
        )
    newest = {Path(name).name: (name, is_deleted) for _, is_deleted, name in changes[-MAX_REDHAT_CHANGES:]}
    (folder / CHANGES).mkdir(exist_ok=True)
    for path in list((folder / CHANGES).iterdir()):
        if path.name not in newest or not path.stat().st_size:
            path.unlink()
    for file_name, (name, is_deleted) in newest.items():
        if is_deleted:
            (folder / CHANGES / file_name).write_bytes(b"")
        else:
            await _download_file_if_modified(client, f"{_REDHAT}/{name}", folder / CHANGES / file_name)


async def _download_file_if_modified(client: httpx2.AsyncClient, url: str, path: Path) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    with (unfinished := path.with_name("unfinished")).open("wb") as file:
        headers = await download(
            url,
            file.write,
            max_bytes=MAX_DOWNLOAD_BYTES,
            timeout_s=DOWNLOAD_TIMEOUT_S,
            client=client,
            modified_since=path.stat().st_mtime if path.exists() else None,
        )
    if headers is None:
        unfinished.unlink()
        return
    with suppress(ValueError):  # without the header, the time of the download is the date of the source
        changed = parsedate_to_datetime(headers.get("last-modified", "")).timestamp()
        os.utime(unfinished, (changed, changed))
    unfinished.replace(path)
