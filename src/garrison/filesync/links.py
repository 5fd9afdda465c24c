"""Decides which symbolic links in the folders of shared files are followed. Pure.

A link may stay inside its own folder of shared files. It may also lead to a file system that was mounted for this
purpose, because Kubernetes provides ConfigMaps and Secrets in this way. All other links are refused, because shared
files are sent to agents.
"""

from __future__ import annotations

from dataclasses import dataclass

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


def why_refused(target: LinkTarget, folder: str, host_mounts: frozenset[int]) -> str:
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


def mount_kinds(mountinfo: str) -> dict[int, str]:
    """Mount id -> type of its file system, from the text of `/proc/self/mountinfo`.

    36 35 98:0 /root /mount/point rw,noatime master:1 - ext3 /dev/root rw
    """
    kinds: dict[int, str] = {}
    for line in mountinfo.splitlines():
        place, _, source = line.partition(" - ")
        if source:
            kinds[int(place.split(" ", 1)[0])] = source.split(" ", 1)[0]
    return kinds
