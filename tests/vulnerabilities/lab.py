"""Small feeds in the sources' own formats, and a findings engine on a real store of hosts."""

from __future__ import annotations

import json
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from garrison.core.rpc import RPC_METHODS, encode
from garrison.hosts.tables import OSINFO, PACKAGES
from garrison.vulnerabilities.decisions import DecisionFile, FindingDecision
from garrison.vulnerabilities.feeds.build_store import build_feed
from garrison.vulnerabilities.feeds.file_store import FeedFile
from garrison.vulnerabilities.findings.messages import (
    AlertCursor,
    EventRequest,
    FindingContext,
    ReportRequest,
)
from garrison.vulnerabilities.findings.process import FindingScanner
from garrison.vulnerabilities.folder_store import DECISIONS, VulnerabilityFolder
from garrison.vulnerabilities.rpc import FindingFilter, PublishedFeed
from tests.hosts.lab import START, HostLab

KEY = Ed25519PrivateKey.from_private_bytes(bytes(32))
A, B, C, D = (f"CVE-2026-000{number}" for number in range(1, 5))
DEBIAN = {
    "os_name": "Debian GNU/Linux",
    "os_platform": "debian",
    "os_version": "12 (bookworm)",
    "release": "6.1.0-1-amd64",
}


def day(number: float) -> datetime:
    return START + timedelta(days=number)


def tracker(**packages: dict[str, str]) -> dict[str, Any]:
    """Debian's tracker for package -> CVE -> fixed version, which is empty for an open CVE."""

    def entry(fixed: str) -> dict[str, Any]:
        state = {"status": "resolved", "fixed_version": fixed} if fixed else {"status": "open"}
        return {"releases": {"bookworm": state | {"urgency": "high" if fixed else "unimportant"}}}

    return {name: {cve: entry(fixed) for cve, fixed in cves.items()} for name, cves in packages.items()}


SOURCES = {
    "debian/tracker.json": tracker(curl={A: "1-2", B: "1-3"}, tar={C: ""}, linux={D: "6.1.3-1"}),
    "kev/catalog.json": {
        "catalogVersion": "1",
        "dateReleased": "2020-01-01",
        "vulnerabilities": [{"cveID": A, "vulnerabilityName": "Overflow", "dateAdded": "2020-01-01"}],
    },
    "epss/scores.csv": f"#score_date:2020-01-01\ncve,epss,percentile\n{A},7e-05,0.1\n{C},0.5,0.9\n".encode(),
}


def make_feed(
    folder: Path,
    files: dict[str, Any] = SOURCES,
    at: datetime = START,
    key: Ed25519PrivateKey = KEY,
    warnings: list[str] | None = None,
) -> Path:
    for name, content in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_bytes(content if isinstance(content, bytes) else json.dumps(content).encode())
    warned = [] if warnings is None else warnings
    build_feed(folder, folder / "feed", key, at, warned.append)
    assert warned is warnings or not warned, warned
    return folder / "feed"


def deb(name: str, version: str, source: str = " ") -> dict[str, str]:
    return {"name": name, "version": version, "source": source, "format": "deb", "architecture": "amd64"}


class FindingLab(HostLab):
    """It is day 10, and agents 1 and 2 are in the group `web`."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self.root, self.engine, self.cursor = root, FindingScanner(root), AlertCursor()

    def use(self, path: Path, at: datetime = START) -> None:
        feed = FeedFile(path)
        copy = VulnerabilityFolder(self.root).feed_copy_path(
            PublishedFeed(feed.digest, feed.key, feed.summary, at)
        )
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_bytes(path.read_bytes())
        self.context = FindingContext(day(10), copy.name, {"web": frozenset({1, 2})})

    def host(self, agent: int, *packages: dict[str, str], **system: str) -> None:
        self.put(agent, OSINFO, **DEBIAN | system)
        for each in packages:
            self.put(agent, PACKAGES, **each)

    def update(self, agent: int, name: str, old: str, new: str, at: datetime) -> None:
        self.delete(agent, PACKAGES, at, **deb(name, old))
        self.put(agent, PACKAGES, at, **deb(name, new))

    def decide(self, *decisions: FindingDecision) -> None:
        (self.root / DECISIONS).parent.mkdir(parents=True, exist_ok=True)
        (self.root / DECISIONS).write_bytes(encode(DecisionFile(decisions=decisions)))

    def ask(self, kind: type, expected: frozenset[int] = frozenset(), **wanted: Any) -> Any:
        return self.engine.handle_request(
            ReportRequest(self.context, RPC_METHODS[kind].name, FindingFilter(**wanted), expected)
        )

    def alerts(self) -> list[tuple[str, str, str]]:
        """(agent, CVE, status) since the last call. Each step has a new engine, as after a change of the master."""
        events = []
        for _ in range(100):
            found = FindingScanner(self.root).handle_request(EventRequest(self.context, self.cursor))
            events += [(agent, json.loads(text)["vulnerability"]) for agent, text in found.events]
            self.cursor = found.cursor
            if not self.cursor.target:
                self.events = [each for _, each in events]
                return [(agent, each["cve"], each["status"]) for agent, each in events]
        raise AssertionError("the comparison does not end")
