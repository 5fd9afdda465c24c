"""Agents of another manager that wait on disk for their import: a key file, and the groups of its agents.

    queue/takeover/client.keys     as the other manager wrote it
    queue/takeover/groups.json     {"001": ["default", "web"], ...}

`garrison import-keys`, `import-home`, `restore` and `init manager --from-home` write them. A running node imports
them on request. A starting node imports them before it opens the agents' ports, so that no agent enrolls again.
"""

from __future__ import annotations

import json
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from garrison.config.home import Home
from garrison.core.errors import StoreError
from garrison.core.files import write_atomic
from garrison.registry.importing import Groups
from garrison.wire.names import MAX_GROUPS, EnrollRefusal, check_groups

MAX_KEYS_BYTES = 256 << 20
MAX_GROUPS_BYTES = 256 << 20
"""Limits of the files that are taken over. Those of a few million agents fit."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Takeover:
    """The text of a key file, and the groups of its agents by id."""

    keys: str
    groups: Groups

    @property
    def is_empty(self) -> bool:
        """True when there is nothing to import."""
        return not self.keys.strip()


def keys_text(content: bytes) -> str:
    """A key file as text. Bytes that are not UTF-8 become escapes, so that only their line is refused."""
    return content.decode("utf-8", "backslashreplace")


def stage_takeover(home: Home, takeover: Takeover) -> None:
    """Writes the agents for the node's next import; `StoreError`, also when others wait already."""
    folder = home.takeover
    try:
        folder.parent.mkdir(mode=0o750, parents=True, exist_ok=True)
        folder.mkdir(mode=0o700)
    except FileExistsError as error:
        reason = "agents wait there already: start the node, which takes them, or remove this folder"
        raise StoreError(str(folder), reason) from error
    except OSError as error:
        raise StoreError(str(folder), error.strerror or str(error)) from error
    groups = {identity: list(names) for identity, names in takeover.groups.items()}
    write_atomic(folder / "groups.json", json.dumps(groups).encode(), 0o600)
    write_atomic(folder / "client.keys", takeover.keys.encode("utf-8", "backslashreplace"), 0o600)


def load_takeover(home: Home) -> Takeover | None:
    """The waiting agents; None when there are none. `StoreError` when the files cannot be read."""
    if not home.takeover.is_dir():
        return None
    keys = _read_file_or_empty(home.takeover / "client.keys", MAX_KEYS_BYTES)
    groups = _read_file_or_empty(home.takeover / "groups.json", MAX_GROUPS_BYTES)
    return Takeover(keys=keys_text(keys), groups=decode_groups(groups or b"{}", "groups.json"))


def drop_takeover(home: Home) -> None:
    """Deletes the files after the import; `StoreError` when the folder stays."""
    try:
        shutil.rmtree(home.takeover)
    except FileNotFoundError:
        return
    except OSError as error:
        raise StoreError(str(home.takeover), error.strerror or str(error)) from error


def decode_groups(text: bytes, path: str) -> dict[str, list[str]]:
    """Groups by agent id; `StoreError` for another shape or an invalid group name."""
    try:
        groups: Any = json.loads(text)
    except (ValueError, RecursionError) as error:
        raise StoreError(path, "it is not JSON") from error
    if not isinstance(groups, dict) or not all(map(_are_valid_group_names, groups.values())):
        raise StoreError(path, f"it is not a JSON object of agents with at most {MAX_GROUPS} groups each")
    return groups


def _are_valid_group_names(names: object) -> bool:
    if not isinstance(names, list) or not 0 < len(names) <= MAX_GROUPS:
        return False
    try:
        return all(isinstance(name, str) and check_groups(name) == (name,) for name in names)
    except EnrollRefusal:
        return False


def _read_file_or_empty(path: Path, maximum: int) -> bytes:
    """The content of a file; empty when there is no file."""
    try:
        with path.open("rb") as file:
            content = file.read(maximum + 1)
    except FileNotFoundError:
        return b""
    except OSError as error:
        raise StoreError(str(path), error.strerror or str(error)) from error
    if len(content) > maximum:
        raise StoreError(str(path), f"it is larger than {maximum} bytes")
    return content
