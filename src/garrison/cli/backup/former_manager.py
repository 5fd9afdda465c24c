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
from garrison.config.home import Home
from garrison.config.reader import load_text
from garrison.config.xml import decode_xml
from garrison.core.errors import ConfigError, StoreError, format_error
from garrison.filesync.local_store import LocalStore
from garrison.filesync.manifest import shared_file_kind
from garrison.registry.keys_view import decode_view
from garrison.registry.takeover_store import Takeover, keys_text
from garrison.ruleset import FORMER_NAMES, NAMES
from garrison.wire.client_keys import decode_key_file


@dataclass(frozen=True, slots=True, kw_only=True)
class FormerManager:
    """The data of a manager's home that another node can import.

    `left` lists shared files that cannot be imported, with the reason. `taken` has the paths that were read.
    """

    takeover: Takeover
    files: Mapping[str, bytes]
    left: tuple[str, ...]
    taken: frozenset[str]
    has_stock_rules: bool
    config: FormerConfig


def read_former_manager(source: Path, *, with_ruleset: bool = True) -> FormerManager:
    """Read agents, groups and files of the manager in `source`; raises `StoreError` if it is not a manager's home."""
    if not (source / "etc").is_dir():
        raise StoreError(str(source), "it is not a manager's home: it has no etc/")
    disk = LocalStore(source)
    files = {path: disk.read(path) for path in sorted(disk.tree())}
    left = [f"{path}: {why}" for path, why in sorted(disk.left_out.items())]
    try:
        config = _read_config(source / "etc/ossec.conf")
    except ConfigError as error:
        config = FormerConfig()
        left += [f"all settings, such as ports and active responses: {fault}" for fault in error.faults]
    left += [
        f"{path}: copy its files to etc/rules, etc/decoders or etc/lists"
        for path in config.unshared_ruleset_paths()
    ]
    stock = _find_stock_ruleset_files(source, config.excluded(), files) if with_ruleset else {}
    keys_path = source / "etc/client.keys"
    keys = keys_text(keys_path.read_bytes()) if keys_path.is_file() else ""
    return FormerManager(
        takeover=Takeover(keys=keys, groups=read_agent_groups(source, keys)),
        files={**{shared: (source / path).read_bytes() for shared, path in stock.items()}, **files},
        taken=frozenset({*files, *stock.values(), "etc/ossec.conf", "etc/client.keys", "queue/agent-groups"}),
        left=tuple(left),
        has_stock_rules=bool(stock),
        config=config,
    )


def _read_config(path: Path) -> FormerConfig:
    roots = decode_xml(load_text(path), str(path)).children if path.is_file() else []
    return FormerConfig(tuple(section for root in roots for section in root.children))


def _find_stock_ruleset_files(source: Path, excluded: Container[str], own: Container[str]) -> dict[str, str]:
    """Return the paths in `ruleset/` by their shared paths, without our own starter ruleset, which every node has.

    Files with an `excluded` path stay behind. A file with the name of an `own` one gets a name that is loaded before it.
    """
    ours = NAMES | {Path(name).name for name in FORMER_NAMES}
    paths = {}
    for folder, place in STOCK_FOLDERS.items():
        for path in sorted((source / folder).rglob("*")):
            shared = f"{place}/{path.relative_to(source / folder).as_posix()}"
            if shared in own and path.suffix == ".xml":
                shared = shared.removesuffix(".xml") + ".stock.xml"
                if path.name in excluded:
                    continue
            is_wanted = path.name not in ours and path.relative_to(source).as_posix() not in excluded
            if is_wanted and path.is_file() and shared_file_kind(shared) is not None:
                paths[shared] = path.relative_to(source).as_posix()
    return paths


# -- groups -------------------------------------------------------------------------------------------------------


def read_agent_groups(source: Path, keys: str) -> dict[str, list[str]]:
    """Return the groups by agent id, from a node's registry, the database of 4.4 and later, or one file per agent.

    Raises `StoreError`. Ids can be reused, so a database row is ignored if its name differs from `client.keys`.
    """
    if (view_path := Home(source).registry_view).is_file():
        view, _ = decode_view(view_path.read_bytes())
        return {agent.id: list(agent.groups) for agent in view.agents if agent.groups and not agent.removed}
    database = source / "queue/db/global.db"
    if database.is_file():
        names = {entry.id.zfill(3): entry.name for entry in decode_key_file(keys).entries}
        rows = _read_agent_rows(database)
        return {
            identity: groups
            for identity, name, groups in rows
            if groups and names.get(identity, name) == name
        }
    folder = source / "queue/agent-groups"
    groups_by_agent = {}
    for path in sorted(folder.iterdir()) if folder.is_dir() else []:
        if path.name.isdigit() and path.is_file():
            groups_by_agent[path.name] = _split_group_names(path.read_text("utf-8", "replace"))
    return {identity: groups for identity, groups in groups_by_agent.items() if groups}


def _read_agent_rows(database: Path) -> list[tuple[str, str, list[str]]]:
    """Return id, name and groups of each agent. Reads a copy, because the manager may write to the database."""
    try:
        with tempfile.TemporaryDirectory(prefix="garrison-") as folder:
            for path in (database, database.with_name(f"{database.name}-wal")):
                if path.is_file():
                    shutil.copyfile(path, Path(folder) / path.name)
            with contextlib.closing(sqlite3.connect(Path(folder) / database.name)) as link:
                rows = link.execute(
                    'SELECT id, name, "group" FROM agent WHERE id > 0 AND "group" IS NOT NULL'
                )
                return [
                    (f"{int(identity):03d}", str(name), _split_group_names(str(groups)))
                    for identity, name, groups in rows
                ]
    except (sqlite3.Error, OSError) as error:
        raise StoreError(str(database), f"the groups cannot be read: {format_error(error)}") from error


def _split_group_names(text: str) -> list[str]:
    return list(dict.fromkeys(group for part in text.strip().split(",") if (group := part.strip())))
