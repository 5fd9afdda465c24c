"""Applies a changed configuration while the node runs, and names the sections that need a restart."""

from __future__ import annotations

import asyncio
import logging

from garrison.agent.responses import decode_table
from garrison.cluster.rpc.nodes import ReloadOutcome
from garrison.cluster.settings.service import PushedConfig
from garrison.config.model import ManagerConfig
from garrison.config.reader import load_manager
from garrison.config.sections.reading import find_new_tolerated_errors
from garrison.core.errors import ConfigError, GarrisonError
from garrison.node.cluster_data import ClusterData
from garrison.node.context import NodeContext
from garrison.node.event_path import EventPath
from garrison.outputs.service import OutputSet
from garrison.pipeline.response_sender import encode_ar_conf

log = logging.getLogger(__name__)

SECTIONS = (
    "global_ alerts cluster auth remotes ruleset labels feeds history rule_test responding outputs internal"
).split()
SHOWN_NAMES = {
    "global_": "global",
    "remotes": "remote",
    "internal": "internal options",
    "responding": "active-response",
}
"""Sections whose name in `etc/ossec.conf` differs from ours."""

MAX_NAMES_CHARS = 260
"""Names of sources in one problem, so that the whole text fits into the status. Further names begin another problem."""

RELOADED = ("ruleset", "alerts", "responding", "outputs")
"""Sections that a reload applies; all others need a restart."""


class ConfigReload:
    """The configuration of the running node, compared with its files."""

    def __init__(
        self, context: NodeContext, data: ClusterData, events: EventPath, outputs: OutputSet
    ) -> None:
        self._context = context
        self._data = data
        self._events = events
        self._outputs = outputs
        self._loaded = context.loaded
        self.pushed = PushedConfig(data.link, context.home, context.clock, self._apply_pushed_config)

    @property
    def in_use(self) -> ManagerConfig:
        """The configuration whose ruleset, alerts and active responses are in use."""
        return self._loaded.config

    def _changed_sections(self, config: ManagerConfig) -> list[str]:
        """Return the sections that differ from the node's configuration at its start."""
        return [name for name in SECTIONS if getattr(config, name) != getattr(self._context.config, name)]

    async def reload(self) -> ReloadOutcome:
        """Apply the changed files."""
        loaded = await asyncio.to_thread(load_manager, self._context.home)
        if errors := find_new_tolerated_errors(loaded.warnings, self._loaded.warnings):
            raise ConfigError(errors)
        self._loaded = loaded
        changed = self._changed_sections(loaded.config)
        reloaded = self._apply_active_responses(loaded.config)
        if await self._events.analysis.ruleset_reloader.reload(loaded.config):
            reloaded.append("ruleset")
        if await self._outputs.use(loaded.config.outputs):
            reloaded.append("outputs")
        self._data.presence.change(config_digest=loaded.digest)
        return ReloadOutcome(
            reloaded=reloaded,
            needs_restart=[name.rstrip("_") for name in changed if name not in RELOADED],
            faults=list(self._events.analysis.ruleset_reloader.faults),
        )

    def _apply_active_responses(self, config: ManagerConfig) -> list[str]:
        """Apply the active responses, even when the ruleset has faults; return the changed sections."""
        self._events.analysis.use_responses(config)
        self._events.responding.use(config.responding)
        table = encode_ar_conf(config.responding)
        is_new, self._data.shared.response_table = self._data.shared.response_table != table, table
        return ["active-response"] if is_new else []

    async def _apply_pushed_config(self) -> str:
        """Reload after a new pushed configuration; return the new fault of the ruleset, or an empty text."""
        reloader = self._events.analysis.ruleset_reloader
        former = reloader.fault
        outcome = await self.reload()
        if reloader.fault and not former:
            return reloader.fault
        if outcome.needs_restart:
            sections = ", ".join(f"<{SHOWN_NAMES.get(name, name)}>" for name in outcome.needs_restart)
            log.warning("The pushed configuration is loaded; a restart applies %s.", sections)
        return ""

    async def unapplied(self) -> list[str]:
        """Return one text for each section of the files that is not in use, or for a fault of the files."""
        try:
            config = (await asyncio.to_thread(load_manager, self._context.home)).config
        except GarrisonError as error:
            return [f"the files have faults, a restart would fail: {str(error).splitlines()[0][:300]}"]
        texts = [
            f"<{SHOWN_NAMES.get(name, name)}> needs a restart"
            for name in self._changed_sections(config)
            if name not in RELOADED
        ]
        texts += [
            f"<{name}> needs a reload"
            for name in RELOADED
            if getattr(config, name) != getattr(self.in_use, name)
        ]
        return texts

    def problems(self) -> list[str]:
        """Return the faults of the pushed configuration, the newest version first."""
        faults = [self.pushed.state().refused]
        if self._loaded.refused:
            faults.append(f"it conflicts with etc/ossec.conf and is not used: {self._loaded.refused[0]}")
        return [f"the pushed configuration: {fault}" for fault in faults if fault]

    def unread_sources(self) -> list[str]:
        """Return problems that together name each source of events that is configured and not read."""
        names = [name.replace(": ", " ") for name in self.in_use.unread_sources]
        remedy = "let an agent or another collector read them, and remove them from etc/ossec.conf"
        groups: list[str] = []
        for name in sorted(names, key=lambda name: name.startswith("<localfile>")):
            if groups and len(groups[-1]) + len(name) < MAX_NAMES_CHARS:
                groups[-1] += f", {name}"
            else:
                groups.append(name)
        return [f"it does not read the configured sources {group}: {remedy}" for group in groups]

    def not_honored(self) -> list[str]:
        """Return a problem that names the options that are not used as written."""
        names = ", ".join(self.in_use.not_honored)
        return [f"it does not use the options {names} as written: run garrison check-config"] if names else []

    def unknown_responses(self) -> str:
        """Return a problem when rules order responses that agents do not know, because the master has none of them."""
        responses = self.in_use.responding.responses
        if self._data.lease.is_held() or not responses:
            return ""
        text = (
            self._context.home.ar_conf.read_text("utf-8", "replace")
            if self._context.home.ar_conf.is_file()
            else ""
        )
        known = {entry.name for entry in decode_table(text)}
        names = sorted({response.name for response in responses} - known)
        if not names:
            return ""
        return f"agents do not know the active responses {', '.join(names[:5])}: the master has none"
