"""The host states of a backup. They are a file of their own, `FILE.hosts`, because they may take gigabytes."""

from __future__ import annotations

import os
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.hosts.schema import RESTORED, store_path
from garrison.hosts.store.upkeep_store import copy_store


def save_hosts(root: Path, backup: Path) -> Path | None:
    """Return the written file; None when this node has no host states. Raises `StoreError`."""
    path = Path(f"{backup}.hosts")
    if not store_path(root).exists():
        if path.exists():
            raise StoreError(
                str(path), "it belongs to an older backup, and this node has no host states: move it away"
            )
        return None
    copy_store(store_path(root), path)
    return path


def restore_hosts(root: Path, backup: Path, refusal: str, *, is_tried: bool) -> str:
    """Hand the host states to the node, and return a line for the operator; empty without any. Raises `StoreError`.

    `refusal` says why the cluster is left alone: the same ids may mean other agents there.
    """
    path, target = Path(f"{backup}.hosts"), store_path(root).with_name(RESTORED)
    if not path.exists():
        return ""
    if refusal:
        return f"{path} is not restored, because {refusal}"
    if is_tried:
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
