"""Reads the rule, decoder and CDB list files from this node's disk in threads, and caches their parsed content."""

from __future__ import annotations

import asyncio
import os
from collections import OrderedDict
from collections.abc import Callable, Collection, Iterator, Sequence
from pathlib import Path
from posixpath import basename, dirname
from typing import Literal

from garrison.analysis.ruleset_reader import is_member_excluded, load_rule_sets
from garrison.analysis.sigma.model import SET_SUFFIX
from garrison.analysis.sigma.notes import NOTES_FILE, RuleNotes, decode_rule_notes
from garrison.api.ruleset import items
from garrison.api.ruleset.items import Item, RulesetFile
from garrison.config.model import FolderConfig, RulesetConfig
from garrison.core.errors import StoreError
from garrison.filesync.local_store import LocalStore

Kind = Literal["rules", "decoders", "lists"]

MAX_FILE_BYTES = 64 << 20
"""Maximum size of a rule, decoder or CDB list file. An API call that needs a larger file fails and names it."""

MAX_FILES = 20_000

MAX_CACHED_FILES = 4096
"""Maximum number of files whose parsed content is cached."""


_PARSERS: dict[Kind, Callable[[RulesetFile], list[Item]]] = {
    "rules": items.parse_rule_items,
    "decoders": items.parse_decoder_items,
    "lists": lambda file: [items.build_cdb_list_item(file)],
}


class RulesetFiles:
    """Reads the ruleset files under the home directory `root`, from the folders that the current configuration names."""

    def __init__(self, root: Path, config: Callable[[], RulesetConfig]) -> None:
        self._root = root
        self._disk = LocalStore(root)
        self._config = config
        self._parse_cache: OrderedDict[tuple[Kind, str], tuple[RulesetFile, list[Item]]] = OrderedDict()
        self._lock = asyncio.Lock()

    async def list_files(self, file_type: Kind) -> list[RulesetFile]:
        """Return all rule, decoder or CDB list files, ordered by folder and name."""
        return await asyncio.to_thread(self._read_files, file_type)

    async def list_parsed_definitions(self, file_type: Kind) -> list[Item]:
        """Return all rules, all decoders or all CDB lists as JSON objects. `file_type` selects which files are parsed."""
        async with self._lock:
            return await asyncio.to_thread(self._read_and_parse_definitions, file_type)

    async def list_sigma_rules(self, rule_ids: Collection[int] = ()) -> list[Item]:
        """Return the Sigma rules with these ids, or all. The sets are large, so they are not cached."""
        async with self._lock:
            return await asyncio.to_thread(self._read_sigma_rules, rule_ids)

    def _read_sigma_rules(self, rule_ids: Collection[int]) -> list[Item]:
        files = self._read_files("rules", SET_SUFFIX)
        notes = {folder: self._read_sigma_notes(folder) for folder in {dirname(file.path) for file in files}}
        return [
            rule
            for file in files
            for rule in items.parse_sigma_rule_items(file, notes[dirname(file.path)], rule_ids)
        ]

    def _read_sigma_notes(self, folder: str) -> dict[str, RuleNotes]:
        is_present = (self._root / folder / NOTES_FILE).is_file()
        return decode_rule_notes(self._read_content(folder, NOTES_FILE) or b"") if is_present else {}

    def list_folders(self, file_type: Kind) -> list[str]:
        """Return the configured and default folders for rules, decoders or CDB lists."""
        config = self._config()
        if file_type == "lists":
            return ["etc/lists"]
        configured: Sequence[FolderConfig] = config.rule_dirs if file_type == "rules" else config.decoder_dirs
        return list(
            dict.fromkeys(
                [
                    *(directory.path.strip("/") for directory in configured),
                    f"ruleset/{file_type}",
                    f"etc/{file_type}",
                ]
            )
        )

    def _read_files(self, file_type: Kind, suffix: str = ".xml") -> list[RulesetFile]:
        files = []
        for folder in self.list_folders(file_type):
            for name, file_folder in self._list_file_names(file_type, folder, suffix):
                content = self._read_content(file_folder, name)
                if content is not None:
                    files.append(
                        RulesetFile(
                            name, file_folder, self.is_file_enabled(file_type, file_folder, name), content
                        )
                    )
                if len(files) > MAX_FILES:
                    raise StoreError(folder, f"more than {MAX_FILES} files")
        if file_type == "lists":
            files += self._read_set_lists({file.path for file in files})
        elif suffix == ".xml":
            files += self._iter_set_members(file_type)
        return files

    def _read_set_lists(self, own_paths: set[str]) -> list[RulesetFile]:
        """Return the lists of the named sets that no file of the site replaces."""
        sets = load_rule_sets(self._config(), self._root, []).values()
        texts = {path: text for members in sets for path, text in members.lists.items()}
        return [
            RulesetFile(basename(path), dirname(path), True, texts[path], is_from_set=True)
            for path in sorted(texts.keys() - own_paths)
        ]

    def _iter_set_members(self, file_type: Kind) -> Iterator[RulesetFile]:
        """Yield the files of the named sets. Their folders begin with `ruleset/`, so the API does not change them."""
        config = self._config()
        excluded = config.rule_exclude if file_type == "rules" else config.decoder_exclude
        for set_name, members in load_rule_sets(config, self._root, []).items():
            for file in members.iter_files(set_name, file_type):
                folder, _, name = file.path.rpartition("/")
                yield RulesetFile(name, folder, not is_member_excluded(file.path, excluded), file.text)

    def _list_file_names(self, file_type: Kind, folder: str, suffix: str) -> list[tuple[str, str]]:
        """Return (name, folder) for each ruleset file in a folder. CDB lists may also be in subfolders."""
        base = self._root / folder
        if not base.is_dir():
            return []
        if file_type != "lists":
            return sorted((path.name, folder) for path in base.glob(f"*{suffix}") if _is_visible_file(path))
        return sorted(
            (path.name, str(path.parent.relative_to(self._root)))
            for path in base.rglob("*")
            if path.suffix != ".cdb" and _is_visible_file(path)
        )

    def is_file_enabled(self, file_type: Kind, folder: str, name: str) -> bool:
        """Return True if the configuration loads a file of this name."""
        config = self._config()
        if file_type == "lists":
            return f"{folder}/{name}" in {list_path.partition(".cdb")[0] for list_path in config.lists}
        excluded = config.rule_exclude if file_type == "rules" else config.decoder_exclude
        configured = config.rule_dirs if file_type == "rules" else config.decoder_dirs
        is_loaded = folder in [directory.path.strip("/") for directory in configured]
        return is_loaded and f"{folder}/{name}" not in excluded and name not in excluded

    def _read_content(self, folder: str, name: str) -> bytes | None:
        """Return a ruleset file's content, or None for a symlink that points outside the allowed folders.

        File synchronization between nodes skips such symlinks too.
        """
        if (self._root / folder / name).is_symlink():
            try:
                return self._disk.read(f"{folder}/{name}")
            except StoreError:
                return None
        try:
            descriptor = os.open(self._root / folder / name, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK)
            with os.fdopen(descriptor, "rb") as file:
                content = file.read(MAX_FILE_BYTES + 1)
        except OSError as error:
            raise StoreError(f"{folder}/{name}", error.strerror or str(error)) from error
        if len(content) > MAX_FILE_BYTES:
            raise StoreError(
                f"{folder}/{name}", f"the API reads no file of more than {MAX_FILE_BYTES >> 20} MiB"
            )
        return content

    def _read_and_parse_definitions(self, file_type: Kind) -> list[Item]:
        parsed_items: list[Item] = []
        for file in self._read_files(file_type):
            key = (file_type, file.path)
            cached = self._parse_cache.get(key)
            if cached is None or cached[0] != file:
                cached = self._parse_cache[key] = (file, _PARSERS[file_type](file))
            self._parse_cache.move_to_end(key)
            parsed_items += cached[1]
        while len(self._parse_cache) > MAX_CACHED_FILES:
            self._parse_cache.popitem(last=False)
        return items.renumber_starter_rules(parsed_items) if file_type == "rules" else parsed_items


def _is_visible_file(path: Path) -> bool:
    return path.is_file() and not path.name.startswith(".")
