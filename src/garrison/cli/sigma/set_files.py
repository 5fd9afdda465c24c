"""Reads and replaces the files that store one named set of converted Sigma rules in a rules folder.

    NAME.sigma.jsonl        the set that the nodes load
    NAME.sigma.previous     the set before the last change; empty if there was none
    sigma-ids.json          our id of each Sigma rule, for all sets of the folder

All three files are synchronized to every node, so a new master can still undo a change and assigns the same ids.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from garrison.analysis.sigma.model import SET_SUFFIX, ConvertedRule, decode_rule_set
from garrison.analysis.source import SourceFile
from garrison.core.errors import Diagnostic, PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.filesync.manifest import MAX_FILE_BYTES
from garrison.sigma.rule_ids import RuleIdMap, decode_rule_id_map


class SigmaSetFiles:
    """Reads and replaces the files of the Sigma rule set `name` in `folder`. Methods raise `StoreError` or `OSError`."""

    def __init__(self, folder: Path, name: str) -> None:
        self.path = folder / f"{name}{SET_SUFFIX}"
        self.previous = folder / f"{name}.sigma.previous"
        self._ids_path = folder / "sigma-ids.json"

    @contextmanager
    def lock_folder(self) -> Iterator[None]:
        """Hold an exclusive lock on the rules folder, so that concurrent commands cannot assign the same id to
        different rules.
        """
        descriptor = os.open(self.path.parent, os.O_RDONLY | os.O_DIRECTORY)
        try:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError as error:
                raise StoreError(str(self.path.parent), "another `garrison sigma` is changing it") from error
            yield
        finally:
            os.close(descriptor)

    def read_content(self) -> bytes:
        """Return the content of the rule set file, or empty bytes if the file does not exist."""
        return self.path.read_bytes() if self.path.exists() else b""

    def load_rule_id_map(self, first_id: int) -> RuleIdMap:
        """Load the numeric rule ids assigned to the Sigma rules of this folder, including those of rules that were
        removed.
        """
        if not self._ids_path.exists():
            # The sets may have been copied here without the list.
            sets = (read_rule_set(path)[0] for path in self.path.parent.glob(f"*{SET_SUFFIX}"))
            return RuleIdMap(first_id, {uuid: [rule.id] for rules in sets for uuid, rule in rules.items()})
        try:
            return decode_rule_id_map(self._ids_path.read_text("utf-8"), first_id)
        except (PeerError, UnicodeDecodeError) as error:
            raise StoreError(str(self._ids_path), str(error)) from error

    def replace_content(self, new_content: bytes, rule_id_map: RuleIdMap | None = None) -> None:
        """Atomically replace the rule set file, and save the old content as the previous version.

        Does nothing if the content is unchanged.
        """
        if len(new_content) > MAX_FILE_BYTES:
            raise StoreError(
                str(self.path), f"a set has at most {MAX_FILE_BYTES:,} bytes: split it with --name"
            )
        former = self.read_content()
        if new_content == former:
            return
        if rule_id_map is not None:
            write_atomic(self._ids_path, rule_id_map.encode().encode())
        # Both texts are on the disk before either name changes, so a full disk loses neither.
        temp_path = self.path.with_name(f".{self.path.name}.new")
        write_atomic(temp_path, new_content)
        write_atomic(self.previous, former)
        temp_path.replace(self.path)


def read_rule_set(path: Path) -> tuple[dict[str, ConvertedRule], list[Diagnostic]]:
    """Read a Sigma rule set file; return its rules by Sigma UUID, and diagnostics for invalid lines.

    A missing file counts as empty.
    """
    diagnostics: list[Diagnostic] = []
    file = SourceFile(path=str(path), text=path.read_bytes() if path.exists() else b"")
    return {rule.uuid: rule for rule in decode_rule_set(file, diagnostics).values()}, diagnostics
