"""Copies segments to an S3 compatible bucket, and back. Blocking; never in a node's process.

    s3://BUCKET/PREFIX/NODE/KIND/DAY/NAME.parquet

An object is deleted only when other objects hold its records, so a node with an empty disk cannot empty the bucket.
As a program, it takes LOGS and NODE as arguments and `<s3>` as a message, where other users cannot see the keys.
"""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from pathlib import Path
from typing import Any

import msgspec
from obstore.exceptions import BaseError
from obstore.store import S3Store

from garrison.config.model import HistoryBucketConfig
from garrison.core.errors import StoreError
from garrison.core.process import begin_child
from garrison.history.folder_store import SegmentFolder
from garrison.history.segments import (
    KINDS,
    Kind,
    Segment,
    current_segments,
    decode_segment,
    find_lost_segments,
    find_replaced_segments,
)

TIMEOUT = timedelta(minutes=2)
"""Time for one request."""
MAX_RETRIES = 2


@contextmanager
def _open_bucket_folder(
    config: HistoryBucketConfig, node: str, kind: Kind
) -> Iterator[tuple[S3Store, set[Segment]]]:
    """Return a node's folder in the bucket, and its segments. Errors become `StoreError`."""
    named = {
        "endpoint": config.endpoint,
        "region": config.region,
        "access_key_id": config.access_key,
        "secret_access_key": config.secret_key,
    }
    options: dict[str, Any] = {name: value for name, value in named.items() if value}
    bucket, _, prefix = config.url.removeprefix("s3://").partition("/")
    try:
        store = S3Store(
            bucket,
            prefix=f"{prefix.strip('/')}/{node}/{kind}".lstrip("/"),
            client_options={"allow_http": config.endpoint.startswith("http:"), "timeout": TIMEOUT},
            retry_config={"max_retries": MAX_RETRIES},
            **options,
        )
        paths = {stored_object["path"] for page in store.list() for stored_object in page}
        segments = (decode_segment(path.rpartition("/")[2]) for path in paths)
        yield store, {segment for segment in segments if segment is not None and segment.path in paths}
    except (BaseError, OSError, ValueError) as error:
        # The whole answer of a server can repeat the access key.
        code = str(error).partition("<Code>")[2].partition("<")[0]
        raise StoreError(config.url, code or str(error).partition("\n")[0]) from error


def upload(logs: Path, config: HistoryBucketConfig, node: str) -> None:
    """Copy new segments to the bucket, and replace damaged segments by their copies. Raises `StoreError`."""
    for kind in KINDS:
        folder = SegmentFolder(logs, kind)
        with _open_bucket_folder(config, node, kind) as (store, held):
            for segment in held & {segment.sealed for segment in find_lost_segments(folder.segments())}:
                folder.receive(segment, bytes(store.get(segment.path).bytes()))
            wanted = set(current_segments(folder.segments()))
            for segment in sorted(wanted - held, reverse=True):
                if folder.verify(segment):
                    store.put(segment.path, folder.path / segment.path, use_multipart=False)
                    held.add(segment)
            for segment in find_replaced_segments(held, wanted & held):
                store.delete(segment.path)


def download(logs: Path, config: HistoryBucketConfig, node: str) -> Iterator[Segment]:
    """Add the segments of `node` in the bucket to this history, and yield the new ones. Raises `StoreError`."""
    for kind in KINDS:
        folder = SegmentFolder(logs, kind)
        with _open_bucket_folder(config, node, kind) as (store, held):
            for segment in folder.missing(current_segments(held)):
                folder.receive(segment, bytes(store.get(segment.path).bytes()))
                yield segment


if __name__ == "__main__":
    parent = begin_child()
    try:
        upload(
            Path(sys.argv[1]), msgspec.json.decode(parent.receive(), type=HistoryBucketConfig), sys.argv[2]
        )
    except StoreError as fault:
        parent.send(str(fault).encode(errors="replace"))
