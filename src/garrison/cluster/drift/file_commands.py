"""Shows the difference between a node's file and the expected file as text, with masked secrets.

A shared file is compared with the cluster's copy. A node's configuration is compared with the master's, and the
master's with that of another node.
"""

from __future__ import annotations

import asyncio
import difflib
from collections.abc import Sequence

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.drift.compare import SECRET_FILES
from garrison.cluster.rpc.configuration import CompareFile, FileDifference, OwnFile, ShowOwnFile
from garrison.config.masked import masked_configuration
from garrison.config.reader import load_text
from garrison.coordination.dispatcher import handler
from garrison.core.errors import ConfigError, Refused
from garrison.core.log import printable
from garrison.filesync.manifest import shared_file_kind

MAX_BYTES = 256 * 1024
"""The largest file that is compared."""

MAX_LINES = 5_000
"""Lines of a file that is compared. The time grows with their square."""

CLUSTER = "(cluster)"


class FileCommands:
    """Compares files of nodes for tools, and sends this node's files to other nodes."""

    def __init__(self, deps: CommandDependencies) -> None:
        self._deps = deps
        home = deps.home
        own = (home.conf, home.internal_options, home.local_internal_options)
        self._own = {str(path.relative_to(home.root)): path for path in own}

    @handler
    async def _diff_file(self, request: CompareFile) -> FileDifference:
        node, path = request.node, request.file
        if not self._deps.presence.is_live(node):
            raise Refused(f"Node {printable(node)!r} is not alive", 1730)
        against = CLUSTER if self._is_shared(path) else self._pick_node_to_compare(node)
        texts = await asyncio.gather(self._fetch_file_text(node, path), self._fetch_file_text(against, path))
        if texts == (None, None):
            raise Refused(f"{printable(path)} is there neither on {node} nor on {against}", 1006)
        lines = await asyncio.to_thread(_format_diff, texts, [node, against], path)
        return FileDifference(file=path, node=node, against=against, diff=lines)

    def _is_shared(self, path: str) -> bool:
        """Return False for a node's own configuration; `Refused` for a file that is not shown."""
        if path in self._own:
            return False
        if path in SECRET_FILES or shared_file_kind(path) is None:
            raise Refused(f"{printable(path)} is not a file that may be shown", 1006)
        return True

    def _pick_node_to_compare(self, node: str) -> str:
        """Return the node whose configuration that of `node` is compared with."""
        names = [self._deps.lease.holder(), *(node_info.name for node_info in self._deps.presence.nodes())]
        other_node = next((name for name in names if name not in (None, node)), None)
        if other_node is None:
            raise Refused("there is no other node to compare with", 1000)
        return other_node

    async def _fetch_file_text(self, node: str, path: str) -> str | None:
        """Return the text of the file; None when the node does not have it."""
        if node == CLUSTER:
            return await self._fetch_expected_text(path)
        text = (await self._deps.dispatcher.ask(node, ShowOwnFile(path))).text
        return None if text is None else _decode_within_limits(text.encode("utf-8", "backslashreplace"))

    async def _fetch_expected_text(self, path: str) -> str | None:
        truth = self._deps.shared.truth()
        if truth is None:
            raise Refused("the expected files are unknown while the cluster engine is away", 3023)
        return (
            _decode_within_limits(await self._deps.shared.changes.content_of(truth[path]))
            if path in truth
            else None
        )

    @handler
    async def _read_local_file(self, request: ShowOwnFile) -> OwnFile:
        path = request.file
        if not self._is_shared(path):
            return OwnFile(await asyncio.to_thread(self._read_masked_configuration, path))
        if path not in await self._deps.shared.on_disk():
            return OwnFile(None)
        file = self._deps.home.root / path
        return OwnFile(_decode_within_limits(await asyncio.to_thread(file.read_bytes)))

    def _read_masked_configuration(self, name: str) -> str | None:
        path = self._own[name]
        if not path.is_file():
            return None
        try:
            text = load_text(path)
            shown = masked_configuration(text) if path == self._deps.home.conf else text
        except ConfigError as error:
            # A file that cannot be parsed cannot be searched for secrets, so it is not shown.
            raise Refused(
                f"{name} of {self._deps.link.node_name} has faults: {error.faults[0]}", 1000
            ) from error
        return _decode_within_limits(shown.encode())


def _decode_within_limits(content: bytes) -> str:
    if len(content) > MAX_BYTES or content.count(b"\n") > MAX_LINES:
        raise Refused(
            f"the file is longer than {MAX_LINES} lines or {MAX_BYTES} bytes: too long to compare", 1000
        )
    return content.decode("utf-8", "backslashreplace")


def _format_diff(texts: Sequence[str | None], names: Sequence[str], path: str) -> str:
    titles = [
        f"{path} on {name}" + (" (not there)" if text is None else "")
        for name, text in zip(names, texts, strict=True)
    ]
    before, after = ((text or "").splitlines() for text in texts)
    return "\n".join(difflib.unified_diff(before, after, titles[0], titles[1], lineterm=""))
