"""Stores a user's CLI contexts, which are named connections to nodes. The file holds tokens, so its mode is 0600.

{"format": 1, "current": "prod", "contexts": {"prod": {"cluster": "https://m1:55000", "token": "..."},
                                              "lab": {"home": "/srv/lab"}}}
"""

from __future__ import annotations

import os
from pathlib import Path

from msgspec import Struct, field, json

from garrison.core.errors import PeerError, Refused, StoreError
from garrison.core.files import write_atomic
from garrison.core.rpc import decode, encode

FORMAT = 1


class ToolContext(Struct, frozen=True, omit_defaults=True):
    """A saved connection to a node: either a local home folder, or an API URL with CA file, user and token."""

    home: str = ""
    cluster: str = ""
    ca_file: str = ""
    user: str = ""
    token: str = ""


class ContextFile(Struct):
    """A user's saved node connections (contexts) by name. `current` is empty if none is selected."""

    format: int = FORMAT
    current: str = ""
    contexts: dict[str, ToolContext] = field(default_factory=dict)

    def require_context(self, name: str) -> ToolContext:
        """Return the context with this name. Raises `Refused`, listing the existing names, if there is none."""
        if name not in self.contexts:
            raise Refused(f"there is no context '{name}'; known: {', '.join(self.contexts) or 'none'}")
        return self.contexts[name]


def contexts_path() -> Path:
    """Return the path of the user's contexts file: GARRISON_CONTEXTS, or `garrison/contexts.json` in the XDG config
    folder.
    """
    folder = os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")  # noqa: PTH111  never raises
    return Path(os.environ.get("GARRISON_CONTEXTS") or f"{folder}/garrison/contexts.json")


def load_contexts() -> ContextFile:
    """Read the user's saved contexts; a missing file gives an empty set.

    Raises `StoreError` if the file is corrupt or has a newer format.
    """
    path = contexts_path()
    # The folder may be closed, as after sudo. Effective ids include the capability of root's packaged commands.
    if not os.access(path, os.F_OK, effective_ids=True):
        return ContextFile()
    try:
        contexts = decode(path.read_bytes(), ContextFile)
    except PeerError as error:
        raise StoreError(str(path), f"{error.reason}; correct or delete the file") from error
    if contexts.format > FORMAT:
        raise StoreError(str(path), f"has format {contexts.format}, which needs a newer release of Garrison")
    return contexts


def save_contexts(contexts: ContextFile) -> None:
    """Atomically write the user's contexts file with mode 0600."""
    path = contexts_path()
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    write_atomic(path, json.format(encode(contexts)) + b"\n", 0o600)
