"""Records which cluster a node's local data came from (its origin), and moves a former cluster's data aside.

All functions block.

queue/origin.json                  the value of `plan.Origin`
queue/former/20261225T231500/      the data of a former cluster, under the paths that it had in the home
"""

from __future__ import annotations

import logging
import os
import shutil
from dataclasses import replace
from pathlib import Path

from garrison.cluster.joining.plan import Origin, Place, collect_lineage_ids, has_foreign_engine_data
from garrison.cluster.recovery.stores import list_cluster_data_paths
from garrison.config.home import NODE_FOLDERS, Home
from garrison.coordination.nats.server import archive_engine_data, restore_single_member_data
from garrison.coordination.records import decode_record, encode_record
from garrison.core.errors import PeerError, StoreError, format_error
from garrison.core.files import make_folder, sync_folder, write_atomic
from garrison.filesync.manifest import decode_last_synced_state
from garrison.filesync.sync import BASE_FILE
from garrison.registry.keys_view import decode_local_copy
from garrison.wire.client_keys import decode_key_file

log = logging.getLogger(__name__)


def load_origin(home: Home) -> Origin | None:
    """Read the record of which cluster this node's local data came from.

    Return None if the node never ran or the record is unreadable.
    """
    try:
        return decode_record(home.origin.read_bytes(), Origin) if home.origin.exists() else None
    except (OSError, PeerError, ValueError) as error:
        log.warning(
            "The origin of this node's data is unknown, and the node keeps it: %s", format_error(error)
        )
        return None


def save_origin(home: Home, origin: Origin) -> None:
    """Atomically write the record of which cluster this node's local data came from. Raises `StoreError`."""
    make_folder(home.queue)
    write_atomic(home.origin, encode_record(origin))


def prepare_engine_data_folder(home: Home, origin: Origin, current_place: Place) -> Origin:
    """Archive or restore the cluster engine's stored data so that it matches the configured members.

    Return the updated record of which cluster the local data came from.

    Raises `StoreError`.

    Data that belongs to a different set of members is moved aside. If the node's new cluster never formed and the node
    is the only member again, its earlier data is restored.
    """
    if origin.place.is_only_member and current_place.is_only_member:
        restore_single_member_data(home.engine)
    if not has_foreign_engine_data(origin.place, current_place):
        return origin
    archive_engine_data(home.engine, "foreign")
    # The next start finds data of the new members.
    origin = replace(origin, place=replace(origin.place, own=None))
    save_origin(home, origin)
    return origin


def load_local_data_table_ids(home: Home) -> frozenset[str]:
    """Return the ids that identify the cluster from which this node copied its agent list and shared files.

    The set is empty if the node has no such copies.

    Raises `StoreError`.
    """
    agents, _ = decode_local_copy(_read_bytes_or_empty(home.registry_view))
    _, files = decode_last_synced_state(_read_bytes_or_empty(home.root / BASE_FILE))
    return collect_lineage_ids([agents.table, files.table])


def _read_bytes_or_empty(path: Path) -> bytes:
    try:
        return path.read_bytes()
    except FileNotFoundError:
        return b""
    except OSError as error:
        raise StoreError(str(path), format_error(error)) from error


def move_former_cluster_data(home: Home) -> None:
    """Move a former cluster's data into a folder under `queue/former/`, if an earlier run marked the data for archiving
    in the origin record.

    Raises `StoreError`.

    This function runs before the node reads its configuration or opens a store. After a crash, the next start moves the
    remaining files.
    """
    origin = load_origin(home)
    if origin is None or not origin.aside:
        return
    folder = home.former / origin.aside
    paths = [*list_cluster_data_paths(), "queue/engine/data.alone", "queue/engine/data.foreign"]
    if origin.place.own is None:  # a member's engine already runs for the new cluster
        paths += ["queue/engine/data", "queue/engine/layout"]
    try:
        home.former.mkdir(0o700, exist_ok=True)
        for path in paths:
            _move_tree(home.root / path, folder / path)
        for data_folder in home.engine.glob("data*"):
            if not any(data_folder.iterdir()):
                data_folder.rmdir()
        for path in NODE_FOLDERS:
            (home.root / path).mkdir(0o750, parents=True, exist_ok=True)
        os.sync()  # a file that returned after a loss of power would enter the new cluster
        home.origin.unlink()
    except OSError as error:
        reason = f"the data of the former cluster cannot be moved to {folder}: {format_error(error)}"
        raise StoreError(str(error.filename or home.root), reason) from error
    log.warning("This node has joined another cluster, and %s", _describe_former_cluster_data(folder))


def _move_tree(source: Path, target: Path) -> None:
    """Move a folder tree file by file, because a folder may be a mount point or a link to another disk."""
    if source.is_dir():
        for child in source.iterdir():
            if child.is_symlink():
                _move_file(child, target / child.name)
                continue
            _move_tree(child, target / child.name)
            if child.is_dir() and not child.is_mount() and not any(child.iterdir()):
                child.rmdir()
    elif source.exists():
        _move_file(source, target)


def _move_file(source: Path, target: Path) -> None:
    target.parent.mkdir(0o750, parents=True, exist_ok=True)
    shutil.move(source, target, _copy_durably)


def _copy_durably(source: str, target: str) -> None:
    """Copy a file and fsync the copy and its folder, because a move across disks deletes the source next."""
    shutil.copy2(source, target)
    with Path(target).open("rb") as file:
        os.fsync(file.fileno())
    sync_folder(Path(target).parent)


def list_former_cluster_warnings(home: Home) -> dict[Path, str]:
    """Return an operator warning, with advice, for each folder that holds data set aside from a former cluster."""
    return {folder: _describe_former_cluster_data(folder) for folder in sorted(home.former.glob("[0-9]*"))}


def _describe_former_cluster_data(folder: Path) -> str:
    keys = Home(folder).client_keys
    count = len(decode_key_file(_read_bytes_or_empty(keys).decode("utf-8", "replace")).entries)
    imports = f"garrison import-keys {keys} imports its former agents ({count})"
    return (
        f"its former data is set aside in {folder}: {imports}; delete the folder when you no longer need it"
    )
