"""Keeps this node at the newest pushed configuration, or at the last valid one when the newest has faults here.

    bucket `pushed` ──newest──▶ valid with this node's own file?  yes ▶ etc/pushed/..., reload     no ▶ refused, no change

The files on the disk are a copy, with which the node starts while the engine is away. Edits of them are reverted. When
the engine returns without this node's version or a later one, it has lost them, and the files stay.
"""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Awaitable, Callable
from pathlib import Path

from garrison.cluster.recovery.plan import PushedCopy
from garrison.cluster.settings.versions import (
    BUCKET,
    NOTHING,
    ConfigVersion,
    UsedVersion,
    decode_version,
    encode_version,
    layers_for,
)
from garrison.config.home import Home
from garrison.config.reader import digest_of_texts, load_candidate, load_pushed_number, texts_on_disk
from garrison.coordination.link import BucketEntry, CaughtUp, ClusterLink
from garrison.core.clock import Clock
from garrison.core.errors import ConfigError, GarrisonError, PeerError, StoreError
from garrison.core.files import make_folder, write_atomic
from garrison.core.log import printable
from garrison.core.tasks import Stop, every, follow

log = logging.getLogger(__name__)

RETRY_EVERY_S = 30.0
"""Interval for retries of a refused version and for checks of the files."""


class PushedConfig:
    """Applies the pushed configuration on one node.

    `apply` loads the changed files as far as the running node can, and returns the fault, or an empty text.
    """

    def __init__(
        self, link: ClusterLink, home: Home, clock: Clock, apply: Callable[[], Awaitable[str]]
    ) -> None:
        self._link = link
        self._home = home
        self._clock = clock
        self._apply = apply
        self._versions: dict[str, ConfigVersion] = {}
        self.is_known = False
        """True once this node has read the engine's versions."""
        self._lock = asyncio.Lock()
        self._number = load_pushed_number(home)
        self._used = self._number
        self._refused = ""

    def newest(self) -> ConfigVersion:
        """Return the newest version that this node knows."""
        return max(self._versions.values(), key=lambda version: version.number, default=NOTHING)

    def state(self) -> UsedVersion:
        """Return the version in use, and why it is not the newest."""
        lost = f"the cluster engine lost it, and version {self._number} is kept: run garrison cluster recover"
        return UsedVersion(number=self._used, refused=lost if self.is_lost() else self._refused)

    def is_lost(self) -> bool:
        """Return True when this node has a newer version than the engine, which never removes its newest on purpose."""
        return self.is_known and self.newest().number < self._number

    async def copy(self) -> PushedCopy:
        """Return the version on this node's disk."""
        text, own = await asyncio.to_thread(texts_on_disk, self._home)
        return PushedCopy(node=self._link.node_name, number=self._number, text=text, own=own)

    async def take_over(self, former_name: str) -> None:
        """Store a version in which this node has the own text of its former name, if there is one.
        `CoordinationError`."""
        newest, name = self.newest(), self._link.node_name
        if former_name not in newest.nodes:
            return
        nodes = dict(newest.nodes)
        nodes.setdefault(name, nodes.pop(former_name))
        version = ConfigVersion(
            number=newest.number + 1,
            text=newest.text,
            nodes=nodes,
            who=name,
            at=self._clock.now().timestamp(),
            message=f"{former_name} is now named {name}",
        )
        await (await self._link.bucket(BUCKET)).create(f"{version.number:06d}", encode_version(version))
        self._versions[f"{version.number:06d}"] = version

    async def run(self, stop: Stop) -> None:
        """Follow the versions until `stop`."""
        await follow(self._clock, self._watch_table, stop, name="pushed configuration")

    async def _watch_table(self, stop: Stop) -> None:
        bucket = await self._link.bucket(BUCKET)
        seen: dict[str, ConfigVersion] = {}
        async for change in bucket.watch(stop):
            if isinstance(change, CaughtUp):
                self._versions, self.is_known = seen, True
            elif isinstance(change, BucketEntry):
                self._add_version(seen, change)
            else:
                seen.pop(change.key, None)
            if self.is_known:
                await self._apply_newest()

    async def retry(self, stop: Stop) -> None:
        """Retry refused versions and revert edits until `stop`."""
        await every(self._clock, RETRY_EVERY_S, self._apply_newest, stop, name="pushed configuration")

    def _add_version(self, versions: dict[str, ConfigVersion], entry: BucketEntry) -> None:
        try:
            versions[entry.key] = decode_version(entry.key, entry.value)
        except PeerError as error:
            log.warning("Pushed version %s ignored: %s", printable(entry.key, 20), error.reason)

    async def _apply_newest(self) -> None:
        if not await self.settle() and self._used == self._number:
            return
        try:
            why = await self._apply()
        except GarrisonError as error:
            why = str(error).splitlines()[0]
        self._used = self._number
        if why:
            self._record_refusal(f"version {self._number} is here, but not in use: {why}")
        else:
            log.info("Configuration version %d is used from now on", self._number)

    async def settle(self) -> bool:
        """Write the newest version to the disk; return True when the files changed."""
        if not self.is_known or self.is_lost():
            return False
        async with self._lock:
            return await asyncio.to_thread(self._sync_files, self.newest())

    def _sync_files(self, newest: ConfigVersion) -> bool:
        texts = (newest.text, newest.nodes.get(self._link.node_name, ""))
        files = (self._home.pushed_conf, self._home.pushed_own_conf)
        if load_pushed_number(self._home) == newest.number and (
            newest.number or not any(map(_exists, files))
        ):
            if self._number != newest.number:
                self._number = self._used = newest.number
                self._refused = ""
            return False
        # only the texts of other nodes changed
        if load_pushed_number(self._home) and texts_on_disk(self._home) == texts:
            self._write_state(newest.number, texts)
            self._number = self._used = newest.number
            self._refused = ""
            return False
        try:
            faults = load_candidate(self._home, layers_for(newest, self._link.node_name)).refused
        except ConfigError as error:  # this node's own file has faults
            faults = tuple(map(str, error.faults))
        used = f"version {self._number}" if self._number else "etc/ossec.conf alone"
        try:
            if not faults:
                self._write(newest.number, files, texts)
        except (OSError, StoreError) as error:
            faults = (str(error),)
        if faults:
            self._record_refusal(f"version {newest.number} is not valid here, {used} is used: {faults[0]}")
            return False
        self._number, self._refused = newest.number, ""
        return True

    def _record_refusal(self, why: str) -> None:
        refused = why[:900]
        if refused != self._refused:
            log.error("The pushed configuration: %s", refused)
        self._refused = refused

    def _write(self, number: int, files: tuple[Path, ...], texts: tuple[str, ...]) -> None:
        if self._number == number and number:
            log.warning(
                "etc/pushed was changed on this node and is restored: use garrison cluster config push"
            )
        for path, text in zip(files, texts, strict=True):
            if text:
                make_folder(path.parent)
                write_atomic(path, text.encode())
            else:
                path.unlink(missing_ok=True)
        self._write_state(number, texts)

    def _write_state(self, number: int, texts: tuple[str, ...]) -> None:
        state = {"number": number, "digest": digest_of_texts(texts)}
        make_folder(self._home.pushed_state.parent)
        write_atomic(self._home.pushed_state, json.dumps(state).encode())


def _exists(path: Path) -> bool:
    return path.exists()
