"""Downloads vulnerability advisories and scores from their publishers into the folders that the module `sources`
reads.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import suppress
from email.utils import formatdate, parsedate_to_datetime
from pathlib import Path

import httpx2

from garrison.vulnerabilities.feeds.model import FeedError

READ_TIMEOUT_S = 120.0
"""Time without data after which a download fails."""
MAX_DOWNLOAD_BYTES = 4 << 30
"""Maximum size of one downloaded file."""

_OSV = "https://storage.googleapis.com/osv-vulnerabilities"
_UBUNTU = "https://security-metadata.canonical.com"
_REDHAT = "https://security.access.redhat.com/data/csaf/v2/vex"
_SECDB, _ALPINE = "https://secdb.alpinelinux.org", "https://dl-cdn.alpinelinux.org/alpine"
_ALPINE_RELEASES = 8
_FILES = {
    "debian/tracker.json": "https://security-tracker.debian.org/tracker/data/json",
    "debian/osv.zip": f"{_OSV}/Debian/all.zip",
    "ubuntu/osv.tar.xz": f"{_UBUNTU}/osv/osv-all.tar.xz",
    "ubuntu/vex.tar.xz": f"{_UBUNTU}/vex/vex-all.tar.xz",
    "almalinux/osv.zip": f"{_OSV}/AlmaLinux/all.zip",
    "rocky/osv.zip": f"{_OSV}/Rocky%20Linux/all.zip",
    "alpine/osv.zip": f"{_OSV}/Alpine/all.zip",
    "suse/vex.tar.bz2": "https://ftp.suse.com/pub/projects/security/csaf-vex.tar.bz2",
    "microsoft/cves.zip": "https://github.com/CVEProject/cvelistV5/archive/refs/heads/main.zip",
    "kev/catalog.json": "https://www.cisa.gov/sites/default/files/feeds/known_exploited_vulnerabilities.json",
    "epss/scores.csv.gz": "https://epss.empiricalsecurity.com/epss_scores-current.csv.gz",
}


def download_source(client: httpx2.Client, source: str, folder: Path) -> None:
    """Download the changed files of one advisory source into `folder`.

    Raises `FeedError`; no file is left partly written.
    """
    try:
        for name, url in _iter_source_file_urls(client, source):
            _download_file_if_modified(client, url, folder / name)
    except (httpx2.HTTPError, httpx2.InvalidURL) as error:
        reason = str(error).partition("\n")[0] or type(error).__name__
        raise FeedError(
            f"{source} cannot be downloaded: {reason}. Without internet, use --from FOLDER."
        ) from error


def _iter_source_file_urls(client: httpx2.Client, source: str) -> Iterator[tuple[str, str]]:
    yield from ((name, url) for name, url in _FILES.items() if name.startswith(source + "/"))
    if source == "redhat":
        latest = client.get(f"{_REDHAT}/archive_latest.txt").raise_for_status().text.strip()
        yield "redhat/vex.tar.zst", f"{_REDHAT}/{latest}"
    if source == "alpine":
        listed = re.findall(r"v([0-9]{1,3})\.([0-9]{1,3})/", client.get(_SECDB).raise_for_status().text)
        for major, minor in sorted({(int(major), int(minor)) for major, minor in listed})[-_ALPINE_RELEASES:]:
            for name in (f"v{major}.{minor}/main", f"v{major}.{minor}/community"):
                yield f"alpine/{name}.json", f"{_SECDB}/{name}.json"
                yield f"alpine/{name}.tar.gz", f"{_ALPINE}/{name}/x86_64/APKINDEX.tar.gz"


def _download_file_if_modified(client: httpx2.Client, url: str, path: Path) -> None:
    headers = {"If-Modified-Since": formatdate(path.stat().st_mtime, usegmt=True)} if path.exists() else {}
    with client.stream(
        "GET", url, headers=headers, follow_redirects=True, timeout=READ_TIMEOUT_S
    ) as response:
        if response.status_code == 304:
            return
        response.raise_for_status()
        path.parent.mkdir(parents=True, exist_ok=True)
        with (unfinished := path.with_name("unfinished")).open("wb") as file:
            for chunk in response.iter_bytes():
                if file.tell() + file.write(chunk) > MAX_DOWNLOAD_BYTES:
                    raise FeedError(f"{url} has more than {MAX_DOWNLOAD_BYTES >> 30} GiB")
        with suppress(ValueError):  # without the header, the time of the download is the date of the source
            changed = parsedate_to_datetime(response.headers.get("last-modified", "")).timestamp()
            os.utime(unfinished, (changed, changed))
        unfinished.replace(path)
