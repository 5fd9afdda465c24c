"""Keeps former contents of shared files in the engine, and deletes contents that nothing refers to. Used on the
master."""

from __future__ import annotations

import logging
from collections.abc import Mapping

from garrison.coordination.link import Bucket, ClusterLink, FileStore
from garrison.core.errors import CoordinationError, PeerError
from garrison.core.log import printable
from garrison.filesync.manifest import SharedItem, is_feed_part
from garrison.filesync.versions import (
    BUCKET,
    FileVersion,
    append_version,
    decode_version,
    decode_versions,
    encode_versions,
    paths_to_prune,
)

log = logging.getLogger(__name__)


class VersionStore:
    """The bucket `versions`."""

    def __init__(self, link: ClusterLink) -> None:
        self._link = link

    async def read(self, path: str) -> tuple[FileVersion, ...]:
        """The former contents of a file, the oldest first."""
        entry = await (await self._link.bucket(BUCKET)).get(path)
        return () if entry is None else decode_versions(entry.value)

    async def keep(self, path: str, former: bytes, truth: Mapping[str, SharedItem], files: FileStore) -> None:
        """Keeps the former manifest entry as a version. `truth` is the manifest after the change.

        A failure is only logged, because the change itself is done.
        """
        try:
            bucket = await self._link.bucket(BUCKET)
            if is_feed_part(path):
                await self._delete_unreferenced(bucket, {decode_version(former).item.digest}, truth, files)
                return
            before = await self.read(path)
            after = append_version(before, decode_version(former))
            await bucket.put(path, encode_versions(after))
            gone = {version.item.digest for version in before} - {version.item.digest for version in after}
            if gone or path not in truth:
                await self._delete_unreferenced(bucket, gone, truth, files)
        except (CoordinationError, PeerError) as error:
            log.warning("The former content of %s may not be kept: %s", printable(path), error)

    async def _delete_unreferenced(
        self, bucket: Bucket, gone: set[str], truth: Mapping[str, SharedItem], files: FileStore
    ) -> None:
        """Deletes contents without a reference, and the versions of files that were deleted long ago."""
        known = {entry.key: decode_versions(entry.value) for entry in await bucket.entries()}
        for path in paths_to_prune(known, truth):
            await bucket.delete(path)
            gone |= {version.item.digest for version in known.pop(path)}
        named = {version.item.digest for versions in known.values() for version in versions}
        for digest in gone - named - {item.digest for item in truth.values()}:
            await files.delete(digest)
