"""Files that the master itself writes into the shared folders: new groups' `agent.conf`, and `ar.conf`."""

from __future__ import annotations

import asyncio
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.core.log import ClusterAdapter
from garrison.filesync import merge
from garrison.filesync.debounce import GROUPS, group_of
from garrison.filesync.group_store import AR_CONF, GroupStore
from garrison.filesync.local_store import LocalStore, to_shared_item
from garrison.filesync.manifest import SharedItem
from garrison.filesync.step_store import WriteFaults


class GeneratedFiles:
    """Used on the master only."""

    def __init__(
        self, root: Path, disk: LocalStore, groups: GroupStore, faults: WriteFaults, sync_log: ClusterAdapter
    ) -> None:
        self._root = root
        self._disk = disk
        self._groups = groups
        self._faults = faults
        self._log = sync_log

    def template(self) -> bytes:
        """The `agent.conf` of a new group."""
        template = self._root / "etc/shared/agent-template.conf"
        return template.read_bytes() if template.is_file() else merge.AGENT_CONF_TEMPLATE

    async def add_missing_agent_confs(self, local: dict[str, SharedItem]) -> dict[str, SharedItem]:
        """The files on the disk, after each empty group folder of an operator got an `agent.conf`."""
        filled = {group_of(path) for path in local}
        changed = False
        for group in await asyncio.to_thread(self._groups.folders):
            path = f"{GROUPS}{group}/agent.conf"
            if group in filled or path in self._disk.left_out:
                continue
            try:
                changed |= await asyncio.to_thread(self._disk.create, path, self.template())
            except StoreError as error:
                self._faults.note(path, error)
        return await asyncio.to_thread(self._disk.tree) if changed else local

    async def keep_ar_conf(self, local: dict[str, SharedItem], content: bytes) -> dict[str, SharedItem]:
        """The files on the disk, after edits of `ar.conf` were replaced by `content`; empty content changes nothing."""
        if not content or local.get(AR_CONF) == (wanted := to_shared_item(content)):
            return local
        try:
            await asyncio.to_thread(self._disk.write, AR_CONF, content)
        except StoreError as error:
            self._faults.note(AR_CONF, error)
            return local
        self._log.info("%s was generated from the active responses of this node's configuration", AR_CONF)
        return {**local, AR_CONF: wanted}
