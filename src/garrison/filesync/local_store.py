"""Reads and writes the shared files on this node's disk.

Files are written atomically, and never outside the home folder.

Digests are cached while size, inode and times of a file stay the same. A round over an unchanged tree therefore costs
one `stat` for each file. `excluded_files` names every file in a shared folder that cannot be shared.
"""

from __future__ import annotations

import hashlib
import os
import stat
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.core.files import make_folder, write_atomic, write_if_absent
from garrison.filesync.manifest import (
    FILES,
    FOLDERS,
    MAX_FILE_BYTES,
    SharedItem,
    is_hidden_or_generated_file,
    shared_file_kind,
)

Signature = tuple[int, int, int, int, int]

BACKUP_FOLDER = "queue/replaced"
"""Folder for backups of local-only files that the cluster's files replaced."""


# Decides which symbolic links in the folders of shared files are followed.
#
# A link may stay inside its own folder of shared files. It may also lead to a file system that was mounted for this
# purpose, because Kubernetes provides ConfigMaps and Secrets in this way. All other links are refused, because shared
# files are sent to agents.

SYSTEM_FILE_SYSTEMS = frozenset(
    "autofs bpf binfmt_misc cgroup cgroup2 configfs debugfs devpts devtmpfs efivarfs fusectl hugetlbfs mqueue "
    "nsfs proc pstore rpc_pipefs securityfs selinuxfs sysfs tracefs".split()
)
"""File systems that show the kernel's state instead of stored files."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LinkTarget:
    """The resolved target of a symbolic link: its real path and its mount.

    `is_by_operator` is True if root or the manager's user owns every link on the way.
    """

    path: str
    mount: int
    kind: str
    """The file system's type, as the kernel names it."""
    is_by_operator: bool


def find_reason_not_to_share_symlink(target: LinkTarget, folder: str, host_mounts: frozenset[int]) -> str:
    """Return the reason why a symbolic link's target may not be shared, or an empty string if it may.

    `folder` is the real path of the folder of shared files. `host_mounts` holds the mount IDs of `/` and of the node's
    home folder.
    """
    if target.path.startswith(folder + "/"):
        return ""
    if target.mount in host_mounts or target.kind in SYSTEM_FILE_SYSTEMS:
        return f"it is a link to {target.path}, outside its folder"
    if not target.is_by_operator:
        return f"it is a link to {target.path} that neither root nor the manager's user placed"
    return ""


def parse_mount_types(mountinfo: str) -> dict[int, str]:
    """Parse the text of `/proc/self/mountinfo` into a map from mount id to file system type.

    36 35 98:0 /root /mount/point rw,noatime master:1 - ext3 /dev/root rw
    """
    kinds: dict[int, str] = {}
    for line in mountinfo.splitlines():
        mount_fields, _, source = line.partition(" - ")
        if source:
            kinds[int(mount_fields.split(" ", 1)[0])] = source.split(" ", 1)[0]
    return kinds


@dataclass(slots=True)
class _Scan:
    """The result of one scan of the shared folders.

    `found` holds the files that can be shared, and `left_out` maps each other path to the reason.

    `unread` lists the paths that could not be read. Their content is unknown and may be unchanged.
    """

    found: dict[str, SharedItem] = field(default_factory=dict)
    left_out: dict[str, str] = field(default_factory=dict)
    unread: set[str] = field(default_factory=set)

    def record_unreadable(self, path: str, reason: str) -> None:
        """Record a path that could not be read, so its content is unknown."""
        self.left_out[path] = reason
        self.unread.add(path)


class LocalStore:
    """Reads, writes and scans the shared files below one node's home folder."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._item_cache: dict[str, tuple[Signature, SharedItem]] = {}
        self._last_scan = _Scan()

    @property
    def excluded_files(self) -> dict[str, str]:
        """The paths that the last scan excluded from sharing, each with the reason.

        A folder stands for all files in it.
        """
        return self._last_scan.left_out

    def is_unreadable(self, path: str) -> bool:
        """Return True if the last scan found the file, or one of its parent folders, but could not read it."""
        return any(
            path == unreadable_path or path.startswith(unreadable_path + "/")
            for unreadable_path in self._last_scan.unread
        )

    def scan_files(self) -> dict[str, SharedItem]:
        """Scan the disk, and return the digest and size of every file that can be shared, by path."""
        scan = _Scan()
        for folder in FOLDERS:
            self._scan_folder(folder, scan, ())
        for path in FILES:
            self._scan_file(path, scan)
        self._item_cache = {path: cached for path, cached in self._item_cache.items() if path in scan.found}
        self._last_scan = scan
        return scan.found

    def _scan_folder(self, folder: str, scan: _Scan, ancestors: tuple[tuple[int, int], ...]) -> None:
        """Add a folder's files to `scan`, recursively.

        `ancestors` holds the device and inode of each parent folder, to detect symbolic link loops.
        """
        try:
            status = os.stat(self._root / folder)
            if (status.st_dev, status.st_ino) in ancestors:
                scan.left_out[folder] = "it is a link to a folder that holds it"
                return
            if (
                ancestors
                and (self._root / folder).is_symlink()
                and (reason := self._find_reason_not_to_share_path(folder))
            ):
                scan.left_out[folder] = reason
                return
            with os.scandir(self._root / folder) as entries:
                names = [(entry.name, _is_folder(entry)) for entry in entries]
        except FileNotFoundError:
            return
        except OSError as error:
            scan.record_unreadable(folder, _describe_os_error(error))
            return
        for name, is_folder in names:
            path = f"{folder}/{name}"
            if not is_folder:
                self._scan_file(path, scan)
            elif not name.startswith("."):
                self._scan_folder(path, scan, (*ancestors, (status.st_dev, status.st_ino)))

    def _scan_file(self, path: str, scan: _Scan) -> None:
        if shared_file_kind(path) is None:
            if not is_hidden_or_generated_file(path):
                scan.left_out[path] = "the name is too long or has a character that shared files cannot have"
            return
        try:
            status = os.stat(self._root / path)
            if not stat.S_ISREG(status.st_mode):
                scan.left_out[path] = "it is not a regular file"
            elif status.st_size > MAX_FILE_BYTES:
                scan.left_out[path] = f"it is larger than {MAX_FILE_BYTES >> 20} MiB"
            elif (
                reason := self._find_reason_not_to_share_path(path)
                if (self._root / path).is_symlink()
                else ""
            ):
                scan.left_out[path] = reason
            else:
                scan.found[path] = self._get_cached_digest_and_size(path, status)
        except FileNotFoundError:
            if os.path.lexists(self._root / path):
                scan.record_unreadable(path, "it is a link to a file that is not there")
        except OSError as error:
            scan.record_unreadable(path, _describe_os_error(error))
        except StoreError as error:
            if os.path.lexists(self._root / path):
                scan.record_unreadable(path, error.reason)

    def _get_cached_digest_and_size(self, path: str, file_stat: os.stat_result) -> SharedItem:
        signature = (
            file_stat.st_dev,
            file_stat.st_ino,
            file_stat.st_size,
            file_stat.st_mtime_ns,
            file_stat.st_ctime_ns,
        )
        cached = self._item_cache.get(path)
        if cached is None or cached[0] != signature:
            cached = self._item_cache[path] = (signature, compute_digest_and_size(self.read(path)))
        return cached[1]

    def read(self, path: str) -> bytes:
        """Return the content of a shared file.

        Raises `StoreError` if it cannot be read, or is a forbidden link out of the shared folder.
        """
        try:
            descriptor = os.open(self._root / path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
            with os.fdopen(descriptor, "rb") as file:
                if reason := self._find_reason_not_to_share_open_file(path, descriptor):
                    raise StoreError(str(self._root / path), reason)
                return file.read(MAX_FILE_BYTES + 1)
        except OSError as error:
            raise StoreError(str(self._root / path), _describe_os_error(error)) from error

    def _find_reason_not_to_share_path(self, path: str) -> str:
        descriptor = os.open(self._root / path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        try:
            return self._find_reason_not_to_share_open_file(path, descriptor)
        finally:
            os.close(descriptor)

    def _find_reason_not_to_share_open_file(self, path: str, descriptor: int) -> str:
        """Return the reason why the open file may not be shared, or an empty string if it may.

        The check uses the file descriptor, so that nobody can swap a symbolic link between the check and the read.
        """
        folder = next(
            (shared_folder for shared_folder in FOLDERS if path.startswith(shared_folder + "/")), ""
        )
        real_folder = os.path.realpath(self._root / folder) if folder else os.path.realpath(self._root / path)
        real_path = str(Path(f"/proc/self/fd/{descriptor}").readlink())
        if real_path.startswith(real_folder + "/") or (not folder and not (self._root / path).is_symlink()):
            return ""
        mount = _read_mount_id(descriptor)
        kinds = parse_mount_types(Path("/proc/self/mountinfo").read_text("utf-8", "surrogateescape"))
        target = LinkTarget(
            path=real_path,
            mount=mount,
            kind=kinds.get(mount, "proc"),
            is_by_operator=all(
                link.lstat().st_uid in (0, os.geteuid()) for link in self._iter_symlinks_in_path(path)
            ),
        )
        return find_reason_not_to_share_symlink(
            target,
            real_folder,
            frozenset(_read_mount_id_of_path(host_path) for host_path in (Path("/"), self._root)),
        )

    def _iter_symlinks_in_path(self, path: str) -> Iterator[Path]:
        prefix = self._root
        for part in path.split("/"):
            prefix = prefix / part
            if prefix.is_symlink():
                yield prefix

    def read_digest(self, path: str) -> str | None:
        """Return the SHA-256 of the file's content in hex, or None if the file does not exist."""
        return compute_digest_and_size(self.read(path)).digest if os.path.lexists(self._root / path) else None

    def write(self, path: str, content: bytes) -> None:
        """Write `content` to `path` atomically.

        Raises `StoreError` for a path that may not be shared, or that contains a symbolic link.
        """
        target = self._require_writable_shared_path(path)
        make_folder(target.parent, 0o770)
        if target.is_dir():  # a file may replace the empty folders that `delete` has left
            try:
                for folder, _, _ in os.walk(target, topdown=False):
                    Path(folder).rmdir()
            except OSError as error:
                raise StoreError(str(target), _describe_os_error(error)) from error
        write_atomic(target, content, _permissions_for_shared_file(path))

    def back_up_file(self, path: str, synced_item: SharedItem | None) -> bool:
        """Back up a local shared file to BACKUP_FOLDER before it is overwritten or deleted, and return True.

        Return False without a backup if the file is missing, or if it still matches `synced_item`, its last
        synchronized digest and size.

        An earlier copy of the same path is replaced. Raises `StoreError` if the copy fails.
        """
        if not self._require_writable_shared_path(path).is_file():
            return False
        content = self.read(path)
        copy = self._root / BACKUP_FOLDER / path
        if compute_digest_and_size(content) == synced_item:
            return False
        make_folder(copy.parent, 0o770)
        write_atomic(copy, content, _permissions_for_shared_file(path))
        return True

    def create_if_absent(self, path: str, content: bytes) -> bool:
        """Create the file and return True, or return False if the path already exists."""
        target = self._require_writable_shared_path(path, is_new=True)
        make_folder(target.parent, 0o770)
        return write_if_absent(target, content, _permissions_for_shared_file(path))

    def delete(self, path: str) -> None:
        """Delete a shared file, and its parent folders inside the shared folder that become empty.

        The folders of the ruleset stay, because `<ruleset>` and a site's scripts may name them.
        """
        target = self._require_writable_shared_path(path)
        try:
            target.unlink(missing_ok=True)
            if path.startswith(("etc/rules/", "etc/decoders/", "etc/lists/")):
                return
            folder = target.parent
            while str(folder.relative_to(self._root)) not in {*FOLDERS, "etc"}:
                (folder / "merged.mg").unlink(missing_ok=True)
                folder.rmdir()
                folder = folder.parent
        except OSError as error:
            if not isinstance(error, FileNotFoundError) and os.path.lexists(target):
                raise StoreError(str(target), _describe_os_error(error)) from error

    def _require_writable_shared_path(self, path: str, *, is_new: bool = False) -> Path:
        """Return the absolute path of a shared file for writing.

        Raises `StoreError` if the path may not be shared. A path through a symbolic link is refused too, because only
        the operator may change links.
        """
        if shared_file_kind(path) is None:
            raise StoreError(path, "not a path that may be shared")
        link = next(self._iter_symlinks_in_path(path), None)
        if link is not None and not (is_new and link == self._root / path):
            raise StoreError(str(link), "is a link, which only an operator changes")
        return self._root / path

    def list_groups(self) -> list[str]:
        """Return the sorted names of all group folders, including folders that cannot be read."""
        try:
            with os.scandir(self._root / "etc/shared") as entries:
                return sorted(
                    entry.name for entry in entries if not entry.name.startswith(".") and _is_folder(entry)
                )
        except FileNotFoundError:
            return []
        except OSError as error:
            raise StoreError(str(self._root / "etc/shared"), _describe_os_error(error)) from error

    def has_group(self, name: str) -> bool:
        """True when the group has a folder."""
        return (self._root / "etc/shared" / name).is_dir()


def compute_digest_and_size(content: bytes) -> SharedItem:
    """Return the SHA-256 digest and the size of the content."""
    return SharedItem(digest=hashlib.sha256(content).hexdigest(), size=len(content))


def _is_folder(entry: os.DirEntry[str]) -> bool:
    try:
        return entry.is_dir()
    except OSError:  # a link that cannot be followed
        return False


def _permissions_for_shared_file(path: str) -> int:
    return 0o640 if path in FILES else 0o660


def _describe_os_error(error: OSError) -> str:
    return error.strerror or str(error)


def _read_mount_id(descriptor: int) -> int:
    """Return the kernel's id of the mount that holds the open file."""
    for line in Path(f"/proc/self/fdinfo/{descriptor}").read_text("ascii").splitlines():
        name, _, value = line.partition(":")
        if name == "mnt_id":
            return int(value)
    raise OSError("the kernel does not name the mount of an open file")


def _read_mount_id_of_path(path: Path) -> int:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return _read_mount_id(descriptor)
    finally:
        os.close(descriptor)
