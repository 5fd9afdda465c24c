"""Holds the version of each group's files that is served to agents.

Files arrive in a folder one by one, and agents must not get an incomplete folder. The caller knows which groups are
complete. The other groups keep their former version.
"""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from garrison.core.errors import Refused, StoreError
from garrison.filesync import merge
from garrison.filesync.debounce import GROUPS, digests_by_group
from garrison.filesync.local_store import LocalStore, compute_digest_and_size
from garrison.filesync.manifest import Tree
from garrison.wire.merged import exclusion_reason

AR_CONF = "etc/shared/ar.conf"

MAX_BUNDLES = 4096
"""Maximum number of cached `merged.mg` bundles, one for each list of groups."""


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupVersion:
    """A group's files at one moment."""

    digests: Mapping[str, str] = field(default_factory=dict)
    """Maps each file's path, relative to the home folder, to its SHA-256 in hex."""
    files: Mapping[str, bytes] = field(default_factory=dict)
    """Maps each file's name within the group to its content."""
    left_out: Mapping[str, str] = field(default_factory=dict)
    """Maps the path of each file that is not sent to agents to the reason."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Versions:
    """A snapshot of the files of all agent groups, and the content of `ar.conf`, which goes into every `merged.mg`
    bundle.
    """

    groups: Mapping[str, GroupVersion] = field(default_factory=dict)
    ar_conf: bytes | None = None


def _build_merged_mg_bundle(groups: tuple[str, ...], versions: Versions) -> merge.FileBundle | None:
    folders = {name: version.files for name, version in versions.groups.items()}
    return merge.make_bundle(groups, folders, versions.ar_conf)


class BundleChecksums:
    """Caches the MD5 checksums of the `merged.mg` bundles for one snapshot of the groups. Thread-safe."""

    def __init__(self, versions: Versions) -> None:
        self._versions = versions
        self._sums: dict[tuple[str, ...], str | None] = {}

    def is_agent_outdated(self, groups: tuple[str, ...], merged_sum: str | None) -> bool:
        """Return True if the checksum that an agent reported differs from the current bundle of its groups."""
        groups = groups or (merge.DEFAULT_GROUP,)
        if groups not in self._sums:
            bundle = _build_merged_mg_bundle(groups, self._versions)
            self._sums[groups] = None if bundle is None else bundle.md5
        return self._sums[groups] not in (None, merged_sum)


class GroupStore:
    """Holds the group files that this node serves to its agents."""

    def __init__(self, disk: LocalStore) -> None:
        self._disk = disk
        self.tree: Tree = {}
        """The shared files on disk after the last sync round."""
        self._versions = Versions()
        self._bundles: dict[tuple[str, ...], merge.FileBundle | None] = {}
        self.sums = BundleChecksums(self._versions)

    def list_group_folders(self) -> list[str]:
        """Return the sorted names of all groups that have a folder on this disk."""
        return [name for name in self._disk.list_groups() if merge.is_group_name(name)]

    def has_group_folder(self, group: str) -> bool:
        """Return True if the group has a folder on this disk."""
        return merge.is_group_name(group) and self._disk.has_group(group)

    def served_group_names(self) -> set[str]:
        """Return the names of the groups whose files are currently served to agents."""
        return set(self._versions.groups)

    def is_group_served(self, group: str) -> bool:
        """Return True if a version of the group's files is currently served to agents."""
        return group in self._versions.groups

    def read_group_versions(self, tree: Tree, is_complete: Callable[[str], bool]) -> Versions:
        """Read the changed agent group folders from disk, and return a snapshot of the files of all groups.

        A group for which `is_complete` returns False keeps its previous files in the snapshot. Thread-safe.
        """
        former, digests, groups_on_disk = (
            self._versions.groups,
            digests_by_group(tree),
            set(self._disk.list_groups()),
        )
        groups: dict[str, GroupVersion] = {}
        for group in groups_on_disk | former.keys():
            version = former.get(group)
            if is_complete(group):
                group_digests = digests.get(group, {})
                # else it vanished after the scan: the next round decides
                if group not in groups_on_disk and not group_digests:
                    version = None
                elif version is None or version.digests != group_digests:
                    version = self._read_verified_group_files(group, group_digests) or version
            if version is not None:
                groups[group] = version
        return Versions(groups=groups, ar_conf=self._disk.read(AR_CONF) if AR_CONF in tree else None)

    def _read_verified_group_files(
        self, group: str, expected_digests: Mapping[str, str]
    ) -> GroupVersion | None:
        """Read a group's files from disk.

        Return None if a file no longer has its expected digest; the next sync round picks up that change.
        """
        files, left_out = {}, {}
        for path, digest in expected_digests.items():
            try:
                content = self._disk.read(path)
            except StoreError:
                return None
            if compute_digest_and_size(content).digest != digest:
                return None
            name = path.removeprefix(f"{GROUPS}{group}/")
            files[name] = content
            if reason := exclusion_reason(name, content):
                left_out[path] = reason
        return GroupVersion(digests=expected_digests, files=files, left_out=left_out)

    def serve_versions(self, versions: Versions) -> None:
        """Serve the group files in the snapshot `versions` to agents from now on."""
        if versions != self._versions:
            self._versions, self.sums = versions, BundleChecksums(versions)
            self._bundles.clear()

    def get_bundle(self, groups: tuple[str, ...]) -> merge.FileBundle | None:
        """Return the `merged.mg` bundle for agents of these groups, merged in this order.

        Return None if this node has none of their folders yet.
        """
        if groups not in self._bundles:
            if len(self._bundles) > MAX_BUNDLES:
                self._bundles.clear()
            self._bundles[groups] = _build_merged_mg_bundle(groups, self._versions)
        return self._bundles[groups]

    def list_file_checksums(self, group: str) -> list[tuple[str, str]]:
        """Return the name and hex MD5 of each file of the group, including `merged.mg`.

        Raises `Refused` (code 1710) for an unknown group.
        """
        return [
            (name, hashlib.md5(data, usedforsecurity=False).hexdigest())
            for name, data in sorted(self._read_current_group_file_contents(group).items())
        ]

    def get_file_contents(self, group: str) -> dict[str, bytes]:
        """Return the content of each file of the group by name, including `merged.mg` and `ar.conf`.

        Raises `Refused` (code 1710) for an unknown group.
        """
        ar_conf = self._versions.ar_conf
        return {
            **self._read_current_group_file_contents(group),
            **({} if ar_conf is None else {"ar.conf": ar_conf}),
        }

    def _read_current_group_file_contents(self, group: str) -> dict[str, bytes]:
        """Return the current content of each file in the group's folder, by file name.

        The result includes `merged.mg`, and files that are not yet served to agents.
        """
        if not self.has_group_folder(group):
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
        if (bundle := self.get_bundle((group,))) is not None:
            contents["merged.mg"] = bundle.data
        return contents

    def files_not_sent_to_agents(self) -> dict[str, str]:
        """Return the shared files that are not sent to agents, as a map from path to reason."""
        return {
            path: reason
            for group_version in self._versions.groups.values()
            for path, reason in group_version.left_out.items()
        }

    def all_excluded_files(self) -> dict[str, str]:
        """Return a map from the path of each excluded file to the reason for its exclusion.

        This covers files that are not synchronized between nodes, and files that are not sent to agents.
        """
        return {**self._disk.excluded_files, **self.files_not_sent_to_agents()}

    def list_excluded_group_files(self, group: str) -> list[tuple[str, str]]:
        """Return the name and the reason for each file in the group's folder that is not sent to its agents."""
        folder = f"{GROUPS}{group}/"
        return [
            (path.removeprefix(folder), reason)
            for path, reason in sorted(self.all_excluded_files().items())
            if path.startswith(folder)
        ]
