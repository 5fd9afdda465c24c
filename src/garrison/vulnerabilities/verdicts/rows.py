"""The rows that `garrison vulnerabilities judge` reads: one package and one CVE each, without a host. Pure."""

from __future__ import annotations

from msgspec import Struct

from garrison.vulnerabilities.feeds.file_store import FeedFile
from garrison.vulnerabilities.feeds.model import ShortText, release_package_format
from garrison.vulnerabilities.verdicts.matcher import PackageCase
from garrison.vulnerabilities.verdicts.subject import (
    HostPlatform,
    InstalledPackage,
    feed_release_name,
    windows_platform,
)


class PackageQuery(Struct, frozen=True):
    """One row. `agent_source` is the inventory's raw field; without it, `source_package` and `source_version` count."""

    distribution: ShortText
    release: ShortText
    installed_version: ShortText
    cve: ShortText
    binary_package: ShortText | None = None
    source_package: ShortText | None = None
    source_version: ShortText | None = None
    agent_source: ShortText | None = None
    running_kernel: ShortText | None = None
    vendor: ShortText | None = None
    module: ShortText | None = None


def make_package_case(feed: FeedFile, row: PackageQuery) -> PackageCase:
    """Return the case that a host with this package would have."""
    if row.distribution.lower() == "windows":
        platform = windows_platform(row.release, row.installed_version)
    else:
        platform = HostPlatform(feed_release_name(row.distribution, row.release), row.running_kernel or "")
    name, source = row.binary_package or row.source_package or row.release, row.source_package or ""
    if row.source_version and release_package_format(platform.release) == "deb":
        source += f" ({row.source_version})"
    source = (row.agent_source or "").strip() or ("" if source == name else source)
    return PackageCase(
        feed,
        platform,
        InstalledPackage(name, row.installed_version, source, row.vendor or "", row.module or ""),
    )
