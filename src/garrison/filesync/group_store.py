"""The version of each group's files that agents get.

Files arrive in a folder one by one, and agents must not get an incomplete folder. The caller knows which groups are
whole. The other groups keep their former version.
"""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from garrison.core.errors import Refused, StoreError
from garrison.filesync import merge
from garrison.filesync.debounce import GROUPS, digests_by_group
from garrison.filesync.local_store import LocalStore, to_shared_item
from garrison.filesync.manifest import Tree
from garrison.wire.merged import exclusion_reason

AR_CONF = "etc/shared/ar.conf"

MAX_BUNDLES = 4096
"""Bundles in memory, one for each list of groups."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupVersion:
    """A group's files at one moment."""

    digests: Mapping[str, str] = field(default_factory=dict)
    """Path below the home -> SHA-256 in hex."""
    files: Mapping[str, bytes] = field(default_factory=dict)
    """File name in the group -> content."""
    left_out: Mapping[str, str] = field(default_factory=dict)
    """Path below the home -> reason why agents do not get the file."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Versions:
    """Every group's version, and the table of active responses that goes into each bundle."""

    groups: Mapping[str, GroupVersion] = field(default_factory=dict)
    ar_conf: bytes | None = None


def _build_bundle(groups: tuple[str, ...], versions: Versions) -> merge.FileBundle | None:
    folders = {name: version.files for name, version in versions.groups.items()}
    return merge.make_bundle(groups, folders, versions.ar_conf)


class BundleSums:
    """The checksums of the bundles of one state of the groups. Any thread may ask."""

    def __init__(self, versions: Versions) -> None:
        self._versions = versions
        self._sums: dict[tuple[str, ...], str | None] = {}

    def is_outdated(self, groups: tuple[str, ...], merged_sum: str | None) -> bool:
        """Return True when an agent of these groups that reported this checksum lacks their present files."""
        groups = groups or (merge.DEFAULT_GROUP,)
        if groups not in self._sums:
            bundle = _build_bundle(groups, self._versions)
            self._sums[groups] = None if bundle is None else bundle.md5
        return self._sums[groups] not in (None, merged_sum)


class GroupStore:
    """The groups' files for the agents of this node."""

    def __init__(self, disk: LocalStore) -> None:
        self._disk = disk
        self.tree: Tree = {}
        """The files on the disk after the last round."""
        self._versions = Versions()
        self._bundles: dict[tuple[str, ...], merge.FileBundle | None] = {}
        self.sums = BundleSums(self._versions)

    def folders(self) -> list[str]:
        """The names of all groups with a folder on this disk, sorted."""
        return [name for name in self._disk.groups() if merge.is_group_name(name)]

    def exists(self, group: str) -> bool:
        """True when the group has a folder on this disk."""
        return merge.is_group_name(group) and self._disk.has_group(group)

    def names(self) -> set[str]:
        """The groups whose agents get a version of the files."""
        return set(self._versions.groups)

    def knows(self, group: str) -> bool:
        """True when the group's agents get a version of the files."""
        return group in self._versions.groups

    def read(self, tree: Tree, is_whole: Callable[[str], bool]) -> Versions:
        """The versions of `tree` for all whole groups, and the present ones of the others. Safe in any thread."""
        former, digests, here = self._versions.groups, digests_by_group(tree), set(self._disk.groups())
        groups: dict[str, GroupVersion] = {}
        for group in here | former.keys():
            version = former.get(group)
            if is_whole(group):
                wanted = digests.get(group, {})
                # else it vanished after the scan: the next round decides
                if group not in here and not wanted:
                    version = None
                elif version is None or version.digests != wanted:
                    version = self._read_group(group, wanted) or version
            if version is not None:
                groups[group] = version
        return Versions(groups=groups, ar_conf=self._disk.read(AR_CONF) if AR_CONF in tree else None)

    def _read_group(self, group: str, wanted: Mapping[str, str]) -> GroupVersion | None:
        """None when a file changed since `wanted` was made: the next round finds the change."""
        files, left_out = {}, {}
        for path, digest in wanted.items():
            try:
                content = self._disk.read(path)
            except StoreError:
                return None
            if to_shared_item(content).digest != digest:
                return None
            name = path.removeprefix(f"{GROUPS}{group}/")
            files[name] = content
            if why := exclusion_reason(name, content):
                left_out[path] = why
        return GroupVersion(digests=wanted, files=files, left_out=left_out)

    def use(self, versions: Versions) -> None:
        """Agents get these versions from now on."""
        if versions != self._versions:
            self._versions, self.sums = versions, BundleSums(versions)
            self._bundles.clear()

    def bundle(self, groups: tuple[str, ...]) -> merge.FileBundle | None:
        """The files for agents of these groups, merged in this order; None when this node has no such folder yet."""
        if groups not in self._bundles:
            if len(self._bundles) > MAX_BUNDLES:
                self._bundles.clear()
            self._bundles[groups] = _build_bundle(groups, self._versions)
        return self._bundles[groups]

    def files_of(self, group: str) -> list[tuple[str, str]]:
        """(file, MD5 in hex) of each file of the group, including the bundle. `Refused` 1710."""
        return [
            (name, hashlib.md5(data, usedforsecurity=False).hexdigest())
            for name, data in sorted(self._read_contents(group).items())
        ]

    def contents_of(self, group: str) -> dict[str, bytes]:
        """File -> content of the group, including the bundle and the `ar.conf` in it. `Refused` 1710."""
        ar_conf = self._versions.ar_conf
        return {**self._read_contents(group), **({} if ar_conf is None else {"ar.conf": ar_conf})}

    def _read_contents(self, group: str) -> dict[str, bytes]:
        """The group's files on the disk, including files that agents do not get yet, and the bundle."""
        if not self.exists(group):
            raise Refused("The group does not exist", 1710)
        version = self._versions.groups.get(group, GroupVersion())
        contents = {}
        for path, digest in digests_by_group(self.tree).get(group, {}).items():
            name = path.removeprefix(f"{GROUPS}{group}/")
            if version.digests.get(path) == digest:
                contents[name] = version.files[name]
            else:
                with contextlib.suppress(StoreError):  # the file was deleted meanwhile
                    contents[name] = self._disk.read(path)
        if (bundle := self.bundle((group,))) is not None:
            contents["merged.mg"] = bundle.data
        return contents

    def left_out(self) -> dict[str, str]:
        """Shared files that agents do not get: path below the home -> reason."""
        return {
            path: why
            for group_version in self._versions.groups.values()
            for path, why in group_version.left_out.items()
        }

    def all_left_out(self) -> dict[str, str]:
        """All files in shared folders that are not shared or not sent to agents: path below the home -> reason."""
        return {**self._disk.left_out, **self.left_out()}

    def left_out_of(self, group: str) -> list[tuple[str, str]]:
        """(file, reason) of each file in the group's folder that its agents do not get."""
        folder = f"{GROUPS}{group}/"
        return [
            (path.removeprefix(folder), why)
            for path, why in sorted(self.all_left_out().items())
            if path.startswith(folder)
        ]
