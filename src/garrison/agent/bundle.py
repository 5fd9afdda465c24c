"""Receives the files that the manager pushes, and validates the `merged.mg` bundle before it is unpacked. Pure.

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
from garrison.wire.control import format_resumed_file_name
from garrison.wire.merged import decode_bundle

BUNDLE_FILE_NAME = "merged.mg"
MAX_BUNDLE_BYTES = 64 * 1024 * 1024
"""Maximum size of a pushed file. The `merged.mg` bundle holds the files of all the agent's groups."""

MAX_NAME_CHARS = 200

MAX_FILES = 10_000


class IncomingFileTransfer:
    """Reassembles a file that the manager pushes in chunks. At most one transfer is open at a time."""

    def __init__(self) -> None:
        self._name: str | None = None
        self._md5 = ""
        self._received = bytearray()
        self._reported_stray = False

    @property
    def is_open(self) -> bool:
        return self._name is not None

    @property
    def partial_bundle_md5_and_size(self) -> tuple[str, int] | None:
        """The MD5 and the received byte count of a partly received bundle, or None if there is none."""
        return (
            (self._md5, len(self._received))
            if self._received and self._name in (BUNDLE_FILE_NAME, None)
            else None
        )

    def suspend(self) -> None:
        """Interrupt the transfer after a disconnect.

        A partly received bundle is retained, so that a Garrison node can resume it.
        """
        if self.partial_bundle_md5_and_size is None:
            self.abort()
        self._name = None

    def begin_file(self, md5: str, name: str) -> list[Command]:
        """Start receiving the file that the manager announced, or resume a partly received `merged.mg`.

        Announcing a new file aborts any transfer in progress.
        """
        if (part := self.partial_bundle_md5_and_size) and (md5, name) == (
            part[0],
            format_resumed_file_name(BUNDLE_FILE_NAME, part[1]),
        ):
            self._name = BUNDLE_FILE_NAME
            return []
        self.abort()
        plain = sanitize_file_name(name)
        if plain is None:
            shown = printable(name)
            return [
                AgentLogLine(
                    "WARNING", f"Invalid file '{shown}', vulnerable to directory traversal attack. Ignoring."
                )
            ]
        self._name, self._md5 = plain, md5
        return []

    def append_chunk(self, data: bytes) -> list[Command]:
        """Append a chunk to the file that is being received from the manager.

        If no transfer is in progress, the chunk is dropped with a warning. The warning is not repeated until the next
        control message.
        """
        if self._name is None:
            return self._warn_once_about_unexpected_chunk()
        if len(self._received) + len(data) > MAX_BUNDLE_BYTES:
            name = self._name
            self.abort()
            text = f"File '{name}' from the manager is larger than {MAX_BUNDLE_BYTES} bytes. Ignoring."
            return [AgentLogLine("WARNING", text)]
        self._received += data
        return []

    def finish_file(self) -> list[Command]:
        """Finish the transfer, and return the command that stores or unpacks the file.

        A file with a wrong checksum is removed.
        """
        name, content, md5 = self._name, bytes(self._received), self._md5
        self.abort()
        if name is None:
            return []
        if hashlib.md5(content, usedforsecurity=False).hexdigest() != md5.lower():
            text = f"File '{name}' from the manager arrived damaged: its checksum differs. Ignoring."
            return [RemoveFile(name), AgentLogLine("WARNING", text)]
        return [UnpackBundle(content)] if name == BUNDLE_FILE_NAME else [StoreFile(name, content)]

    def abort(self) -> None:
        """Discard the open transfer and the bytes received so far."""
        self._name = None
        self._received = bytearray()

    def reset_unexpected_chunk_warning(self) -> None:
        """Re-enable the warning about chunks that arrive without an open file. Called for each control message."""
        self._reported_stray = False

    def _warn_once_about_unexpected_chunk(self) -> list[Command]:
        if self._reported_stray:
            return []
        self._reported_stray = True
        return [AgentLogLine("WARNING", "Unknown message received. No action defined.")]


def sanitize_file_name(name: str) -> str | None:
    """Return a file name that stays directly in etc/shared: slashes and a leading `.` become `-`.

    Returns None for an unsafe name.
    """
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


def unpack_bundle(content: bytes) -> Unpacked:
    """Split a `merged.mg` bundle into its files.

    Raises `PeerError` if it is malformed or a path leaves the shared folder.
    """
    files: dict[str, bytes] = {}
    for path, data in decode_bundle(content):
        if not is_inside_shared_folder(path):
            raise PeerError("a path in the bundle leads out of the shared folder")
        if path == BUNDLE_FILE_NAME:
            raise PeerError("the bundle holds itself")
        if len(files) >= MAX_FILES:
            raise PeerError("the bundle holds too many files")
        files[path] = data
    folders = {path[:at] for path in files for at, char in enumerate(path) if char == "/"}
    if folders & files.keys():
        raise PeerError("a path in the bundle is both a file and a folder")
    return Unpacked(files=files)


def is_inside_shared_folder(path: str) -> bool:
    """Return True if the relative path stays inside `etc/shared` and is safe to write.

    It must be short and printable, and have no backslash and no empty or dot-prefixed component.
    """
    parts = path.split("/")
    return (
        bool(path)
        and len(path) <= MAX_NAME_CHARS
        and path.isprintable()
        and "\\" not in path
        and all(part and not part.startswith(".") for part in parts)
    )


def find_obsolete_files(existing_paths: Iterable[str], bundle: Unpacked) -> list[str]:
    """Return the existing shared files that the new bundle does not contain, and that must therefore be deleted."""
    return sorted(path for path in existing_paths if path != BUNDLE_FILE_NAME and path not in bundle.files)
