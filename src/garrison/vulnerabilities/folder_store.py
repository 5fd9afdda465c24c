"""The files of feeds and decisions on one node. All calls block.

etc/vulnerabilities/feed.json, SHA256.part    the present feed; shared files, so equal on all nodes
etc/vulnerabilities/decisions.json            all decisions; a shared file too
queue/feeds/MICROSECONDS-DIGEST.feed          this node's whole copy of each feed, named by the time of its import
"""

from __future__ import annotations

import re
from contextlib import suppress
from datetime import datetime
from pathlib import Path
from typing import Any, TypeVar

from garrison.core.errors import PeerError, StoreError
from garrison.core.files import make_folder
from garrison.core.rpc import decode
from garrison.filesync import manifest
from garrison.hosts.schema import to_timestamp_us
from garrison.vulnerabilities.decisions import DECISIONS_FORMAT, DecisionFile, FindingDecision
from garrison.vulnerabilities.feeds.model import FeedError
from garrison.vulnerabilities.rpc import MAX_FEED_BYTES, PublishedFeed

SHARED = "etc/vulnerabilities"
FEED, DECISIONS = manifest.FEED, f"{SHARED}/decisions.json"

MAX_KEPT_BYTES = 1 << 30
"""Former feeds on a node."""
MAX_UPLOADS = 4
"""Unfinished uploads."""
UPLOAD_IDLE_S = 3_600.0
"""Time without a chunk after which an upload is deleted. Its tool then gets an error."""

T = TypeVar("T")


def part_path(digest: str) -> str:
    """Return the shared file of a feed's part."""
    return f"{SHARED}/{digest}.part"


def _parse_import_timestamp(path: Path) -> int:
    return int(path.name.partition("-")[0])


class VulnerabilityFolder:
    """The files below one home folder. Readers raise StoreError for a damaged file."""

    def __init__(self, root: Path) -> None:
        self.root = root
        self._kept = root / "queue/feeds"
        self._decoded: dict[str, tuple[bytes, Any]] = {}

    def _read_json_file(self, name: str, kind: type[T]) -> T | None:
        try:
            content = (self.root / name).read_bytes()
            if name not in self._decoded or self._decoded[name][0] != content:
                self._decoded[name] = content, decode(content, kind)
        except FileNotFoundError:
            return None
        except (OSError, PeerError) as error:
            raise StoreError(name, str(error)) from error
        value: T = self._decoded[name][1]
        return value

    def published(self) -> PublishedFeed | None:
        """Return the cluster's feed."""
        return self._read_json_file(FEED, PublishedFeed)

    def decisions(self) -> tuple[FindingDecision, ...]:
        """Return all decisions, oldest first."""
        file = self._read_json_file(DECISIONS, DecisionFile) or DecisionFile()
        if file.format > DECISIONS_FORMAT:
            raise StoreError(DECISIONS, f"it has format {file.format}, which only a newer release reads")
        return file.decisions

    def parts(self) -> set[str]:
        """Return the shared files of all parts on this disk."""
        return {part_path(part_file.stem) for part_file in (self.root / SHARED).glob("*.part")}

    def copy_of(self, feed: PublishedFeed) -> Path:
        """Return the place of a feed's whole copy."""
        return self._kept / f"{to_timestamp_us(feed.imported)}-{feed.digest}.feed"

    def assemble(self, feed: PublishedFeed) -> None:
        """Make the whole copy unless it exists. Raises OSError while a part is missing."""
        if self.copy_of(feed).exists():
            return
        make_folder(self._kept)
        with (unfinished := self._kept / "assembled").open("wb") as file:
            file.writelines((self.root / part_path(digest)).read_bytes() for digest in feed.parts)
        unfinished.replace(self.copy_of(feed))
        copies = self.copies()
        while len(copies) > 3 and sum(feed_copy.stat().st_size for feed_copy in copies) > MAX_KEPT_BYTES:
            # The removal that leaves the smallest gap keeps the past covered evenly. The newest two are in use.
            gaps = {
                at: _parse_import_timestamp(copies[at + 1]) - _parse_import_timestamp(copies[at - 1])
                for at in range(1, len(copies) - 2)
            }
            copies.pop(min(gaps, key=gaps.__getitem__)).unlink()

    def copies(self) -> list[Path]:
        """Return the whole copies, oldest first."""
        return sorted(
            (path for path in self._kept.glob("*.feed") if re.match(r"\d+-", path.name)),
            key=_parse_import_timestamp,
        )

    def find_copy_as_of(self, at: datetime) -> Path:
        """Return the newest copy that was imported up to a time. Raises FeedError without one."""
        if earlier := [
            path for path in self.copies() if _parse_import_timestamp(path) <= to_timestamp_us(at)
        ]:
            return earlier[-1]
        raise FeedError(f"This node had no feed at {at:%Y-%m-%d %H:%M}. Ask with the knowledge of today.")

    def upload(self, name: str) -> Path:
        """Return the place of an upload."""
        return self._kept / f"{name}.upload"

    def expire_uploads(self, at: datetime) -> None:
        """Delete the uploads of tools that were interrupted. Raises OSError."""
        for path in self._kept.glob("*.upload"):
            with suppress(FileNotFoundError):
                if at.timestamp() - path.stat().st_mtime > UPLOAD_IDLE_S:
                    path.unlink()

    def append(self, name: str, content: bytes, offset: int | None = None) -> None:
        """Add to an upload. Raises FeedError if it grows too large or does not end at `offset`, and StoreError."""
        path = self.upload(name)
        make_folder(self._kept)
        try:
            uploads = sorted(self._kept.glob("*.upload"), key=lambda each: each.stat().st_mtime)
            for stale in uploads[:-MAX_UPLOADS]:
                stale.unlink()
            with path.open("ab") as file:
                if offset not in (None, file.tell()):
                    path.unlink()
                    raise FeedError("The upload paused for too long, or too many began at once. Try again.")
                size = file.tell() + file.write(content)
        except OSError as error:
            raise StoreError(str(path), str(error)) from error
        if size > MAX_FEED_BYTES:
            path.unlink()
            raise FeedError(
                f"The feed has more than {MAX_FEED_BYTES >> 20} MiB. Build it from fewer sources."
            )
