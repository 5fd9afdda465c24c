"""Collects the settings of all nodes at once; `compare` finds the differences."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from dataclasses import replace

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.drift.compare import (
    MAX_LISTED_FILES,
    MAX_TEXT,
    MAX_UNAPPLIED,
    SECRET_FILES,
    Drift,
    NodeSettings,
    compute_drift,
    compute_hmac,
    mask_secret_settings,
)
from garrison.cluster.rpc.configuration import ShowDrift, ShowOwnSettings
from garrison.cluster.settings.service import PushedConfig
from garrison.config.reader import digest_of_texts, load_layers, load_text
from garrison.config.settings import Setting, parse_internal_settings, settings_of_xml
from garrison.coordination.dispatcher import gather_answers, handler
from garrison.core.entropy import Entropy
from garrison.core.errors import ConfigError, PeerError, Refused
from garrison.core.rpc import encode

MAX_ANSWER_BYTES = 900_000
"""Size of one answer, a little below the limit of a call."""

SHOWN_DIGEST = 16
"""Characters of a digest."""

MAX_OWN_FILE = 1 << 20
"""Bytes of a certificate or key that are compared."""


Unapplied = Callable[[], Awaitable[list[str]]]


class DriftCommands:
    """Compares the nodes. `unapplied` returns the sections of this node's files that are not in use, with the
    remedy."""

    def __init__(
        self, deps: CommandDependencies, pushed: PushedConfig, entropy: Entropy, unapplied: Unapplied
    ) -> None:
        self._deps = deps
        self._pushed = pushed
        self._entropy = entropy
        self._unapplied = unapplied

    @handler
    async def _show_drift(self, request: ShowDrift) -> Drift:
        nonce = self._entropy.bytes(32)
        names = [node_info.name for node_info in self._deps.presence.nodes()]
        settings_by_node, failures = await gather_answers(
            {name: self._fetch_node_settings(name, nonce) for name in names}
        )
        truth = self._deps.shared.truth()
        drift = compute_drift(
            list(settings_by_node.values()),
            {name: str(error) for name, error in failures.items()},
            newest=self._pushed.newest().number,
            truth=None if truth is None else _prepare_digests_for_peers(truth, nonce),
        )
        return replace(drift, nodes=tuple(names))

    async def _fetch_node_settings(self, node: str, nonce: bytes) -> NodeSettings:
        if node == self._deps.link.node_name:
            return await self._collect_local_settings(nonce)
        settings = await self._deps.dispatcher.ask(node, ShowOwnSettings(nonce.hex()))
        if settings.node != node:
            raise PeerError("settings without their node")
        return settings

    @handler
    async def _show_local_settings(self, request: ShowOwnSettings) -> NodeSettings:
        settings = await self._collect_local_settings(bytes.fromhex(request.nonce))
        if len(encode(settings)) > MAX_ANSWER_BYTES:
            raise Refused(f"its settings are more than {MAX_ANSWER_BYTES} bytes", 1000)
        return settings

    async def _collect_local_settings(self, nonce: bytes) -> NodeSettings:
        state = self._pushed.state()
        files = await asyncio.to_thread(self._read_settings_files)
        return NodeSettings(
            node=self._deps.link.node_name,
            files=tuple((name, mask_secret_settings(settings, nonce)) for name, settings in files),
            unapplied=tuple(
                unapplied_change[:MAX_TEXT] for unapplied_change in (await self._unapplied())[:MAX_UNAPPLIED]
            ),
            shared=_prepare_digests_for_peers(await self._deps.shared.on_disk(), nonce),
            own=await asyncio.to_thread(self._digest_local_files, nonce),
            version=state.number,
            refused=state.refused[:MAX_TEXT],
        )

    def _read_settings_files(self) -> list[tuple[str, list[Setting]]]:
        """Return the settings of each file, the overriding ones last. A file with faults has none here: `unapplied`
        names it."""
        home, file_settings = self._deps.home, []
        for path in (home.conf, home.internal_options, home.local_internal_options):
            if path.is_file():
                name = str(path.relative_to(home.root))
                reader = (
                    parse_internal_settings if path != home.conf else lambda text: settings_of_xml(text, "")
                )
                try:
                    file_settings.append((name, reader(load_text(path))))
                except ConfigError:
                    file_settings.append((name, []))
        try:
            layers = load_layers(home)
            file_settings += [
                (_format_pushed_origin(layer.origin), settings_of_xml(layer.text, "")) for layer in layers
            ]
        except ConfigError:
            file_settings.append(("pushed (unreadable)", []))
        return file_settings

    def _digest_local_files(self, nonce: bytes) -> dict[str, str]:
        auth, digests = self._deps.config.auth, {}
        for name in (auth.ssl_manager_cert, auth.ssl_manager_key):
            path = self._deps.home.root / name
            try:
                with path.open("rb") as stream:
                    digests[name[:200]] = compute_hmac(stream.read(MAX_OWN_FILE).hex(), nonce)
            except OSError:
                continue  # the file is missing: enrollment reports that itself
        return digests


def _format_pushed_origin(origin: str) -> str:
    return origin if origin.startswith("pushed ") else f"pushed ({origin})"


def _prepare_digests_for_peers(digests: Mapping[str, str], nonce: bytes) -> dict[str, str]:
    """Return the digests for other nodes. Beyond MAX_LISTED_FILES, one digest stands for all remaining files."""
    shown = {
        path: compute_hmac(digest, nonce) if path in SECRET_FILES else digest[:SHOWN_DIGEST]
        for path, digest in sorted(digests.items())[: MAX_LISTED_FILES - 1]
    }
    if len(digests) >= MAX_LISTED_FILES:
        rest = sorted(digests.items())[MAX_LISTED_FILES - 1 :]
        shown["(the rest)"] = digest_of_texts(part for pair in rest for part in pair)[:SHOWN_DIGEST]
    return shown
