"""The packages that a purl names: those of one type, and of one vendor, release and architecture if it gives them. Pure.

    pkg:deb/debian/curl?arch=amd64&distro=debian-12

Source: github.com/package-url/purl-spec. It leaves the form of `distro` open, so codenames and numbers both count.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import NamedTuple

from garrison.vulnerabilities.feeds.model import CODENAMES, release_package_format
from garrison.vulnerabilities.verdicts.subject import feed_release_name

_VENDORS = {"alma": "almalinux", "rockylinux": "rocky", "rocky-linux": "rocky", "opensuse": "opensuse-leap"}
_RHEL_REPOSITORY = re.compile(r"rhel-[0-9]+")


class PackageScope(NamedTuple):
    """Empty members mean all. `vendor` and `release` have the names of the feed, such as `redhat` and `redhat:9`."""

    name: str
    format: str = ""
    vendor: str = ""
    release: str = ""
    architecture: str = ""

    def covers(self, release: str, architecture: str) -> bool:
        """Return True if a package of this name on such a host is meant."""
        return (
            self.format in ("", release_package_format(release))
            and self.vendor in ("", release.partition(":")[0])
            and self.release in ("", release)
            and self.architecture in ("", architecture)
        )


@lru_cache(maxsize=16_384)
def parse_package_scope(package: str) -> PackageScope:
    """Return the scope of a plain name, or of the purl of a deb, rpm or apk package. Raises ValueError."""
    if not package.startswith("pkg:"):
        return PackageScope(package)
    from packageurl import PackageURL

    purl = PackageURL.from_string(package).to_dict()
    if purl["type"] not in ("deb", "rpm", "apk"):
        raise ValueError(f"only deb, rpm and apk packages are judged, not {purl['type']}")
    if purl["version"]:
        raise ValueError("a purl must come without its version, which has a member of its own")
    qualifiers, namespace = purl["qualifiers"] or {}, (purl["namespace"] or "").lower()
    distro, architecture = get_distro_qualifier(qualifiers).lower(), qualifiers.get("arch", "")
    if namespace == "opensuse" and "tumbleweed" in distro:
        namespace, distro = "opensuse-tumbleweed", ""
    vendor = feed_release_name(_VENDORS.get(namespace, namespace), "").partition(":")[0]
    release = _resolve_release(vendor, distro) if distro else ""
    return PackageScope(
        purl["name"],
        purl["type"],
        vendor,
        release,
        "" if architecture in ("src", "source", "any") else architecture,
    )


def get_distro_qualifier(qualifiers: Mapping[str, str]) -> str:
    """Return the release that the qualifiers of a purl name, or an empty text. Publishers use several names for it."""
    if repository := _RHEL_REPOSITORY.match(qualifiers.get("repository_id", "")):
        qualifiers = {"os_version": repository[0], **qualifiers}
    distro = qualifiers.get("distro", "")
    if not distro or not re.search("[0-9]", distro):  # `distro` may hold only the vendor
        names = ("distro_version", "os_version", "distro", "os_distro", "distro_name")
        return next((qualifiers[name] for name in names if qualifiers.get(name)), "")
    return distro


def _resolve_release(vendor: str, distro: str) -> str:
    codenames = CODENAMES.get(vendor, {})
    number = next((codenames[word] for word in re.split(r"[/-]", distro) if word in codenames), distro)
    if not vendor or (release := feed_release_name(vendor, number.removeprefix(f"{vendor}-"))).endswith(":"):
        raise ValueError(f"the release {distro[:40]!r} is unknown")
    return release
