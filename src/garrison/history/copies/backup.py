"""Starts the uploads of sealed segments to the S3 bucket."""

from __future__ import annotations

import asyncio
import logging
from pathlib import Path

import msgspec

from garrison.config.model import HistoryConfig
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.tasks import Stop, run_periodically
from garrison.history.folder_store import SegmentFolder
from garrison.history.keeper import run_history_child_process
from garrison.history.segments import KINDS, Segment

log = logging.getLogger(__name__)

COPY_INTERVAL_S = 60.0


class HistoryBackup:
    """Uploads this node's sealed files."""

    def __init__(self, link: ClusterLink, logs: Path, config: HistoryConfig, clock: Clock) -> None:
        self._link = link
        self._logs = logs
        self._config = config
        self._clock = clock
        self._uploaded: set[Segment] | None = None
        self.problems: list[str] = []

    async def run(self, stop: Stop) -> None:
        """Upload new segments at least once a minute, until `stop` is set."""
        await run_periodically(
            self._clock,
            min(COPY_INTERVAL_S, self._config.seal_after_s),
            self.copy_new_segments,
            stop,
            name="history backup",
        )

    async def copy_new_segments(self) -> None:
        """Upload this node's new segments to S3, and update `problems`."""
        problems = [
            f"the history is not copied to its bucket: check <history><s3> ({error_message})"
            for error_message in await self._upload_to_s3()
        ]
        for problem in problems if len(problems) != len(self.problems) else ():
            log.warning("%s", problem)
        self.problems = problems

    async def _upload_to_s3(self) -> list[str]:
        if self._config.bucket is None:
            return []
        segments = await asyncio.to_thread(
            lambda: {segment for kind in KINDS for segment in SegmentFolder(self._logs, kind).list_segments()}
        )
        if segments == self._uploaded:
            return []
        encoded_config = msgspec.json.encode(self._config.bucket)
        errors = await run_history_child_process(
            "copies.bucket_client", self._logs, self._link.node_name, request=encoded_config
        )
        self._uploaded = None if errors else segments
        return errors[:1]
