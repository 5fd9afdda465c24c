"""Files that the master itself writes into the shared folders: new groups' `agent.conf`, and `ar.conf`."""

from __future__ import annotations

import asyncio
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.core.log import ClusterAdapter
from garrison.filesync import merge
from garrison.filesync.debounce import GROUPS, group_of_path
from garrison.filesync.group_store import AR_CONF, GroupStore
from garrison.filesync.local_store import LocalStore, compute_digest_and_size
from garrison.filesync.manifest import SharedItem
from garrison.filesync.step_store import WriteErrors


class GeneratedFiles:
    """Writes the shared files that the master generates: a new group's `agent.conf`, and `ar.conf`."""

    def __init__(
        self,
        root: Path,
        disk: LocalStore,
        groups: GroupStore,
        write_errors: WriteErrors,
        sync_log: ClusterAdapter,
    ) -> None:
        self._root = root
        self._disk = disk
        self._groups = groups
        self._write_errors = write_errors
        self._log = sync_log

    def read_agent_conf_template(self) -> bytes:
        """Return the content of a new group's `agent.conf`."""
        template = self._root / "etc/shared/agent-template.conf"
        return template.read_bytes() if template.is_file() else merge.AGENT_CONF_TEMPLATE

    async def add_missing_agent_confs(self, local_files: dict[str, SharedItem]) -> dict[str, SharedItem]:
        """Create an `agent.conf` in each empty group folder, and return the updated tree of local files."""
        filled = {group_of_path(path) for path in local_files}
        changed = False
        for group in await asyncio.to_thread(self._groups.list_group_folders):
            path = f"{GROUPS}{group}/agent.conf"
            if group in filled or path in self._disk.excluded_files:
                continue
            try:
                changed |= await asyncio.to_thread(
                    self._disk.create_if_absent, path, self.read_agent_conf_template()
                )
            except StoreError as error:
                self._write_errors.record_error(path, error)
        return await asyncio.to_thread(self._disk.scan_files) if changed else local_files

    async def enforce_ar_conf(
        self, local_files: dict[str, SharedItem], expected_content: bytes
    ) -> dict[str, SharedItem]:
        """Overwrite the active response list `ar.conf` if it differs from `expected_content`, and return the updated
        map of local files.

        If `expected_content` is empty, the file is left unchanged.
        """
        if not expected_content or local_files.get(AR_CONF) == (
            expected_item := compute_digest_and_size(expected_content)
        ):
            return local_files
        try:
            await asyncio.to_thread(self._disk.write, AR_CONF, expected_content)
        except StoreError as error:
            self._write_errors.record_error(AR_CONF, error)
            return local_files
        self._log.info("%s was generated from the active responses of this node's configuration", AR_CONF)
        return {**local_files, AR_CONF: expected_item}
