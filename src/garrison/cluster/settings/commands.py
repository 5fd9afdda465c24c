"""Commands that push configuration to all nodes. Either every node uses a new version, or the former one is restored.

1  each live node checks the text                             an error: nothing changes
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
    EMPTY_VERSION,
    MAX_NODES,
    MAX_VERSION_BYTES,
    ConfigCheckResult,
    ConfigVersion,
    UsedVersion,
    decode_version,
    diff_versions,
    encode_version,
    find_rollback_target,
    find_versions_to_prune,
    have_same_config_content,
    list_node_config_layers,
    replace_config_text,
)
from garrison.config.model import ManagerConfig
from garrison.config.reader import Loaded, load_config_with_layers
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

ROLLOUT_TIMEOUT_S = 20.0
"""Timeout for all nodes to start using a newly pushed configuration version."""


POLL_INTERVAL_S = 0.2


log = ClusterAdapter("Configuration", "Main")


class ConfigCommands:
    """Handles configuration pushes and rollbacks: the master stores each version, and every node validates it first."""

    def __init__(
        self,
        deps: CommandDependencies,
        pushed_config: PushedConfig,
        clock: Clock,
        find_ruleset_errors: Callable[[ManagerConfig], tuple[str, ...]],
    ) -> None:
        """Set up the handlers for configuration pushes.

        `find_ruleset_errors` is a blocking function that compiles a configuration's ruleset and returns its errors.
        """
        self._ruleset_errors = find_ruleset_errors
        self._deps = deps
        self._pushed = pushed_config
        self._clock = clock
        self._lock = asyncio.Lock()

    # -- tools -------------------------------------------------------------------------------------------------------

    @handler
    async def _push_config(self, request: PushConfig) -> PushOutcome:
        return await self._deps.dispatcher.call_master(
            StoreConfig(**asdict(request), who=self._format_author(request))
        )

    @handler
    async def _roll_back_to_earlier_version(self, request: RollBackConfig) -> PushOutcome:
        versions = await self._load_versions()
        if request.version is None and not versions:
            raise Refused("Nothing has been pushed yet", 1000)
        number = _find_version(versions, request.version, find_rollback_target(versions)).number
        store_request = StoreConfig(message=request.message, who=self._format_author(request), back_to=number)
        return await self._deps.dispatcher.call_master(store_request)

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
        for entry in await (await self._deps.link.open_bucket(BUCKET)).list_entries():
            try:
                versions.append(decode_version(entry.key, entry.value))
            except PeerError as error:
                log.warning("Version %s ignored: %s", printable(entry.key, 20), error.reason)
        return sorted(versions, key=lambda version: -version.number)

    # -- the master --------------------------------------------------------------------------------------------------

    @handler
    async def _validate_store_and_roll_out_config(self, request: StoreConfig) -> PushOutcome:
        async with self._lock:
            self._deps.dispatcher.require_master()
            versions = await self._load_versions()
            newest = versions[0] if versions else EMPTY_VERSION
            candidate = self._build_candidate_version(request, versions)
            if have_same_config_content(candidate, newest):
                await self._require_all_nodes_use_version(newest)
                return PushOutcome(newest.number, changed=False, needs_restart={})
            needs_restart = await self._validate_on_all_nodes(candidate)
            if request.dry_run:
                return PushOutcome(None, changed=True, needs_restart=needs_restart)
            version = await self._store_new_version(versions, candidate)
            if errors := await self._wait_for_rollout(version):
                await self._roll_back_failed_push(newest, version, errors)
            log.info("Configuration version %d pushed by %s", version.number, printable(version.who, 100))
            return PushOutcome(version.number, changed=True, needs_restart=needs_restart)

    def _build_candidate_version(self, request: StoreConfig, versions: list[ConfigVersion]) -> ConfigVersion:
        """Build the new configuration version for a push or rollback request. The result has no version number yet."""
        message, author = request.message, request.who
        if request.back_to is not None:
            candidate = _find_version(versions, request.back_to, 0)
            message = message or (
                f"back to version {candidate.number}" if candidate.number else "nothing is pushed"
            )
            return replace(candidate, number=0, who=author, message=message, back_to=candidate.number)
        text, nodes, is_removed = request.text, request.nodes, request.remove
        offline = [name for name in nodes if not self._deps.presence.is_live(name)]
        if offline and not is_removed:
            raise Refused(f"Nothing was changed: no node {', '.join(offline)[:300]} is there", 1730)
        if not text.strip() and not is_removed:
            raise Refused("Nothing was changed: the text has no sections", 1000)
        candidate = replace_config_text(
            versions[0] if versions else EMPTY_VERSION, "" if is_removed else text, nodes
        )
        if len(encode_version(candidate)) > MAX_VERSION_BYTES or len(candidate.nodes) > MAX_NODES:
            raise Refused("Nothing was changed: all pushed texts together would be too long", 1000)
        return replace(candidate, who=author, message=message)

    async def _validate_on_all_nodes(self, candidate: ConfigVersion) -> dict[str, list[str]]:
        """Validate a candidate configuration on every live node, and return each node's sections that need a restart.

        Raises `Refused` with the nodes' errors.
        """
        node_infos = self._deps.presence.list_live_nodes()
        results = await asyncio.gather(
            *(self._validate_on_node(node_info.name, candidate) for node_info in node_infos)
        )
        errors = [
            f"{node_info.name}: {printable(error, 1000)}"
            for node_info, result in zip(node_infos, results, strict=True)
            for error in result.faults
        ]
        if errors:
            raise Refused("Nothing was changed:\n" + "\n".join(errors[:50]), 1000)
        return {
            node_info.name: [printable(name, 60) for name in result.needs_restart]
            for node_info, result in zip(node_infos, results, strict=True)
            if result.needs_restart
        }

    async def _validate_on_node(self, node: str, candidate: ConfigVersion) -> ConfigCheckResult:
        try:
            return await self._deps.dispatcher.send_request(
                node, CheckConfig(candidate.text, candidate.nodes.get(node, ""))
            )
        except (CoordinationError, Refused) as error:
            return ConfigCheckResult(faults=(f"it did not check the configuration: {error}",))

    async def _store_new_version(
        self, versions: list[ConfigVersion], candidate: ConfigVersion
    ) -> ConfigVersion:
        """Store the candidate as the next configuration version, and delete old versions beyond the retention limits."""
        bucket = await self._deps.link.open_bucket(BUCKET)
        number = versions[0].number + 1 if versions else 1
        version = replace(candidate, number=number, at=self._clock.now().timestamp())
        key, value = f"{number:06d}", encode_version(version)
        self._deps.dispatcher.require_master()
        try:
            await bucket.create(key, value)
        except KeyTaken as error:
            raise Refused("Another push came first: look at the history and try again", 1000) from error
        except ClusterUnavailable:
            entry = await bucket.get(key)  # the response may be lost although the version is stored
            if entry is None or entry.value != value:
                raise
        await self._delete_versions(find_versions_to_prune([version, *versions]))
        return version

    async def _delete_versions(self, versions: list[ConfigVersion]) -> None:
        """Delete stored configuration versions. A failure is logged, and the next push tries again."""
        try:
            for old in versions:
                await (await self._deps.link.open_bucket(BUCKET)).delete(f"{old.number:06d}")
        except CoordinationError as error:
            log.warning("Old versions of the pushed configuration are still kept: %s", error)

    async def _require_all_nodes_use_version(self, newest: ConfigVersion) -> None:
        """Wait until all nodes use the newest configuration version, in case an earlier push was interrupted.

        Raises `Refused` on failure, without a rollback.
        """
        if newest.number and (errors := await self._wait_for_rollout(newest)):
            raise Refused(
                f"Version {newest.number} is the newest, but not every node uses it: {_format_node_errors(errors)}",
                1000,
            )

    async def _wait_for_rollout(self, version: ConfigVersion) -> dict[str, str]:
        """Wait until every live node uses this configuration version.

        Return an error message for each node that rejected the version or timed out.
        """
        pending = {
            node_info.name: "it did not report its version in time"
            for node_info in self._deps.presence.list_live_nodes()
        }
        deadline = self._clock.monotonic() + ROLLOUT_TIMEOUT_S
        while pending:
            names = list(pending)
            reasons = await asyncio.gather(
                *(self._ask_node_why_version_not_applied(name, version) for name in names)
            )
            pending = {name: reason for name, reason in zip(names, reasons, strict=True) if reason}
            is_over = self._clock.monotonic() >= deadline
            if not pending or is_over or any(reason.startswith("version ") for reason in pending.values()):
                break
            await self._clock.sleep(POLL_INTERVAL_S)
        return {name: reason for name, reason in pending.items() if self._deps.presence.is_live(name)}

    async def _ask_node_why_version_not_applied(self, node: str, version: ConfigVersion) -> str:
        """Ask a node why it does not use this configuration version; return an empty string if it does."""
        try:
            used = await self._deps.dispatcher.send_request(node, ShowUsedVersion())
        except (CoordinationError, Refused) as error:
            return f"no answer: {error}"
        if used.refused and f"version {version.number} " in used.refused:
            return printable(used.refused, 300)
        return "" if used.number == version.number else f"it still uses {used.number or 'none'}"

    async def _roll_back_failed_push(
        self, former: ConfigVersion, failed: ConfigVersion, node_errors: Mapping[str, str]
    ) -> None:
        """Restore the former configuration version after a failed push.

        Always raises `Refused`, which reports whether the rollback worked.
        """
        message = f"restored, because not every node used version {failed.number}"
        candidate = replace(former, who="garrison", message=message, back_to=former.number)
        try:
            restored = await self._store_new_version(await self._load_versions(), candidate)
        except GarrisonError as error:
            raise Refused(
                f"Not every node could take version {failed.number} ({_format_node_errors(node_errors)}), "
                "and the former one could not be "
                f"restored: {error}. Run: garrison cluster config rollback {former.number}",
                1000,
            ) from error
        remaining_errors = await self._wait_for_rollout(restored)
        more = f"; not yet back: {_format_node_errors(remaining_errors)}" if remaining_errors else ""
        raise Refused(
            f"The former version was restored, because not every node could take the new one: "
            f"{_format_node_errors(node_errors)}{more}",
            1000,
        )

    # -- every node --------------------------------------------------------------------------------------------------

    @handler
    async def _validate_config_locally(self, request: CheckConfig) -> ConfigCheckResult:
        node = self._deps.link.node_name
        candidate = replace(EMPTY_VERSION, text=request.text, nodes={node: request.own})
        try:
            loaded = await asyncio.to_thread(
                load_config_with_layers, self._deps.home, list_node_config_layers(candidate, node)
            )
            pushed = [
                diagnostic
                for diagnostic in find_new_tolerated_errors(loaded.warnings)
                if diagnostic.path != str(self._deps.home.conf)
            ]
            errors = loaded.refused or tuple(map(str, pushed))
            errors = errors or await asyncio.to_thread(self._find_new_ruleset_errors, loaded)
        except ConfigError as error:
            errors = tuple(str(diagnostic) for diagnostic in error.faults if not diagnostic.is_warning)
        if errors:
            return ConfigCheckResult(faults=tuple(diagnostic[:1000] for diagnostic in errors[:50]))
        names = ("global_", "rule_test", "auth")
        needs_restart = [
            name.rstrip("_")
            for name in names
            if getattr(loaded.config, name) != getattr(self._deps.config, name)
        ]
        return ConfigCheckResult(faults=(), needs_restart=tuple(needs_restart))

    def _find_new_ruleset_errors(self, loaded_candidate: Loaded[ManagerConfig]) -> tuple[str, ...]:
        """Return the ruleset errors that the candidate configuration has and the current one does not."""
        candidate, current = loaded_candidate.config, self._deps.config
        if (candidate.ruleset, candidate.alerts) == (current.ruleset, current.alerts):
            return ()
        errors = self._ruleset_errors(candidate)
        existing_errors = self._ruleset_errors(current) if errors else ()
        return tuple(error for error in errors if error not in existing_errors)

    @handler
    async def _get_config_version_in_use(self, request: ShowUsedVersion) -> UsedVersion:
        return self._pushed.used_version()


def _find_version(versions: list[ConfigVersion], number: int | None, default_number: int) -> ConfigVersion:
    """Return the configuration version with the given `number`.

    If `number` is None, use `default_number` instead. Raises `Refused` if that version does not exist.

    Version 0 is the state before the first push.
    """
    by_number = {version.number: version for version in (*versions, EMPTY_VERSION)}
    number = default_number if number is None else number
    if number not in by_number:
        raise Refused(f"There is no version {printable(str(number), 20)}", 1000)
    return by_number[number]


def _format_node_errors(errors_by_node: Mapping[str, str]) -> str:
    return "; ".join(f"{name}: {reason}" for name, reason in sorted(errors_by_node.items()))
