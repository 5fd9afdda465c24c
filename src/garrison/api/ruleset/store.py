"""The ruleset's files on this node's disk and their items. Threads read them, and each content is parsed once."""

from __future__ import annotations

import asyncio
import os
from collections import OrderedDict
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Literal

from garrison.analysis.sigma.model import SET_SUFFIX
from garrison.api.ruleset import items
from garrison.api.ruleset.items import Item, RulesetFile
from garrison.config.model import FolderConfig, RulesetConfig
from garrison.core.errors import StoreError
from garrison.filesync.local_store import LocalStore

Kind = Literal["rules", "decoders", "lists"]

MAX_FILE_BYTES = 64 << 20
"""Size of a file of rules, decoders or lists. A call that needs a larger one fails and names it."""

MAX_FILES = 20_000

MAX_PARSED = 4096
"""Files whose items stay in memory."""


_PARSERS: dict[Kind, Callable[[RulesetFile], list[Item]]] = {
    "rules": items.parse_rule_items,
    "decoders": items.parse_decoder_items,
    "lists": lambda file: [items.build_list_item(file)],
}


class RulesetFiles:
    """The files below the home `root` that the present configuration names."""

    def __init__(self, root: Path, config: Callable[[], RulesetConfig]) -> None:
        self._root = root
        self._disk = LocalStore(root)
        self._config = config
        self._parsed: OrderedDict[tuple[Kind, str], tuple[RulesetFile, list[Item]]] = OrderedDict()
        self._lock = asyncio.Lock()

    async def files(self, kind: Kind) -> list[RulesetFile]:
        """All files of the kind, by folder and name."""
        return await asyncio.to_thread(self._read_files, kind)

    async def items(self, kind: Kind) -> list[Item]:
        """The items in all files of the kind."""
        async with self._lock:
            return await asyncio.to_thread(self._read_items, kind)

    async def sigma_rules(self) -> list[Item]:
        """The rules in all sets of Sigma rules. They are large and rarely read, so they do not stay in memory."""
        async with self._lock:
            return await asyncio.to_thread(self._read_sigma_rules)

    def _read_sigma_rules(self) -> list[Item]:
        return [rule for file in self._read_files("rules", SET_SUFFIX) for rule in items.sigma_rules_of(file)]

    def folders(self, kind: Kind) -> list[str]:
        """The configured folders of the kind."""
        config = self._config()
        if kind == "lists":
            return ["etc/lists"]
        given: Sequence[FolderConfig] = config.rule_dirs if kind == "rules" else config.decoder_dirs
        return list(
            dict.fromkeys(
                [*(directory.path.strip("/") for directory in given), f"ruleset/{kind}", f"etc/{kind}"]
            )
        )

    def folder_exists(self, folder: str) -> bool:
        """True when the folder exists on this disk."""
        return (self._root / folder).is_dir()

    def _read_files(self, kind: Kind, suffix: str = ".xml") -> list[RulesetFile]:
        files = []
        for folder in self.folders(kind):
            for name, place in self._list_file_names(kind, folder, suffix):
                content = self._read_content(place, name)
                if content is not None:
                    files.append(RulesetFile(name, place, self._is_enabled(kind, place, name), content))
                if len(files) > MAX_FILES:
                    raise StoreError(folder, f"more than {MAX_FILES} files")
        return files

    def _list_file_names(self, kind: Kind, folder: str, suffix: str) -> list[tuple[str, str]]:
        """(name, folder) of the files. Lists may also be in subfolders."""
        base = self._root / folder
        if not base.is_dir():
            return []
        if kind != "lists":
            return sorted((path.name, folder) for path in base.glob(f"*{suffix}") if _is_visible_file(path))
        return sorted(
            (path.name, str(path.parent.relative_to(self._root)))
            for path in base.rglob("*")
            if path.suffix != ".cdb" and _is_visible_file(path)
        )

    def _is_enabled(self, kind: Kind, folder: str, name: str) -> bool:
        config = self._config()
        if kind == "lists":
            return f"{folder}/{name}" in {list_path.partition(".cdb")[0] for list_path in config.lists}
        excluded = config.rule_exclude if kind == "rules" else config.decoder_exclude
        given = config.rule_dirs if kind == "rules" else config.decoder_dirs
        is_loaded = folder in [directory.path.strip("/") for directory in given]
        return is_loaded and f"{folder}/{name}" not in excluded and name not in excluded

    def _read_content(self, folder: str, name: str) -> bytes | None:
        """The file's content; None for a link that leaves the allowed folders, because nodes do not share it either."""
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

    def _read_items(self, kind: Kind) -> list[Item]:
        parsed_items: list[Item] = []
        for file in self._read_files(kind):
            key = (kind, file.path)
            known = self._parsed.get(key)
            if known is None or known[0] != file:
                known = self._parsed[key] = (file, _PARSERS[kind](file))
            self._parsed.move_to_end(key)
            parsed_items += known[1]
        while len(self._parsed) > MAX_PARSED:
            self._parsed.popitem(last=False)
        return items.with_moved_ids(parsed_items) if kind == "rules" else parsed_items


def _is_visible_file(path: Path) -> bool:
    return path.is_file() and not path.name.startswith(".")
