"""Files that the manager pushes: their transfer, and the check of a bundle before it is unpacked. Pure.

    #!-up file MD5 merged.mg\\n        begin
    CHUNK … CHUNK                      no control messages; known control messages may come in between
    #!-close file                      the checksum is compared before the file is used

Only `merged.mg` is unpacked; afterwards etc/shared holds exactly the files of the bundle. Names that lead out of that
folder are refused, because a manager must not write anywhere else.
Source: docs/protocol/agent-channel.md 6.2, 6.5.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass

from garrison.agent.commands import AgentLogLine, Command, RemoveFile, StoreFile, UnpackBundle
from garrison.core.errors import PeerError
from garrison.core.log import printable
from garrison.wire.control import resumed_name
from garrison.wire.merged import decode_bundle

BUNDLE = "merged.mg"
MAX_BUNDLE_BYTES = 64 * 1024 * 1024
"""All files of the agent's groups together."""

MAX_NAME_CHARS = 200

MAX_FILES = 10_000


class Transfer:
    """The file transfer of a connection; at most one is open."""

    def __init__(self) -> None:
        self._name: str | None = None
        self._md5 = ""
        self._received = bytearray()
        self._reported_stray = False

    @property
    def is_open(self) -> bool:
        return self._name is not None

    @property
    def bundle_part(self) -> tuple[str, int] | None:
        """The checksum of a bundle that arrived in part, and the size of this part."""
        return (self._md5, len(self._received)) if self._received and self._name in (BUNDLE, None) else None

    def suspend(self) -> None:
        """The connection ended. The received part of a bundle is kept, so that a Garrison node can send the rest."""
        if self.bundle_part is None:
            self.abort()
        self._name = None

    def begin(self, md5: str, name: str) -> list[Command]:
        """The manager announces a file, or the rest of `bundle_part`. A new file ends an open transfer."""
        if (part := self.bundle_part) and (md5, name) == (part[0], resumed_name(BUNDLE, part[1])):
            self._name = BUNDLE
            return []
        self.abort()
        plain = safe_file_name(name)
        if plain is None:
            shown = printable(name)
            return [
                AgentLogLine(
                    "WARNING", f"Invalid file '{shown}', vulnerable to directory traversal attack. Ignoring."
                )
            ]
        self._name, self._md5 = plain, md5
        return []

    def chunk(self, data: bytes) -> list[Command]:
        """The next piece of the open file. A piece without an open file is logged once until the next control message."""
        if self._name is None:
            return self._warn_stray_chunk()
        if len(self._received) + len(data) > MAX_BUNDLE_BYTES:
            name = self._name
            self.abort()
            text = f"File '{name}' from the manager is larger than {MAX_BUNDLE_BYTES} bytes. Ignoring."
            return [AgentLogLine("WARNING", text)]
        self._received += data
        return []

    def end(self) -> list[Command]:
        """The transfer is complete. A file with a wrong checksum is removed."""
        name, content, md5 = self._name, bytes(self._received), self._md5
        self.abort()
        if name is None:
            return []
        if hashlib.md5(content, usedforsecurity=False).hexdigest() != md5.lower():
            text = f"File '{name}' from the manager arrived damaged: its checksum differs. Ignoring."
            return [RemoveFile(name), AgentLogLine("WARNING", text)]
        return [UnpackBundle(content)] if name == BUNDLE else [StoreFile(name, content)]

    def abort(self) -> None:
        """Forget the open transfer."""
        self._name = None
        self._received = bytearray()

    def reset_stray_warning(self) -> None:
        """A control message arrived, so the next stray piece is logged again."""
        self._reported_stray = False

    def _warn_stray_chunk(self) -> list[Command]:
        if self._reported_stray:
            return []
        self._reported_stray = True
        return [AgentLogLine("WARNING", "Unknown message received. No action defined.")]


def safe_file_name(name: str) -> str | None:
    """`name` as a file directly in etc/shared: `/` and a leading `.` become `-`. None for a name that is refused."""
    if ".." in name or not name or len(name) > MAX_NAME_CHARS or not name.isprintable():
        return None
    flat = name.replace("/", "-").replace("\\", "-")
    return "-" + flat[1:] if flat.startswith(".") else flat


@dataclass(frozen=True, slots=True, kw_only=True)
class Unpacked:
    """The files of a bundle by their relative paths, all of them inside etc/shared."""

    files: dict[str, bytes]

    @property
    def agent_conf(self) -> bytes | None:
        return self.files.get("agent.conf")


def unpack(content: bytes) -> Unpacked:
    """The files of a bundle. Raises `PeerError` when it is malformed or a path leaves the shared folder."""
    files: dict[str, bytes] = {}
    for path, data in decode_bundle(content):
        if not is_inside_shared_folder(path):
            raise PeerError("a path in the bundle leads out of the shared folder")
        if path == BUNDLE:
            raise PeerError("the bundle holds itself")
        if len(files) >= MAX_FILES:
            raise PeerError("the bundle holds too many files")
        files[path] = data
    folders = {path[:at] for path in files for at, char in enumerate(path) if char == "/"}
    if folders & files.keys():
        raise PeerError("a path in the bundle is both a file and a folder")
    return Unpacked(files=files)


def is_inside_shared_folder(path: str) -> bool:
    """True when the relative `path` names a file below the shared folder and nothing else."""
    parts = path.split("/")
    return (
        bool(path)
        and len(path) <= MAX_NAME_CHARS
        and path.isprintable()
        and "\\" not in path
        and all(part and not part.startswith(".") for part in parts)
    )


def find_obsolete_files(present: Iterable[str], bundle: Unpacked) -> list[str]:
    """The relative paths among `present` that are not in `bundle` and must be removed."""
    return sorted(path for path in present if path != BUNDLE and path not in bundle.files)
