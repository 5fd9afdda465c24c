"""Commands that push configuration to all nodes. Either every node uses a new version, or the former one is restored.

1  each live node checks the text                             a fault: nothing changes
2  the master writes the version to the engine, and every node reads it there
3  each node reports the version that it uses                 one fails: the former version is restored
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from msgspec.structs import asdict

from garrison.cluster.commands import CommandDependencies
from garrison.cluster.rpc.configuration import (
    CheckConfig,
    CompareVersions,
    ListConfigVersions,
    ListedVersion,
    PushConfig,
    PushOutcome,
    RollBackConfig,
    ShowConfig,
    ShowUsedVersion,
    StoreConfig,
    VersionDifference,
)
from garrison.cluster.settings.service import PushedConfig
from garrison.cluster.settings.versions import (
    BUCKET,
    MAX_NODES,
    MAX_TOGETHER,
    NOTHING,
    ConfigCheckResult,
    ConfigVersion,
    UsedVersion,
    decode_version,
    diff_versions,
    encode_version,
    has_same_texts,
    layers_for,
    rollback_target,
    versions_to_prune,
    with_text,
)
from garrison.config.model import ManagerConfig
from garrison.config.reader import Loaded, load_candidate
from garrison.config.sections.reading import find_new_tolerated_errors
from garrison.coordination.dispatcher import handler
from garrison.core.clock import Clock
from garrison.core.errors import (
    ClusterUnavailable,
    ConfigError,
    CoordinationError,
    GarrisonError,
    KeyTaken,
    PeerError,
    Refused,
)
from garrison.core.log import ClusterAdapter, printable
from garrison.core.rpc import SignedRequest

TAKEN_WITHIN_S = 20.0
"""Time for all nodes to use a version."""


CHECK_EVERY_S = 0.2


log = ClusterAdapter("Configuration", "Main")


class ConfigCommands:
    """Pushes configuration on the master, and checks it on every node."""

    def __init__(
        self,
        deps: CommandDependencies,
        pushed: PushedConfig,
        clock: Clock,
        ruleset_errors: Callable[[ManagerConfig], tuple[str, ...]],
    ) -> None:
        """`ruleset_errors` compiles the ruleset that a configuration names. It blocks."""
        self._ruleset_errors = ruleset_errors
        self._deps = deps
        self._pushed = pushed
        self._clock = clock
        self._lock = asyncio.Lock()

    # -- tools -------------------------------------------------------------------------------------------------------

    @handler
    async def _push_config(self, request: PushConfig) -> PushOutcome:
        return await self._deps.dispatcher.call_master(
            StoreConfig(**asdict(request), who=self._format_author(request))
        )

    @handler
    async def _rollback(self, request: RollBackConfig) -> PushOutcome:
        versions = await self._load_versions()
        if request.version is None and not versions:
            raise Refused("Nothing has been pushed yet", 1000)
        number = _find_version(versions, request.version, rollback_target(versions)).number
        question = StoreConfig(message=request.message, who=self._format_author(request), back_to=number)
        return await self._deps.dispatcher.call_master(question)

    def _format_author(self, request: SignedRequest[PushOutcome]) -> str:
        return f"{request.asked_by}@{self._deps.link.node_name}"

    @handler
    async def _list_versions(self, request: ListConfigVersions) -> Sequence[ListedVersion]:
        return [
            ListedVersion(
                version.number,
                version.who,
                version.at,
                version.message,
                sorted(version.nodes),
                version.back_to,
            )
            for version in await self._load_versions()
        ]

    @handler
    async def _show_version(self, request: ShowConfig) -> ConfigVersion:
        versions = await self._load_versions()
        if not versions:
            raise Refused("Nothing has been pushed yet", 1000)
        return _find_version(versions, request.version, versions[0].number)

    @handler
    async def _diff_versions(self, request: CompareVersions) -> VersionDifference:
        versions = await self._load_versions()
        if not versions:
            raise Refused("Nothing has been pushed yet", 1000)
        new = _find_version(versions, request.new, versions[0].number)
        earlier = next((version.number for version in versions if version.number < new.number), 0)
        return VersionDifference(text=diff_versions(_find_version(versions, request.old, earlier), new))

    async def _load_versions(self) -> list[ConfigVersion]:
        versions = []
        for entry in await (await self._deps.link.bucket(BUCKET)).entries():
            try:
                versions.append(decode_version(entry.key, entry.value))
            except PeerError as error:
                log.warning("Version %s ignored: %s", printable(entry.key, 20), error.reason)
        return sorted(versions, key=lambda version: -version.number)

    # -- the master --------------------------------------------------------------------------------------------------

    @handler
    async def _store_config(self, request: StoreConfig) -> PushOutcome:
        async with self._lock:
            self._deps.dispatcher.require_master()
            versions = await self._load_versions()
            newest = versions[0] if versions else NOTHING
            wanted = self._build_candidate_version(request, versions)
            if has_same_texts(wanted, newest):
                await self._wait_until_version_in_use(newest)
                return PushOutcome(newest.number, changed=False, needs_restart={})
            needs = await self._check_everywhere(wanted)
            if request.dry_run:
                return PushOutcome(None, changed=True, needs_restart=needs)
            version = await self._write(versions, wanted)
            if late := await self._wait_until_used(version):
                await self._restore_previous(newest, version, late)
            log.info("Configuration version %d pushed by %s", version.number, printable(version.who, 100))
            return PushOutcome(version.number, changed=True, needs_restart=needs)

    def _build_candidate_version(self, request: StoreConfig, versions: list[ConfigVersion]) -> ConfigVersion:
        """Return the requested version, still without a number."""
        message, who = request.message, request.who
        if request.back_to is not None:
            wanted = _find_version(versions, request.back_to, 0)
            message = message or (
                f"back to version {wanted.number}" if wanted.number else "nothing is pushed"
            )
            return replace(wanted, number=0, who=who, message=message, back_to=wanted.number)
        text, nodes, is_removed = request.text, request.nodes, request.remove
        away = [name for name in nodes if not self._deps.presence.is_live(name)]
        if away and not is_removed:
            raise Refused(f"Nothing was changed: no node {', '.join(away)[:300]} is there", 1730)
        if not text.strip() and not is_removed:
            raise Refused("Nothing was changed: the text has no sections", 1000)
        wanted = with_text(versions[0] if versions else NOTHING, "" if is_removed else text, nodes)
        if len(encode_version(wanted)) > MAX_TOGETHER or len(wanted.nodes) > MAX_NODES:
            raise Refused("Nothing was changed: all pushed texts together would be too long", 1000)
        return replace(wanted, who=who, message=message)

    async def _check_everywhere(self, wanted: ConfigVersion) -> dict[str, list[str]]:
        """Return node -> sections that need a restart; `Refused` with the faults of all nodes."""
        node_infos = self._deps.presence.nodes()
        answers = await asyncio.gather(
            *(self._validate_on_node(node_info.name, wanted) for node_info in node_infos)
        )
        faults = [
            f"{node_info.name}: {printable(fault, 1000)}"
            for node_info, answer in zip(node_infos, answers, strict=True)
            for fault in answer.faults
        ]
        if faults:
            raise Refused("Nothing was changed:\n" + "\n".join(faults[:50]), 1000)
        return {
            node_info.name: [printable(name, 60) for name in answer.needs_restart]
            for node_info, answer in zip(node_infos, answers, strict=True)
            if answer.needs_restart
        }

    async def _validate_on_node(self, node: str, wanted: ConfigVersion) -> ConfigCheckResult:
        try:
            return await self._deps.dispatcher.ask(node, CheckConfig(wanted.text, wanted.nodes.get(node, "")))
        except (CoordinationError, Refused) as error:
            return ConfigCheckResult(faults=(f"it did not check the configuration: {error}",))

    async def _write(self, versions: list[ConfigVersion], wanted: ConfigVersion) -> ConfigVersion:
        """Store the next version, and remove versions beyond the limits."""
        bucket = await self._deps.link.bucket(BUCKET)
        number = versions[0].number + 1 if versions else 1
        version = replace(wanted, number=number, at=self._clock.now().timestamp())
        key, value = f"{number:06d}", encode_version(version)
        self._deps.dispatcher.require_master()
        try:
            await bucket.create(key, value)
        except KeyTaken as error:
            raise Refused("Another push came first: look at the history and try again", 1000) from error
        except ClusterUnavailable:
            entry = await bucket.get(key)  # the answer may be lost although the version is stored
            if entry is None or entry.value != value:
                raise
        await self._delete_versions(versions_to_prune([version, *versions]))
        return version

    async def _delete_versions(self, versions: list[ConfigVersion]) -> None:
        """Remove versions. After an error, the next push removes them."""
        try:
            for old in versions:
                await (await self._deps.link.bucket(BUCKET)).delete(f"{old.number:06d}")
        except CoordinationError as error:
            log.warning("Old versions of the pushed configuration are still kept: %s", error)

    async def _wait_until_version_in_use(self, newest: ConfigVersion) -> None:
        """Wait until all nodes use the newest version, because an earlier push may have been interrupted. Nothing is
        restored."""
        if newest.number and (late := await self._wait_until_used(newest)):
            raise Refused(
                f"Version {newest.number} is the newest, but not every node uses it: {_format_node_errors(late)}",
                1000,
            )

    async def _wait_until_used(self, version: ConfigVersion) -> dict[str, str]:
        """Return node -> reason for each live node that does not use the version in time."""
        late = {
            node_info.name: "it did not report its version in time"
            for node_info in self._deps.presence.nodes()
        }
        until = self._clock.monotonic() + TAKEN_WITHIN_S
        while late:
            names = list(late)
            words = await asyncio.gather(*(self._explain_unused_version(name, version) for name in names))
            late = {name: why for name, why in zip(names, words, strict=True) if why}
            is_over = self._clock.monotonic() >= until
            if not late or is_over or any(why.startswith("version ") for why in late.values()):
                break
            await self._clock.sleep(CHECK_EVERY_S)
        return {name: why for name, why in late.items() if self._deps.presence.is_live(name)}

    async def _explain_unused_version(self, node: str, version: ConfigVersion) -> str:
        """Return why the node does not use the version; empty when it does."""
        try:
            taken = await self._deps.dispatcher.ask(node, ShowUsedVersion())
        except (CoordinationError, Refused) as error:
            return f"no answer: {error}"
        if taken.refused and f"version {version.number} " in taken.refused:
            return printable(taken.refused, 300)
        return "" if taken.number == version.number else f"it still uses {taken.number or 'none'}"

    async def _restore_previous(
        self, former: ConfigVersion, failed: ConfigVersion, late: Mapping[str, str]
    ) -> None:
        """Restore the former version, unless another push came first. Always raises."""
        message = f"restored, because not every node used version {failed.number}"
        wanted = replace(former, who="garrison", message=message, back_to=former.number)
        try:
            back = await self._write(await self._load_versions(), wanted)
        except GarrisonError as error:
            raise Refused(
                f"Not every node could take version {failed.number} ({_format_node_errors(late)}), "
                "and the former one could not be "
                f"restored: {error}. Run: garrison cluster config rollback {former.number}",
                1000,
            ) from error
        still = await self._wait_until_used(back)
        more = f"; not yet back: {_format_node_errors(still)}" if still else ""
        raise Refused(
            f"The former version was restored, because not every node could take the new one: "
            f"{_format_node_errors(late)}{more}",
            1000,
        )

    # -- every node --------------------------------------------------------------------------------------------------

    @handler
    async def _check(self, request: CheckConfig) -> ConfigCheckResult:
        node = self._deps.link.node_name
        candidate = replace(NOTHING, text=request.text, nodes={node: request.own})
        try:
            loaded = await asyncio.to_thread(load_candidate, self._deps.home, layers_for(candidate, node))
            pushed = [
                fault
                for fault in find_new_tolerated_errors(loaded.warnings)
                if fault.path != str(self._deps.home.conf)
            ]
            faults = loaded.refused or tuple(map(str, pushed))
            faults = faults or await asyncio.to_thread(self._find_new_ruleset_errors, loaded)
        except ConfigError as error:
            faults = tuple(str(fault) for fault in error.faults if not fault.is_warning)
        if faults:
            return ConfigCheckResult(faults=tuple(fault[:1000] for fault in faults[:50]))
        names = ("global_", "rule_test", "auth")
        needs = [
            name.rstrip("_")
            for name in names
            if getattr(loaded.config, name) != getattr(self._deps.config, name)
        ]
        return ConfigCheckResult(faults=(), needs_restart=tuple(needs))

    def _find_new_ruleset_errors(self, loaded: Loaded[ManagerConfig]) -> tuple[str, ...]:
        """Return the faults that the texts would add to the ruleset."""
        there, here = loaded.config, self._deps.config
        if (there.ruleset, there.alerts) == (here.ruleset, here.alerts):
            return ()
        faults = self._ruleset_errors(there)
        known = self._ruleset_errors(here) if faults else ()
        return tuple(fault for fault in faults if fault not in known)

    @handler
    async def _show_used_version(self, request: ShowUsedVersion) -> UsedVersion:
        return self._pushed.state()


def _find_version(versions: list[ConfigVersion], number: int | None, default: int) -> ConfigVersion:
    """Return the version with this number; 0 is the state before the first version."""
    known = {version.number: version for version in (*versions, NOTHING)}
    number = default if number is None else number
    if number not in known:
        raise Refused(f"There is no version {printable(str(number), 20)}", 1000)
    return known[number]


def _format_node_errors(late: Mapping[str, str]) -> str:
    return "; ".join(f"{name}: {reason}" for name, reason in sorted(late.items()))
