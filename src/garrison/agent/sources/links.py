"""Opens a log or a watched file without letting another user of the host choose which file that is.

The agent usually runs as root. A user who may write to a folder of logs could otherwise link any file into it.

Invariant: each step opens one name in a folder that is already open, and the owners are those of open descriptors. So
a link that is swapped meanwhile cannot pass for another one.
"""

from __future__ import annotations

import errno
import os
import stat
from contextlib import ExitStack
from pathlib import Path

MAX_LINKS = 40
"""The links in one path, as in Linux."""

_FOLDER = os.O_PATH | os.O_DIRECTORY
_FILE = os.O_RDONLY | os.O_NONBLOCK | os.O_NOCTTY


class ForeignLink(PermissionError):
    """A symbolic link belongs neither to root nor to the owner of its target."""


def open_log_file(path: str) -> int:
    """Return the descriptor of a regular file. Raises `ForeignLink` or another `OSError`."""
    with ExitStack() as opened:
        descriptor = _open_path(path, None, _FILE, [], opened)
        _require_type(os.fstat(descriptor), stat.S_IFREG)
        return os.dup(descriptor)


def resolve_path(path: str) -> str:
    """Return the real path of a file or folder. Raises `ForeignLink` or another `OSError`."""
    with ExitStack() as opened:
        status, target = os.fstat(_open_path(path, None, os.O_PATH, [], opened)), os.path.realpath(path)
        if not os.path.samestat(status, os.lstat(target)):
            raise OSError(errno.ESTALE, "the path leads to another file by now")
        return target


def find_link_target(path: str) -> str:
    """Return the real path of the file behind a link; empty if `path` is no link that `open_log_file` follows."""
    try:
        return resolve_path(path) if stat.S_ISLNK(os.lstat(path).st_mode) and Path(path).is_file() else ""
    except OSError:
        return ""


def _open_path(path: str, folder: int | None, flags: int, makers: list[int], opened: ExitStack) -> int:
    *parents, name = ["/"] * path.startswith("/") + [part or "." for part in path.lstrip("/").split("/")]
    for parent in parents:
        folder = _open_name(parent, folder, _FOLDER, makers, opened)
    return _open_name(name, folder, flags, makers, opened)


def _open_name(name: str, folder: int | None, flags: int, makers: list[int], opened: ExitStack) -> int:
    def open_here(own_flags: int) -> int:
        descriptor = os.open(name, own_flags, dir_fd=folder)
        opened.callback(os.close, descriptor)
        return descriptor

    entry = open_here(os.O_PATH | os.O_NOFOLLOW)
    status = os.fstat(entry)
    if not stat.S_ISLNK(status.st_mode):
        _require_type(status, stat.S_IFREG, stat.S_IFDIR)  # some devices act when they are opened
        return open_here(flags | os.O_NOFOLLOW)
    if len(makers) >= MAX_LINKS:
        raise OSError(errno.ELOOP, os.strerror(errno.ELOOP))
    if os.path.ismount("/proc") and status.st_dev == os.stat("/proc").st_dev:
        if any(makers):  # a user can mount any file into the view of its own process
            raise ForeignLink(errno.EACCES, f"a link of user {max(makers)} leads into the files of a process")
        makers.append(0)
        target = open_here(flags)  # only the kernel can follow /proc/PID/root into a container
    else:
        makers.append(status.st_uid)
        target = _open_path(os.readlink("", dir_fd=entry), folder, flags, makers, opened)
    owner = os.fstat(target).st_uid
    if status.st_uid not in (0, owner):
        text = f"the link {name!r} belongs to user {status.st_uid}, and its target to user {owner}"
        raise ForeignLink(errno.EACCES, text)
    return target


def _require_type(status: os.stat_result, *types: int) -> None:
    if stat.S_IFMT(status.st_mode) not in types:
        raise OSError(errno.EINVAL, "not a regular file")
