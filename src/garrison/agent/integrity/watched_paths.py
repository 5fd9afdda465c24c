"""Walks the watched folders and reads the attributes of their files. It blocks, so it runs in a thread.

The walk follows no symbolic link. The hashes of a link are those of the path that it points to.
"""

from __future__ import annotations

import glob
import hashlib
import os
import posixpath
import stat
from collections.abc import Callable, Iterator
from itertools import chain, islice
from pathlib import Path

import psutil

from garrison.agent.integrity.changes import ExaminedFile
from garrison.agent.inventory.system import OwnerNames
from garrison.agent.states.table import escape_invalid_utf8
from garrison.agent.states.untrusted_files import open_regular
from garrison.config.agent_conf import matches_pattern
from garrison.config.sections.scans import HASH_CHECKS, DirectoryConfig, PathFilterConfig, SyscheckConfig

MAX_HASHED_BYTES = 1 << 30
"""Larger files have no hashes, as with stock agents."""

MAX_COPY_BYTES = 256 << 10
"""Larger files have no diff."""

MAX_EXPANDED = 200_000
"""Paths that one pattern may visit; links to folders make their number endless."""

_FILE_SYSTEMS = {
    "nfs": "nfs",
    "nfs4": "nfs",
    "cifs": "nfs",
    "smb3": "nfs",
    "devtmpfs": "dev",
    "proc": "proc",
    "sysfs": "sys",
}

WalkStep = tuple[str, ExaminedFile | OSError | None]
"""A path with its file, with the reason why it is unreadable, or with None for anything else."""


def _is_filtered(config: PathFilterConfig, path: str) -> bool:
    return path.startswith(config.prefixes) or any(
        matches_pattern(pattern, path) for pattern in config.patterns
    )


def _expand_pattern(pattern: str) -> list[str] | None:
    """The paths that match an absolute pattern; None when the search visits more than MAX_EXPANDED."""
    paths, left = ["/"], MAX_EXPANDED
    for part in filter(None, pattern.split("/")):
        below = (
            glob.iglob(posixpath.join(glob.escape(parent), part), include_hidden=True) for parent in paths
        )
        paths = list(islice(chain.from_iterable(below), left + 1))
        if (left := left - len(paths)) < 0:
            return None
    return paths


class WatchedPaths:
    """The configured paths as they are now, with wildcards expanded. `watch` gets each folder with `realtime`."""

    def __init__(self, config: SyscheckConfig, watch: Callable[[str], None]) -> None:
        self._config = config
        self._watch = watch
        self.roots: dict[str, DirectoryConfig] = {}
        self.too_broad: list[str] = []
        for directory in config.directories:
            if directory.path.startswith("/"):
                if (paths := _expand_pattern(directory.path)) is None:
                    self.too_broad.append(directory.path)
                for path in paths or [directory.path]:
                    self.roots[
                        os.path.realpath(path) if directory.follow_symbolic_link else os.path.normpath(path)
                    ] = directory
        mounts = [
            partition
            for partition in psutil.disk_partitions(all=True)
            if _FILE_SYSTEMS.get(partition.fstype) in config.skipped
        ]
        self._skipped = tuple(mount.mountpoint.rstrip("/") + "/" for mount in mounts)

    def options(self, path: str, *, is_folder: bool = False) -> DirectoryConfig | None:
        """The options of the nearest configured path above `path`; None when `path` is not watched."""
        root, level = path, 0 if is_folder else -1
        while root not in self.roots:
            if not root.strip("/"):
                return None
            root, level = posixpath.dirname(root), level + 1
        if f"{path}/".startswith(self._skipped) or _is_filtered(
            self._config.ignore, escape_invalid_utf8(path)
        ):
            return None
        return self.roots[root] if level <= self.roots[root].recursion_level else None

    def watches(self, path: str) -> bool:
        """True when a walk examines a file at `path`."""
        options = self.options(path)
        return options is not None and matches_pattern(options.restrict, escape_invalid_utf8(path))

    def walk(self, tops: list[str]) -> Iterator[WalkStep]:
        """Everything at and below `tops`, once. Missing paths are left out."""
        names, waiting, starts = OwnerNames(), sorted(tops, reverse=True), set(tops)
        while waiting:
            path = waiting.pop()
            if (options := self.options(path)) is None:
                continue
            is_live, examined = options.realtime or options.whodata, None
            try:
                if is_live and path in self.roots:
                    self._watch(posixpath.dirname(path))  # the path itself may be replaced, or appear later
                status = os.lstat(path)
                if stat.S_ISDIR(status.st_mode) and self.options(path, is_folder=True):
                    if is_live:
                        self._watch(path)
                    waiting += sorted(
                        {posixpath.join(path, name) for name in os.listdir(path)} - starts, reverse=True
                    )
                elif stat.S_IFMT(status.st_mode) in (stat.S_IFREG, stat.S_IFLNK):
                    if matches_pattern(options.restrict, escape_invalid_utf8(path)):
                        examined = self._examine(path, status, options, names)
            except (FileNotFoundError, NotADirectoryError):
                continue
            except OSError as error:
                yield path, error
            else:
                yield path, examined

    def _examine(
        self, path: str, status: os.stat_result, options: DirectoryConfig, names: OwnerNames
    ) -> ExaminedFile:
        by_check: dict[str, dict[str, str | int]] = {
            "size": {"size": status.st_size},
            "perm": {"perm": stat.filemode(status.st_mode)[1:]},
            "owner": {"uid": str(status.st_uid), "user_name": escape_invalid_utf8(names.user(status.st_uid))},
            "group": {
                "gid": str(status.st_gid),
                "group_name": escape_invalid_utf8(names.group(status.st_gid)),
            },
            "mtime": {"mtime": int(status.st_mtime)},
            "inode": {"inode": str(status.st_ino)},
        }
        attributes = {
            name: value
            for check in by_check
            if check in options.checks
            for name, value in by_check[check].items()
        }
        hashes = [
            hashlib.new(check_name.removesuffix("sum"), usedforsecurity=False)
            for check_name in HASH_CHECKS
            if check_name in options.checks
        ]
        if status.st_size > MAX_HASHED_BYTES or not (hashes or options.report_changes):
            return ExaminedFile(attributes, is_too_large=bool(hashes))
        part = b""
        try:
            for part in _read_chunks(path, status):
                for hasher in hashes:
                    hasher.update(part)
        except PermissionError:  # an agent without root still sees the other attributes
            return ExaminedFile(attributes)
        attributes |= {f"hash_{hasher.name}": hasher.hexdigest() for hasher in hashes}
        is_text = options.report_changes and status.st_size < MAX_COPY_BYTES and b"\0" not in part
        return ExaminedFile(
            attributes,
            part if is_text and not _is_filtered(self._config.nodiff, escape_invalid_utf8(path)) else None,
        )


def _read_chunks(path: str, status: os.stat_result) -> Iterator[bytes]:
    """The content in parts of MAX_COPY_BYTES. A file that grows meanwhile cannot prolong the reading."""
    if stat.S_ISLNK(status.st_mode):
        yield bytes(Path(path).readlink())
        return
    with open_regular(path, follows_links=False) as file:
        for _ in range(status.st_size // MAX_COPY_BYTES + 1):
            yield file.read(MAX_COPY_BYTES) or b""
