"""The files of one set of Sigma rules in a folder of rules.

    NAME.sigma.jsonl        the set that the nodes load
    NAME.sigma.previous     the set before the last change; empty if there was none
    sigma-ids.json          our id of each Sigma rule, for all sets of the folder

The cluster shares all three, so a later master can undo a change and gives the same ids.
"""

from __future__ import annotations

import fcntl
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from garrison.analysis.sigma.model import SET_SUFFIX, ConvertedRule, decode_set
from garrison.analysis.source import SourceFile
from garrison.core.errors import Diagnostic, PeerError, StoreError
from garrison.core.files import write_atomic
from garrison.filesync.manifest import MAX_FILE_BYTES
from garrison.sigma.rule_ids import RuleNumbers, decode


class SigmaSetFiles:
    """Reads and replaces the set `name` in `folder`. Methods raise `StoreError` or `OSError`."""

    def __init__(self, folder: Path, name: str) -> None:
        self.path = folder / f"{name}{SET_SUFFIX}"
        self.previous = folder / f"{name}.sigma.previous"
        self._ids = folder / "sigma-ids.json"

    @contextmanager
    def locked(self) -> Iterator[None]:
        """Keep other commands out of the folder, because two of them would give the same ids to different rules."""
        descriptor = os.open(self.path.parent, os.O_RDONLY | os.O_DIRECTORY)
        try:
            try:
                fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError as error:
                raise StoreError(str(self.path.parent), "another `garrison sigma` is changing it") from error
            yield
        finally:
            os.close(descriptor)

    def text(self) -> bytes:
        """Return the text of the set; empty if there is none."""
        return self.path.read_bytes() if self.path.exists() else b""

    def numbers(self, first_id: int) -> RuleNumbers:
        """Return the ids that rules of this folder have, or once had."""
        if not self._ids.exists():
            # The sets may have been copied here without the list.
            sets = (read_rules(path)[0] for path in self.path.parent.glob(f"*{SET_SUFFIX}"))
            return RuleNumbers(first_id, {uuid: [rule.id] for rules in sets for uuid, rule in rules.items()})
        try:
            return decode(self._ids.read_text("utf-8"), first_id)
        except (PeerError, UnicodeDecodeError) as error:
            raise StoreError(str(self._ids), str(error)) from error

    def replace(self, text: bytes, numbers: RuleNumbers | None = None) -> None:
        """Replace the set in one step, and keep the former one. An equal set leaves all files as they are."""
        if len(text) > MAX_FILE_BYTES:
            raise StoreError(
                str(self.path), f"a set has at most {MAX_FILE_BYTES:,} bytes: split it with --name"
            )
        former = self.text()
        if text == former:
            return
        if numbers is not None:
            write_atomic(self._ids, numbers.encode().encode())
        # Both texts are on the disk before either name changes, so a full disk loses neither.
        waiting = self.path.with_name(f".{self.path.name}.new")
        write_atomic(waiting, text)
        write_atomic(self.previous, former)
        waiting.replace(self.path)


def read_rules(path: Path) -> tuple[dict[str, ConvertedRule], list[Diagnostic]]:
    """Return the rules of a set by their ids in Sigma, and the faults of its other lines; nothing without the file."""
    faults: list[Diagnostic] = []
    file = SourceFile(path=str(path), text=path.read_bytes() if path.exists() else b"")
    return {rule.uuid: rule for rule in decode_set(file, faults).values()}, faults
