"""The names of a node's files in shared memory, where every user of the host can list and create names.

A name is a digest of the home's path and of a random salt in the home. So no other user can take it first, and a new
home at the same path does not get the events of the former one.
"""

from __future__ import annotations

import hashlib
import logging
import os
from pathlib import Path
from typing import NamedTuple

from garrison.config.home import Home
from garrison.core.entropy import Entropy
from garrison.core.errors import StoreError
from garrison.core.files import write_atomic

SHARED_MEMORY = Path("/dev/shm")

log = logging.getLogger(__name__)


class MemoryPaths(NamedTuple):
    """The file of the event counts, and the folder of the event journal."""

    counts: Path
    journal: Path


def memory_paths(home: Home, folder: Path = SHARED_MEMORY) -> MemoryPaths:
    """The paths that all processes of the node use. One name does not reveal the other."""
    try:
        salt = home.memory_salt.read_bytes()
    except OSError:  # `renew_memory_names` reports it
        salt = b""
    digest = hashlib.blake2b(os.fsencode(home.root.resolve()) + salt, digest_size=24).hexdigest()
    return MemoryPaths(folder / f"garrison-{digest[:24]}", folder / f"garrison-{digest[24:]}-journal")


def renew_memory_names(home: Home, entropy: Entropy, folder: Path = SHARED_MEMORY) -> None:
    """Choose new names at the start of a node, unless its last run left files."""
    if any(map(_is_owned_by_current_user, memory_paths(home, folder))):
        return
    try:
        home.queue.mkdir(exist_ok=True)
        write_atomic(home.memory_salt, entropy.bytes(16).hex().encode(), 0o600, durable=False)
    except (StoreError, OSError) as error:
        log.warning("This node keeps its former names in %s: %s", folder, error)


def _is_owned_by_current_user(path: Path) -> bool:
    try:
        return path.lstat().st_uid == os.geteuid()
    except OSError:
        return False
