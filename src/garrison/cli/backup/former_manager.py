"""Reads the home folder of an existing manager of version 4.x, and never changes it."""

from __future__ import annotations

import contextlib
import shutil
import sqlite3
import tempfile
from collections.abc import Container, Mapping
from dataclasses import dataclass
from pathlib import Path

from garrison.cli.backup.former_config import STOCK_FOLDERS, FormerConfig
from garrison.cli.backup.own_files import list_own_files
from garrison.config.home import Home
from garrison.config.reader import read_config_file_text
from garrison.config.xml import decode_xml
from garrison.core.errors import ConfigError, StoreError, format_error
from garrison.filesync.local_store import LocalStore
from garrison.filesync.manifest import shared_file_kind
from garrison.registry.keys_view import decode_local_copy
from garrison.registry.takeover_store import Takeover, key_file_to_text
from garrison.ruleset import NAMES
from garrison.wire.client_keys import decode_key_file


@dataclass(frozen=True, slots=True, kw_only=True)
class FormerManager:
    """The agents, files and settings that were read from an existing Wazuh manager for import.

    `left` lists shared files that cannot be imported, with the reason. `taken` has the paths that were read.
    `own_files` are the paths of the scripts and policies that belong to one node.
    """

    takeover: Takeover
    files: Mapping[str, bytes]
    own_files: tuple[str, ...]
    left: tuple[str, ...]
    taken: frozenset[str]
    has_stock_rules: bool
    config: FormerConfig


def read_former_manager(source: Path, *, with_ruleset: bool = True) -> FormerManager:
    """Read the agents, groups, shared files and settings from the Wazuh home directory `source`.

    Raise `StoreError` if it is not a manager's home directory.
    """
    if not (source / "etc").is_dir():
        raise StoreError(str(source), "it is not a manager's home: it has no etc/")
    disk = LocalStore(source)
    files = {path: disk.read(path) for path in sorted(disk.scan_files())}
    skipped = [f"{path}: {reason}" for path, reason in sorted(disk.excluded_files.items())]
    try:
        config = _read_config(source / "etc/ossec.conf")
    except ConfigError as error:
        config = FormerConfig()
        skipped += [
            f"all settings, such as ports and active responses: {diagnostic}" for diagnostic in error.faults
        ]
    skipped += [
        f"{path}: copy its files to etc/rules, etc/decoders or etc/lists"
        for path in config.ruleset_paths_not_imported()
    ]
    stock = _find_stock_ruleset_files(source, config.excluded_ruleset_files(), files) if with_ruleset else {}
    keys_path = source / "etc/client.keys"
    keys = key_file_to_text(keys_path.read_bytes()) if keys_path.is_file() else ""
    own_files = list_own_files(source)
    return FormerManager(
        own_files=tuple(own_files),
        takeover=Takeover(keys=keys, groups=read_agent_groups(source, keys)),
        files={**{shared: (source / path).read_bytes() for shared, path in stock.items()}, **files},
        taken=frozenset(
            {*files, *own_files, *stock.values(), "etc/ossec.conf", "etc/client.keys", "queue/agent-groups"}
        ),
        left=tuple(skipped),
        has_stock_rules=bool(stock),
        config=config,
    )


def _read_config(path: Path) -> FormerConfig:
    roots = decode_xml(read_config_file_text(path), str(path)).children if path.is_file() else []
    return FormerConfig(tuple(section for root in roots for section in root.children))


def _find_stock_ruleset_files(
    source: Path, excluded: Container[str], custom_paths: Container[str]
) -> dict[str, str]:
    """Find the stock Wazuh ruleset files to import.

    Return a mapping from each file's destination in the shared folders to its path under `source`.

    Garrison's starter ruleset is skipped, because every node has it.

    Files listed in `excluded` are skipped too. If the destination is already in `custom_paths`, the stock file gets the
    suffix `.stock.xml`, so that it loads before the custom file.
    """
    paths = {}
    for folder, shared_folder in STOCK_FOLDERS.items():
        for path in sorted((source / folder).rglob("*")):
            shared = f"{shared_folder}/{path.relative_to(source / folder).as_posix()}"
            if shared in custom_paths and path.suffix == ".xml":
                shared = shared.removesuffix(".xml") + ".stock.xml"
                if path.name in excluded:
                    continue
            is_wanted = path.name not in NAMES and path.relative_to(source).as_posix() not in excluded
            if is_wanted and path.is_file() and shared_file_kind(shared) is not None:
                paths[shared] = path.relative_to(source).as_posix()
    return paths


# -- groups -------------------------------------------------------------------------------------------------------


def read_agent_groups(source: Path, client_keys_text: str) -> dict[str, list[str]]:
    """Return the group names of each agent id in the manager home directory `source`.

    The groups are read from the first of these that exists: Garrison's registry, `global.db` (Wazuh 4.4 and later), or
    the files in `queue/agent-groups`.

    Raises `StoreError`. Ids can be reused, so a database row is ignored if its name differs from `client.keys`.
    """
    if (view_path := Home(source).registry_view).is_file():
        view, _ = decode_local_copy(view_path.read_bytes())
        return {agent.id: list(agent.groups) for agent in view.agents if agent.groups and not agent.removed}
    database = source / "queue/db/global.db"
    if database.is_file():
        names = {entry.id.zfill(3): entry.name for entry in decode_key_file(client_keys_text).entries}
        rows = _read_agent_groups_from_global_db(database)
        return {
            agent_id: groups
            for agent_id, name, groups in rows
            if groups and names.get(agent_id, name) == name
        }
    folder = source / "queue/agent-groups"
    groups_by_agent = {}
    for path in sorted(folder.iterdir()) if folder.is_dir() else []:
        if path.name.isdigit() and path.is_file():
            groups_by_agent[path.name] = _split_group_names(path.read_text("utf-8", "replace"))
    return {agent_id: groups for agent_id, groups in groups_by_agent.items() if groups}


def _read_agent_groups_from_global_db(database: Path) -> list[tuple[str, str, list[str]]]:
    """Return the id, name and groups of each agent in Wazuh's `global.db`.

    A temporary copy is read, because the manager may be writing to the database.
    """
    try:
        with tempfile.TemporaryDirectory(prefix="garrison-") as folder:
            for path in (database, database.with_name(f"{database.name}-wal")):
                if path.is_file():
                    shutil.copyfile(path, Path(folder) / path.name)
            with contextlib.closing(sqlite3.connect(Path(folder) / database.name)) as connection:
                rows = connection.execute(
                    'SELECT id, name, "group" FROM agent WHERE id > 0 AND "group" IS NOT NULL'
                )
                return [
                    (f"{int(agent_id):03d}", str(name), _split_group_names(str(groups)))
                    for agent_id, name, groups in rows
                ]
    except (sqlite3.Error, OSError) as error:
        raise StoreError(str(database), f"the groups cannot be read: {format_error(error)}") from error


def _split_group_names(text: str) -> list[str]:
    return list(dict.fromkeys(group for part in text.strip().split(",") if (group := part.strip())))
