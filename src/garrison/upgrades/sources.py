"""Reads packages from their two sources: a repository, and the folder `var/upgrade/` of a node."""

from __future__ import annotations

import hashlib
import io
import os
import re
import stat
from pathlib import Path, PurePosixPath

from garrison.coordination.link import MAX_FILE_BYTES
from garrison.core.errors import Refused, StoreError, format_error
from garrison.upgrades.rpc import FILE_NAME_PATTERN, INVALID_PACKAGE

MAX_VERSIONS_BYTES = 1 << 20
VERSIONS_TIMEOUT_S = 20.0
DOWNLOAD_TIMEOUT_S = 600.0
MAX_DOWNLOADS = 5

NO_FILE = "The WPK file does not exist"


def find_package_name(path: str, folder: Path) -> str:
    """Return the name in a path that leads into `var/upgrade/`, also that of a stock home. Otherwise return ""."""
    given = PurePosixPath(path)
    is_inside = str(given.parent) in (".", "var/upgrade", "/var/ossec/var/upgrade", str(folder))
    return given.name if is_inside and re.match(FILE_NAME_PATTERN, given.name) else ""


def read_package_file(path: Path) -> bytes | None:
    """Return the content of a regular file, or None if it does not exist. Raises `Refused`."""
    try:
        with os.fdopen(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
            status = os.fstat(file.fileno())
            if not stat.S_ISREG(status.st_mode) or status.st_size > MAX_FILE_BYTES:
                raise Refused(
                    f"{path.name} is no file of at most {MAX_FILE_BYTES >> 20} MiB", INVALID_PACKAGE
                )
            return file.read(MAX_FILE_BYTES)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise Refused(f"The package cannot be read: {format_error(error)}", INVALID_PACKAGE) from error


async def _fetch(url: str, max_bytes: int, timeout_s: float) -> bytes:
    from garrison.web.download_client import download  # an idle node needs no HTTP client

    body = io.BytesIO()
    await download(url, body.write, max_bytes=max_bytes, timeout_s=timeout_s)
    return body.getvalue()


async def fetch_listed_sum(folder_url: str, version: str) -> str:
    """Return the SHA-1 that the folder's file `versions` has for a version. Raises `Refused` with the task's error."""
    try:
        listing = await _fetch(folder_url + "versions", MAX_VERSIONS_BYTES, VERSIONS_TIMEOUT_S)
    except StoreError as error:
        raise Refused(f"The repository is not reachable: {error}") from error
    line = re.search(rb"^%s[ \t]+([0-9a-fA-F]{40})\s*$" % re.escape(version).encode(), listing, re.MULTILINE)
    if line is None:
        raise Refused("The version of the WPK does not exist in the repository")
    return line[1].decode().lower()


async def fetch_package(url: str, sha1: str) -> bytes:
    """Return the package with that sum. Raises `Refused` with the task's error."""
    reason = ""
    for _ in range(MAX_DOWNLOADS):
        try:
            content = await _fetch(url, MAX_FILE_BYTES, DOWNLOAD_TIMEOUT_S)
        except StoreError as error:
            reason = f"{NO_FILE}: {error}"
            continue
        if hashlib.sha1(content, usedforsecurity=False).hexdigest() != sha1:
            raise Refused("The WPK sha1 of the file is not valid")
        return content
    raise Refused(reason)
