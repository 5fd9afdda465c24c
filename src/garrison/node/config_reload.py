"""Applies a changed configuration while the node runs, and names the sections that need a restart."""

from __future__ import annotations

import asyncio
import logging
from typing import TYPE_CHECKING

from garrison.agent.responses import decode_table
from garrison.analysis.ruleset_reader import load_ruleset
from garrison.analysis.source import Source
from garrison.cluster.rpc.nodes import ReloadOutcome
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.config.reader import Loaded, load_manager
from garrison.config.sections.reading import unrepaired
from garrison.core.errors import ConfigError, GarrisonError
from garrison.pipeline.response_sender import table_of

if TYPE_CHECKING:
    from garrison.node.assemble import Node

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

    def __init__(self, node: Node, loaded: Loaded[ManagerConfig]) -> None:
        self._node = node
        self._loaded = loaded

    @property
    def in_use(self) -> ManagerConfig:
        """The configuration whose ruleset, alerts and active responses are in use."""
        return self._loaded.config

    def _changed(self, config: ManagerConfig) -> list[str]:
        """Return the sections that differ from the node's configuration at its start."""
        return [name for name in SECTIONS if getattr(config, name) != getattr(self._node.config, name)]

    async def reload(self) -> ReloadOutcome:
        """Apply the changed files."""
        node = self._node
        loaded = await asyncio.to_thread(load_manager, node.home)
        if errors := unrepaired(loaded.warnings, self._loaded.warnings):
            raise ConfigError(errors)
        self._loaded = loaded
        changed = self._changed(loaded.config)
        reloaded = self._use_responses(loaded.config)
        if await node.analysis.ruleset_reloader.reload(loaded.config):
            reloaded.append("ruleset")
        if await node.outputs.use(loaded.config.outputs):
            reloaded.append("outputs")
        node.presence.change(config_digest=loaded.digest)
        return ReloadOutcome(
            reloaded=reloaded,
            needs_restart=[name.rstrip("_") for name in changed if name not in RELOADED],
            faults=list(node.analysis.ruleset_reloader.faults),
        )

    def _use_responses(self, config: ManagerConfig) -> list[str]:
        """Apply the active responses, even when the ruleset has faults; return the changed sections."""
        node = self._node
        node.analysis.use_responses(config)
        node.responding.use(config.responding)
        table = table_of(config.responding)
        is_new, node.shared.response_table = node.shared.response_table != table, table
        return ["active-response"] if is_new else []

    async def apply_pushed(self) -> str:
        """Reload after a new pushed configuration; return the new fault of the ruleset, or an empty text."""
        reloader = self._node.analysis.ruleset_reloader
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
            config = (await asyncio.to_thread(load_manager, self._node.home)).config
        except GarrisonError as error:
            return [f"the files have faults, a restart would fail: {str(error).splitlines()[0][:300]}"]
        found = [
            f"<{SHOWN_NAMES.get(name, name)}> needs a restart"
            for name in self._changed(config)
            if name not in RELOADED
        ]
        found += [
            f"<{name}> needs a reload"
            for name in RELOADED
            if getattr(config, name) != getattr(self.in_use, name)
        ]
        return found

    def problems(self) -> list[str]:
        """Return the faults of the pushed configuration, the newest version first."""
        faults = [self._node.pushed.state().refused]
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
        node, responses = self._node, self.in_use.responding.responses
        if node.lease.is_held() or not responses:
            return ""
        text = node.home.ar_conf.read_text("utf-8", "replace") if node.home.ar_conf.is_file() else ""
        known = {entry.name for entry in decode_table(text)}
        names = sorted({each.name for each in responses} - known)
        if not names:
            return ""
        return f"agents do not know the active responses {', '.join(names[:5])}: the master has none"


def read_ruleset(home: Home) -> Source:
    """Return the ruleset of the current files, for tests of rules before a reload."""
    config = load_manager(home).config
    timeframe_s = config.internal.analysisd_default_timeframe_s
    return load_ruleset(config.ruleset, config.alerts, home.root, timeframe_s=timeframe_s)
