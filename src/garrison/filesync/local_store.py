"""The shared files on this node's disk. Files are written atomically, and never outside the home.

Digests are cached while size, inode and times of a file stay the same. A round over an unchanged tree therefore costs
one `stat` for each file. `left_out` names every file in a shared folder that cannot be shared.
"""

from __future__ import annotations

import hashlib
import os
import stat
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.core.files import make_folder, write_atomic, write_new
from garrison.filesync.manifest import (
    FILES,
    FOLDERS,
    MAX_FILE_BYTES,
    SharedItem,
    is_generated,
    shared_file_kind,
)

Signature = tuple[int, int, int, int, int]

REPLACED = "queue/replaced"
"""Copies of files that only this disk had, before the cluster's files replaced them."""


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
    """The target of a path: its real path, its mount, and if root or the manager's user placed every link on the way."""

    path: str
    mount: int
    kind: str
    """The file system's type, as the kernel names it."""
    is_by_operator: bool


def refusal_reason(target: LinkTarget, folder: str, host_mounts: frozenset[int]) -> str:
    """The reason why the target is not shared; empty when it is shared.

    `folder` is the real path of the folder of shared files. `host_mounts` has the mounts of `/` and of the home.
    """
    if target.path.startswith(folder + "/"):
        return ""
    if target.mount in host_mounts or target.kind in SYSTEM_FILE_SYSTEMS:
        return f"it is a link to {target.path}, outside its folder"
    if not target.is_by_operator:
        return f"it is a link to {target.path} that neither root nor the manager's user placed"
    return ""


def parse_mount_types(mountinfo: str) -> dict[int, str]:
    """Mount id -> type of its file system, from the text of `/proc/self/mountinfo`.

    36 35 98:0 /root /mount/point rw,noatime master:1 - ext3 /dev/root rw
    """
    kinds: dict[int, str] = {}
    for line in mountinfo.splitlines():
        place, _, source = line.partition(" - ")
        if source:
            kinds[int(place.split(" ", 1)[0])] = source.split(" ", 1)[0]
    return kinds


@dataclass(slots=True)
class _Scan:
    """One scan of the disk. `unread` are the paths of `left_out` that may be unchanged."""

    found: dict[str, SharedItem] = field(default_factory=dict)
    left_out: dict[str, str] = field(default_factory=dict)
    unread: set[str] = field(default_factory=set)

    def fail(self, path: str, reason: str) -> None:
        """Notes a path that could not be read. Its content is unknown."""
        self.left_out[path] = reason
        self.unread.add(path)


class LocalStore:
    """The shared files below one home folder."""

    def __init__(self, root: Path) -> None:
        self._root = root
        self._known: dict[str, tuple[Signature, SharedItem]] = {}
        self._last = _Scan()

    @property
    def left_out(self) -> dict[str, str]:
        """Path -> the reason why it is not shared, as of the last `tree`. A folder stands for all files in it."""
        return self._last.left_out

    def is_unread(self, path: str) -> bool:
        """True when the last `tree` found the file or a folder above it, but could not read it."""
        return any(
            path == unreadable_path or path.startswith(unreadable_path + "/")
            for unreadable_path in self._last.unread
        )

    def tree(self) -> dict[str, SharedItem]:
        """All files on the disk that can be shared."""
        scan = _Scan()
        for folder in FOLDERS:
            self._scan_folder(folder, scan, ())
        for path in FILES:
            self._scan_file(path, scan)
        self._known = {path: known for path, known in self._known.items() if path in scan.found}
        self._last = scan
        return scan.found

    def _scan_folder(self, folder: str, scan: _Scan, above: tuple[tuple[int, int], ...]) -> None:
        """`above` has device and inode of the folders on the way, to detect a link that leads back to one of them."""
        try:
            status = os.stat(self._root / folder)
            if (status.st_dev, status.st_ino) in above:
                scan.left_out[folder] = "it is a link to a folder that holds it"
                return
            if above and (self._root / folder).is_symlink() and (why := self._path_refusal_reason(folder)):
                scan.left_out[folder] = why
                return
            with os.scandir(self._root / folder) as entries:
                names = [(entry.name, _is_folder(entry)) for entry in entries]
        except FileNotFoundError:
            return
        except OSError as error:
            scan.fail(folder, _describe_os_error(error))
            return
        for name, is_folder in names:
            path = f"{folder}/{name}"
            if not is_folder:
                self._scan_file(path, scan)
            elif not name.startswith("."):
                self._scan_folder(path, scan, (*above, (status.st_dev, status.st_ino)))

    def _scan_file(self, path: str, scan: _Scan) -> None:
        if shared_file_kind(path) is None:
            if not is_generated(path):
                scan.left_out[path] = "the name is too long or has a character that shared files cannot have"
            return
        try:
            status = os.stat(self._root / path)
            if not stat.S_ISREG(status.st_mode):
                scan.left_out[path] = "it is not a regular file"
            elif status.st_size > MAX_FILE_BYTES:
                scan.left_out[path] = f"it is larger than {MAX_FILE_BYTES >> 20} MiB"
            elif why := self._path_refusal_reason(path) if (self._root / path).is_symlink() else "":
                scan.left_out[path] = why
            else:
                scan.found[path] = self._get_cached_item(path, status)
        except FileNotFoundError:
            if os.path.lexists(self._root / path):
                scan.fail(path, "it is a link to a file that is not there")
        except OSError as error:
            scan.fail(path, _describe_os_error(error))
        except StoreError as error:
            if os.path.lexists(self._root / path):
                scan.fail(path, error.reason)

    def _get_cached_item(self, path: str, status: os.stat_result) -> SharedItem:
        signature = (
            status.st_dev,
            status.st_ino,
            status.st_size,
            status.st_mtime_ns,
            status.st_ctime_ns,
        )
        known = self._known.get(path)
        if known is None or known[0] != signature:
            known = self._known[path] = (signature, to_shared_item(self.read(path)))
        return known[1]

    def read(self, path: str) -> bytes:
        """The content of one shared file. `StoreError` for a link that leads out of the shared folder."""
        try:
            descriptor = os.open(self._root / path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
            with os.fdopen(descriptor, "rb") as file:
                if why := self._open_file_refusal_reason(path, descriptor):
                    raise StoreError(str(self._root / path), why)
                return file.read(MAX_FILE_BYTES + 1)
        except OSError as error:
            raise StoreError(str(self._root / path), _describe_os_error(error)) from error

    def _path_refusal_reason(self, path: str) -> str:
        descriptor = os.open(self._root / path, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
        try:
            return self._open_file_refusal_reason(path, descriptor)
        finally:
            os.close(descriptor)

    def _open_file_refusal_reason(self, path: str, descriptor: int) -> str:
        """The reason why the open file may not be shared; empty when it may.

        It checks the open file itself, so that nobody can exchange a link between the check and the reading.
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
                link.lstat().st_uid in (0, os.geteuid()) for link in self._links_on_the_way(path)
            ),
        )
        return refusal_reason(
            target, real_folder, frozenset(_mount_of_path(host_path) for host_path in (Path("/"), self._root))
        )

    def _links_on_the_way(self, path: str) -> Iterator[Path]:
        place = self._root
        for part in path.split("/"):
            place = place / part
            if place.is_symlink():
                yield place

    def digest_of(self, path: str) -> str | None:
        """SHA-256 in hex of the file's content; None when there is no file."""
        return to_shared_item(self.read(path)).digest if os.path.lexists(self._root / path) else None

    def write(self, path: str, content: bytes) -> None:
        """Writes `content` to `path` atomically. `StoreError` for a path outside the catalogue, and for links."""
        target = self._validate_path(path)
        make_folder(target.parent, 0o770)
        write_atomic(target, content, _file_mode(path))

    def back_up_file(self, path: str, shared: SharedItem | None) -> bool:
        """True after copying the file to REPLACED; False when it is absent or has the content `shared`.

        An earlier copy of the same path is replaced. `StoreError` when the copy fails.
        """
        if not self._validate_path(path).is_file():
            return False
        content = self.read(path)
        copy = self._root / REPLACED / path
        if to_shared_item(content) == shared:
            return False
        make_folder(copy.parent, 0o770)
        write_atomic(copy, content, _file_mode(path))
        return True

    def create(self, path: str, content: bytes) -> bool:
        """Creates the file and returns True; False when something exists there already."""
        target = self._validate_path(path, is_new=True)
        make_folder(target.parent, 0o770)
        return write_new(target, content, _file_mode(path))

    def delete(self, path: str) -> None:
        """Deletes the file, and folders below its group that are empty afterwards."""
        target = self._validate_path(path)
        try:
            target.unlink(missing_ok=True)
            folder = target.parent
            while str(folder.relative_to(self._root)) not in {*FOLDERS, "etc"}:
                (folder / "merged.mg").unlink(missing_ok=True)
                folder.rmdir()
                folder = folder.parent
        except OSError as error:
            if not isinstance(error, FileNotFoundError) and os.path.lexists(target):
                raise StoreError(str(target), _describe_os_error(error)) from error

    def _validate_path(self, path: str, *, is_new: bool = False) -> Path:
        """The absolute path of a file. Links belong to the operator: they are neither replaced nor followed for
        writing."""
        if shared_file_kind(path) is None:
            raise StoreError(path, "not a path that may be shared")
        link = next(self._links_on_the_way(path), None)
        if link is not None and not (is_new and link == self._root / path):
            raise StoreError(str(link), "is a link, which only an operator changes")
        return self._root / path

    def groups(self) -> list[str]:
        """The names of all group folders, sorted, including folders that cannot be read."""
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


def to_shared_item(content: bytes) -> SharedItem:
    """Digest and size of a content."""
    return SharedItem(digest=hashlib.sha256(content).hexdigest(), size=len(content))


def _is_folder(entry: os.DirEntry[str]) -> bool:
    try:
        return entry.is_dir()
    except OSError:  # a link that cannot be followed
        return False


def _file_mode(path: str) -> int:
    return 0o640 if path in FILES else 0o660


def _describe_os_error(error: OSError) -> str:
    return error.strerror or str(error)


def _read_mount_id(descriptor: int) -> int:
    """The kernel's number of the mount that holds the open file."""
    for line in Path(f"/proc/self/fdinfo/{descriptor}").read_text("ascii").splitlines():
        name, _, value = line.partition(":")
        if name == "mnt_id":
            return int(value)
    raise OSError("the kernel does not name the mount of an open file")


def _mount_of_path(path: Path) -> int:
    descriptor = os.open(path, os.O_RDONLY | os.O_CLOEXEC)
    try:
        return _read_mount_id(descriptor)
    finally:
        os.close(descriptor)
