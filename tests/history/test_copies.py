"""Copies on a second node, and in the bucket of a real S3 server (MinIO, where it is installed)."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from garrison.config.model import HistoryBucketConfig, HistoryConfig
from garrison.coordination.dispatcher import Dispatcher, call_node
from garrison.coordination.transfer import Transfers
from garrison.core.clock import SystemClock
from garrison.core.errors import Refused, StoreError
from garrison.history.copies import segment_client, source
from garrison.history.copies.backup import HistoryBackup
from garrison.history.copies.bucket_client import download_segments, upload_segments
from garrison.history.copies.rpc import ReadSegment
from garrison.history.copies.source import HistorySource
from garrison.history.folder_store import SegmentFolder
from garrison.history.merge_store import merge_segments
from tests.history.search.written import NOON
from tests.history.written import seal_all, times_of, write_alerts
from tests.support.s3_server import ACCESS_KEY, SECRET_KEY, s3_server


class DirectLink:
    """Takes every call to the one node that serves it."""

    node_name = "m1"

    def __init__(self) -> None:
        self._served: dict[str, Any] = {}
        self.register_handler = self._served.__setitem__

    async def call(self, node: str, name: str, data: bytes, timeout_s: float) -> Any:
        return await self._served[name](data)


@pytest.fixture
def own(tmp_path: Path) -> SegmentFolder:
    """Return a history with two segments, and without its log file."""
    for at in (NOON, NOON + 1):
        path = write_alerts(tmp_path / "own", at)
        seal_all(tmp_path / "own")
    path.unlink()
    return SegmentFolder(tmp_path / "own", "alerts")


def test_history_replica_mirrors_segment_merges_and_survives_deletion_of_the_source_files(
    tmp_path: Path, own: SegmentFolder, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(source, "PAGE_NAMES", 1)
    monkeypatch.setattr(segment_client, "PAGE_NAMES", 1)
    link: Any = DirectLink()
    link.transfers = Transfers(SystemClock())
    Dispatcher(link, link, SystemClock()).add(HistorySource(own.logs, SystemClock(), link))
    client, copy = segment_client.SegmentClient(link, "m2", "m2"), SegmentFolder(tmp_path, "alerts", "..")
    for change, files in (
        (list, 2),
        (lambda: merge_segments(own, sorted(own.list_segments())), 1),
        (lambda: shutil.rmtree(own.path), 1),
    ):
        change()
        asyncio.run(client.update_copy(copy))
        asyncio.run(client.remove_replaced(copy))
        assert (len(copy.list_segments()), times_of(tmp_path, owner="..")) == (files, [NOON, NOON + 1])
    assert not times_of(tmp_path)
    with pytest.raises(Refused, match="no such segment"):
        asyncio.run(call_node(link, "m2", ReadSegment("alerts", "../../../etc/client.keys", 1)))
    with pytest.raises(StoreError, match="wrong checksum"):
        copy.store_segment_copy(copy.list_segments()[0], b"other bytes")


@pytest.fixture
def bucket(tmp_path: Path) -> Iterator[HistoryBucketConfig]:
    with s3_server(tmp_path, "history") as url:
        yield HistoryBucketConfig(
            url="s3://history/site/", endpoint=url, access_key=ACCESS_KEY, secret_key=SECRET_KEY
        )


def test_s3_copy_repairs_a_damaged_segment_and_restores_the_history(
    tmp_path: Path, own: SegmentFolder, bucket: HistoryBucketConfig
) -> None:
    link: Any = DirectLink()
    link.transfers = Transfers(SystemClock())
    wrong = HistoryBackup(
        link, own.logs, HistoryConfig(bucket=replace(bucket, secret_key="wrong")), SystemClock()
    )
    asyncio.run(wrong.copy_new_segments())
    assert "s3://history/site/: SignatureDoesNotMatch" in wrong.problems[0]
    upload_segments(own.logs, bucket, "m1")
    merge_segments(own, sorted(own.list_segments()))
    upload_segments(own.logs, bucket, "m1")
    [segment] = own.list_segments()
    assert [each.name for each in (tmp_path / "s3/history/site/m1/alerts").glob("*/*")] == [segment.name]
    (own.path / segment.path).write_bytes(b"damaged")
    assert not own.verify_checksum(segment)
    upload_segments(own.logs, bucket, "m1")
    assert times_of(own.logs) == [NOON, NOON + 1]
    upload_segments(tmp_path, bucket, "m1")  # the same node with an empty disk
    assert [list(download_segments(tmp_path, bucket, "m1")) for _ in range(2)] == [[segment], []]
    assert times_of(tmp_path) == [NOON, NOON + 1]
