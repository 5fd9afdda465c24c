"""Walks the watched folders and reads the attributes of their files. It blocks, so it runs in a thread.

The walk follows no symbolic link. The hashes of a link are those of the path that it points to. Links in a configured
path obey the rule for logs, and each read of a file's content checks them again.
"""

from __future__ import annotations

import glob
import hashlib
import os
import posixpath
import re
import stat
from collections.abc import Callable, Iterator
from itertools import chain, islice
from pathlib import Path

import psutil

from garrison.agent.integrity.changes import ExaminedFile
from garrison.agent.inventory.system import OwnerNames
from garrison.agent.sources.links import ForeignLink, open_log_file, resolve_path
from garrison.agent.states.table import escape_invalid_utf8
from garrison.config.agent_conf import matches_pattern
from garrison.config.sections.scans import HASH_CHECKS, DirectoryConfig, PathFilterConfig, SyscheckConfig

MAX_HASHED_BYTES = 1 << 30
"""Files larger than this are not hashed, as in Wazuh agents."""

MAX_COPY_BYTES = 256 << 10
"""Files of this size or larger get no `report_changes` diff."""

MAX_EXPANDED_PATHS = 200_000
"""Maximum number of paths visited while expanding one wildcard pattern; symbolic links to folders could make it
endless.
"""

_KEY_FILE_NAME = re.compile(
    r"(?:/(?:client\.keys|authd\.pass|g?shadow|opasswd|ssh_host_\w+_key|id_(?:rsa|dsa|ecdsa|ed25519)\w*)|\.key)"
    r"(?!\.pub$)(?:[.~+-][^/]*)?$"
)
"""Files with keys or password hashes, and their copies such as `shadow-` and `client.keys.tmp`."""
_PRIVATE_KEY = re.compile(rb"PRIVATE KEY(?: BLOCK)? ?----|PuTTY-User-Key-File|AGE-SECRET-KEY-|PrivateKey *=")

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
"""One result of the FIM file system walk, as (path, outcome).

The outcome is the file's attributes, a read error, or None if the path is not a monitored file.
"""


def _matches_path_filter(config: PathFilterConfig, path: str) -> bool:
    return path.startswith(config.prefixes) or any(
        matches_pattern(pattern, path) for pattern in config.patterns
    )


def _expand_glob(pattern: str) -> list[str] | None:
    """Return the paths that match an absolute wildcard pattern, or None if the search visits more than
    MAX_EXPANDED_PATHS.
    """
    paths, left = ["/"], MAX_EXPANDED_PATHS
    for part in filter(None, pattern.split("/")):
        below = (
            glob.iglob(posixpath.join(glob.escape(parent), part), include_hidden=True) for parent in paths
        )
        paths = list(islice(chain.from_iterable(below), left + 1))
        if (left := left - len(paths)) < 0:
            return None
    return paths


class WatchedPaths:
    """The paths that `<syscheck>` monitors, with wildcards expanded.

    `add_watch` is called for each folder that needs real-time monitoring.
    """

    def __init__(self, config: SyscheckConfig, add_watch: Callable[[str], None]) -> None:
        self._config = config
        self._watch = add_watch
        self.roots: dict[str, DirectoryConfig] = {}
        self.too_broad: list[str] = []
        self.refused: dict[str, str | None] = {}
        """The paths behind another user's link, each with the reason."""
        for directory in config.directories:
            if directory.path.startswith("/"):
                if (paths := _expand_glob(directory.path)) is None:
                    self.too_broad.append(directory.path)
                for path in paths or [directory.path]:
                    self._add_root(os.path.normpath(path), directory)
        mounts = [
            partition
            for partition in psutil.disk_partitions(all=True)
            if _FILE_SYSTEMS.get(partition.fstype) in config.skipped
        ]
        self._skipped = tuple(mount.mountpoint.rstrip("/") + "/" for mount in mounts)

    def _add_root(self, path: str, directory: DirectoryConfig) -> None:
        try:
            target = resolve_path(path if directory.follow_symbolic_link else posixpath.dirname(path))
        except ForeignLink as error:
            self.refused[path] = error.strerror
            return
        except OSError:
            target = path  # a missing target has no owner yet, so the next scan decides
        self.roots[target if directory.follow_symbolic_link else path] = directory

    def find_directory_config(self, path: str, *, is_folder: bool = False) -> DirectoryConfig | None:
        """Return the `<directories>` options that apply to `path`, or None if the path is not monitored.

        The closest configured ancestor, or the path itself, provides the options.
        """
        root, level = path, 0 if is_folder else -1
        while root not in self.roots:
            if not root.strip("/"):
                return None
            root, level = posixpath.dirname(root), level + 1
        if f"{path}/".startswith(self._skipped) or _matches_path_filter(
            self._config.ignore, escape_invalid_utf8(path)
        ):
            return None
        return self.roots[root] if level <= self.roots[root].recursion_level else None

    def is_file_monitored(self, path: str) -> bool:
        """Return True if a scan would examine a file at `path`."""
        options = self.find_directory_config(path)
        return options is not None and matches_pattern(options.restrict, escape_invalid_utf8(path))

    def walk(self, start_paths: list[str]) -> Iterator[WalkStep]:
        """Yield each monitored path at and below `start_paths` once, with its attributes or read error.

        Missing paths are skipped.
        """
        names, waiting, starts = OwnerNames(), sorted(start_paths, reverse=True), set(start_paths)
        while waiting:
            path = waiting.pop()
            if (options := self.find_directory_config(path)) is None:
                continue
            is_live, examined = options.realtime or options.whodata, None
            try:
                if is_live and path in self.roots:
                    self._watch(posixpath.dirname(path))  # the path itself may be replaced, or appear later
                status = os.lstat(path)
                if stat.S_ISDIR(status.st_mode) and self.find_directory_config(path, is_folder=True):
                    if is_live:
                        self._watch(path)
                    waiting += sorted(
                        {posixpath.join(path, name) for name in os.listdir(path)} - starts, reverse=True
                    )
                elif stat.S_IFMT(status.st_mode) in (stat.S_IFREG, stat.S_IFLNK):
                    if matches_pattern(options.restrict, escape_invalid_utf8(path)):
                        examined = self._read_file_attributes(path, status, options, names)
            except (FileNotFoundError, NotADirectoryError):
                continue
            except OSError as error:
                yield path, error
            else:
                yield path, examined

    def _read_file_attributes(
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
        except ForeignLink:
            raise
        except PermissionError:  # an agent without root still sees the other attributes
            return ExaminedFile(attributes)
        attributes |= {f"hash_{hasher.name}": hasher.hexdigest() for hasher in hashes}
        is_text = options.report_changes and status.st_size < MAX_COPY_BYTES and b"\0" not in part
        return ExaminedFile(attributes, part if is_text and self._may_show_diff(path, part) else None)

    def _may_show_diff(self, path: str, content: bytes) -> bool:
        if _matches_path_filter(self._config.nodiff, escape_invalid_utf8(path)):
            return False
        return self._config.diff_key_files or not (
            _KEY_FILE_NAME.search(path) or _PRIVATE_KEY.search(content)
        )


def _read_chunks(path: str, status: os.stat_result) -> Iterator[bytes]:
    """Yield a file's content in chunks of MAX_COPY_BYTES, or a symbolic link's target.

    The file's size in `status` limits the number of chunks, so the read ends even if the file keeps growing.
    """
    if stat.S_ISLNK(status.st_mode):
        yield bytes(Path(path).readlink())
        return
    with os.fdopen(open_log_file(path), "rb") as file:
        for _ in range(status.st_size // MAX_COPY_BYTES + 1):
            yield file.read(MAX_COPY_BYTES) or b""
