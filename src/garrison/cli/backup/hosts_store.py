"""Saves and restores the host state database of a backup.

It is a separate file, `FILE.hosts`, because it may take gigabytes.
"""

from __future__ import annotations

import os
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.hosts.schema import RESTORED_FILE, store_path
from garrison.hosts.store.upkeep_store import copy_store


def save_host_states(root: Path, backup: Path) -> Path | None:
    """Copy the host state database to `<backup>.hosts` and return that path, or None if this node has no such database.

    Raise `StoreError` on failure.
    """
    path = Path(f"{backup}.hosts")
    if not store_path(root).exists():
        if path.exists():
            raise StoreError(
                str(path), "it belongs to an older backup, and this node has no host states: move it away"
            )
        return None
    copy_store(store_path(root), path)
    return path


def restore_host_states(root: Path, backup: Path, skip_reason: str, *, is_dry_run: bool) -> str:
    """Copy a backup's host state database to the path from which the node loads restored data.

    Return a message for the operator.

    Return an empty string if the backup has no such database. Raise `StoreError` on failure.

    If `skip_reason` is not empty, nothing is copied and the message gives that reason. The copy must be skipped if the
    backup's agent ids may belong to other agents in this cluster.
    """
    path, target = Path(f"{backup}.hosts"), store_path(root).with_name(RESTORED_FILE)
    if not path.exists():
        return ""
    if skip_reason:
        return f"{path} is not restored, because {skip_reason}"
    if is_dry_run:
        return f"The host states in {path} would be restored"
    try:
        target.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
        copy_store(path, copy := target.with_suffix(".new"))
        if os.geteuid() == 0:  # the node may run as another user
            for owned_path in (target.parent, copy):
                owner = target.parents[1].stat()
                os.chown(owned_path, owner.st_uid, owner.st_gid, follow_symlinks=False)
        copy.replace(target)
    except OSError as error:
        raise StoreError(str(target), error.strerror or str(error)) from error
    return f"The host states in {path} are restored: this node takes them over, and the other nodes copy them"
