"""Writes the demo's small vulnerability feed: five well-known vulnerabilities of Debian 12, in the formats of their
upstream sources.

The fixed versions are public facts. Titles and urgencies are ours. The feed is too small for any real use.
"""

from __future__ import annotations

import json
from datetime import date
from pathlib import Path

_VULNERABILITIES = (
    ("CVE-2023-4863", "libwebp", "1.2.4-0.2+deb12u1", "2023-09-13", "A crafted image overflows a buffer"),
    ("CVE-2024-6387", "openssh", "1:9.2p1-2+deb12u3", None, "A race in the server lets a client run code"),
    ("CVE-2024-38475", "apache2", "2.4.61-1~deb12u1", "2025-05-01", "A rewritten URL reaches private files"),
    (
        "CVE-2025-27363",
        "freetype",
        "2.12.1+dfsg-5+deb12u4",
        "2025-05-06",
        "A crafted font overflows a buffer",
    ),
    ("CVE-2025-48384", "git", "1:2.39.5-0+deb12u3", "2025-08-25", "A crafted submodule runs a hook"),
)
"""CVE, source package, fixed version, the day since which it is known to be exploited, and title."""


def write_advisories(folder: Path, today: date) -> None:
    """Write sample Debian and KEV advisories into `folder`, in the layout that `garrison feeds build --from` reads."""
    tracker, exploited = {}, []
    for cve, package, fixed_version, exploited_since, title in _VULNERABILITIES:
        state = {"status": "resolved", "fixed_version": fixed_version, "urgency": "high"}
        tracker[package] = {cve: {"description": title, "releases": {"bookworm": state}}}
        if exploited_since:
            exploited.append({"cveID": cve, "vulnerabilityName": title, "dateAdded": exploited_since})
    catalog = {"catalogVersion": "demo", "dateReleased": today.isoformat(), "vulnerabilities": exploited}
    for source, document in (("debian", tracker), ("kev", catalog)):
        (folder / source).mkdir(parents=True)
        (folder / source / "demo.json").write_text(json.dumps(document, indent=2))
