"""Applies a changed configuration while the node runs, and names the sections that need a restart."""

from __future__ import annotations

import asyncio
import logging

from garrison.agent.responses import parse_ar_conf
from garrison.cluster.rpc.nodes import ReloadOutcome
from garrison.cluster.settings.service import PushedConfig
from garrison.config.model import ManagerConfig
from garrison.config.reader import load_manager_config, load_pushed_version
from garrison.config.sections.reading import find_new_tolerated_errors
from garrison.core.errors import ConfigError, GarrisonError
from garrison.node.cluster_data import ClusterData
from garrison.node.context import NodeContext
from garrison.node.event_path import EventPath
from garrison.outputs.service import OutputSet
from garrison.pipeline.response_sender import encode_ar_conf

log = logging.getLogger(__name__)

SECTIONS = (
    "global_ alerts cluster auth remotes ruleset labels feeds history rule_test responding outputs internal "
    "localfiles scans commands collectors logging"
).split()
SECTION_NAMES_IN_OSSEC_CONF = {
    "global_": "global",
    "remotes": "remote",
    "internal": "internal options",
    "responding": "active-response",
    "localfiles": "localfile",
    "scans": "syscheck, sca or syscollector",
    "commands": "wodle",
    "collectors": "cloud collectors",
}
"""The names in `etc/ossec.conf` of those sections whose attribute in `ManagerConfig` has another name."""

MAX_NAMES_CHARS = 260
"""Maximum length of the list of source names in one status message. Further names go into another message."""

RELOADABLE_SECTIONS = ("ruleset", "alerts", "responding", "outputs")
"""Sections that a reload applies; all others need a restart."""


class ConfigReload:
    """Reloads the configuration of the running node, and reports the changes in its files that are not applied yet."""

    def __init__(
        self, context: NodeContext, data: ClusterData, events: EventPath, outputs: OutputSet
    ) -> None:
        self._context = context
        self._data = data
        self._events = events
        self._outputs = outputs
        self._loaded = context.loaded
        self._own_text = self._read_own_text()
        self._has_damaged_start = not load_pushed_version(context.home) and any(
            path.exists() for path in (context.home.pushed_conf, context.home.pushed_own_conf)
        )
        """True if the node started with pushed files that are not those of any version, until they are restored."""
        self.pushed = PushedConfig(data.link, context.home, context.clock, self._apply_pushed_config)

    @property
    def active_config(self) -> ManagerConfig:
        """The configuration whose ruleset, alerts and active responses are in use."""
        return self._loaded.config

    def _list_sections_changed_since_start(self, config: ManagerConfig) -> list[str]:
        """Return the sections of `config` that differ from the configuration with which the node started."""
        return [name for name in SECTIONS if getattr(config, name) != getattr(self._context.config, name)]

    def _read_own_text(self) -> bytes:
        """Return the node's own `ossec.conf`; empty bytes if it is unreadable, which the reload reports."""
        try:
            return self._context.home.conf.read_bytes()
        except OSError:
            return b""

    async def reload(self) -> ReloadOutcome:
        """Reload the configuration files and apply the changes.

        Return the reloaded sections and those that need a restart.
        """
        loaded = await asyncio.to_thread(load_manager_config, self._context.home)
        if errors := find_new_tolerated_errors(loaded.warnings, self._loaded.warnings):
            raise ConfigError(errors)
        self._loaded = loaded
        self._context.requires_token = loaded.config.auth.require_token
        changed = self._list_sections_changed_since_start(loaded.config)
        reloaded = self._apply_active_responses(loaded.config)
        own_text = await asyncio.to_thread(self._read_own_text)
        reloader = self._events.analysis.ruleset_reloader
        if await reloader.reload(loaded.config, is_pushed=own_text == self._own_text):
            self._own_text = own_text
            reloaded.append("ruleset")
        if await self._outputs.apply_config(loaded.config.outputs):
            reloaded.append("outputs")
        self._data.presence.update_node_info(config_digest=loaded.digest)
        return ReloadOutcome(
            reloaded=reloaded,
            needs_restart=[
                SECTION_NAMES_IN_OSSEC_CONF.get(name, name)
                for name in changed
                if name not in RELOADABLE_SECTIONS
            ],
            faults=list(reloader.ruleset_errors),
        )

    def _apply_active_responses(self, config: ManagerConfig) -> list[str]:
        """Apply the active response settings of `config`, even if the ruleset has errors.

        Return `["active-response"]` if the agents' `ar.conf` changes, and an empty list otherwise.
        """
        self._events.analysis.configure_active_responses(config)
        self._events.responding.apply_config(config.responding)
        table = encode_ar_conf(config.responding)
        is_new, self._data.shared.response_table = self._data.shared.response_table != table, table
        return ["active-response"] if is_new else []

    async def _apply_pushed_config(self) -> str:
        """Reload the configuration after a new version was pushed to this node.

        Return the ruleset error that the new version caused, or an empty string.
        """
        reloader = self._events.analysis.ruleset_reloader
        former = reloader.error_message
        outcome = await self.reload()
        was_damaged, self._has_damaged_start = self._has_damaged_start, False
        if was_damaged and outcome.needs_restart:
            log.warning(
                "The pushed configuration was damaged at the start, so the node restarts with the right one"
            )
            self._context.restart()
            return ""
        if reloader.error_message and not former:
            return reloader.error_message
        if outcome.needs_restart:
            sections = ", ".join(f"<{name}>" for name in outcome.needs_restart)
            log.warning("The pushed configuration is loaded; a restart applies %s.", sections)
        return ""

    async def describe_unapplied_changes(self) -> list[str]:
        """Return a message for each changed configuration section that needs a reload or a restart.

        If the configuration files are invalid, return a single error message instead.
        """
        try:
            config = (await asyncio.to_thread(load_manager_config, self._context.home)).config
        except GarrisonError as error:
            return [f"the files have faults, a restart would fail: {str(error).splitlines()[0][:300]}"]
        texts = [
            f"<{SECTION_NAMES_IN_OSSEC_CONF.get(name, name)}> needs a restart"
            for name in self._list_sections_changed_since_start(config)
            if name not in RELOADABLE_SECTIONS
        ]
        texts += [
            f"<{SECTION_NAMES_IN_OSSEC_CONF.get(name, name)}> needs a reload"
            for name in RELOADABLE_SECTIONS
            if getattr(config, name) != getattr(self.active_config, name)
        ]
        return texts

    def problems(self) -> list[str]:
        """Return status messages about errors in the pushed configuration, the newest version first."""
        errors = [] if self.pushed.is_lost_by_engine() else [self.pushed.used_version().refused]
        if self._loaded.refused:
            errors.append(f"it conflicts with etc/ossec.conf and is not used: {self._loaded.refused[0]}")
        return [f"the pushed configuration: {error}" for error in errors if error]

    def describe_unread_sources(self) -> list[str]:
        """Return status messages that list the configured event sources that this node does not read."""
        config = self.active_config
        remedies = {
            "correct the errors that garrison check-config names, and restart the node": config.faulty_sources,
            "let an agent or another collector read them, and remove them from etc/ossec.conf": config.unread_sources,
        }
        return [
            f"it does not read the configured sources {group}: {remedy}"
            for remedy, names in remedies.items()
            for group in _group_source_names(names)
        ]

    def describe_unsupported_options(self) -> list[str]:
        """Return a status message that lists the configured options that this node ignores or interprets differently.

        Return an empty list if there are none.
        """
        names = ", ".join(self.active_config.not_honored)
        return [f"it does not use the options {names} as written: run garrison check-config"] if names else []

    def describe_unknown_active_responses(self) -> str:
        """Return a status message that names this node's active responses that are missing from the master's `ar.conf`.

        Agents cannot run those responses. Return an empty string if none are missing.
        """
        responses = self.active_config.responding.responses
        if self._data.lease.is_held() or not responses:
            return ""
        text = (
            self._context.home.ar_conf.read_text("utf-8", "replace")
            if self._context.home.ar_conf.is_file()
            else ""
        )
        shared_names = {entry.name for entry in parse_ar_conf(text)}
        names = sorted({response.name for response in responses} - shared_names)
        if not names:
            return ""
        return f"agents do not know the active responses {', '.join(names[:5])}: the master has none"


def _group_source_names(names: tuple[str, ...]) -> list[str]:
    """Return the names as lists that each fit into one status message, with the log files last."""
    groups: list[str] = []
    for name in sorted(
        (name.replace(": ", " ") for name in names), key=lambda name: name.startswith("<localfile>")
    ):
        if groups and len(groups[-1]) + len(name) < MAX_NAMES_CHARS:
            groups[-1] += f", {name}"
        else:
            groups.append(name)
    return groups
