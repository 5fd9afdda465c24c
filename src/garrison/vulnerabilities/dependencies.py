"""The parts of a node that feeds, findings and decisions use."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any, Protocol

from garrison.config.model import FeedsConfig
from garrison.coordination.dispatcher import Dispatcher
from garrison.coordination.link import ClusterLink
from garrison.core.clock import Clock
from garrison.core.entropy import Entropy
from garrison.core.errors import Refused
from garrison.core.rpc import Request
from garrison.filesync.sync import SharedFiles
from garrison.registry.model import Agent
from garrison.registry.store import Registry
from garrison.vulnerabilities.folder_store import VulnerabilityFolder


class FindingEventPort(Protocol):
    """The analysis, in this process or in another."""

    def has_room(self) -> bool:
        """True while it takes more events."""
        ...

    def emit_internal_event(self, agent: Agent, source: bytes, text: bytes, at: float) -> None:
        """Take an event about an agent."""
        ...


@dataclass(frozen=True, slots=True, kw_only=True)
class VulnerabilityDependencies:
    """`hosts_moment` changes with the host states. `run_audited` runs a command and records it in the journal."""

    folder: VulnerabilityFolder
    config: FeedsConfig
    clock: Clock
    entropy: Entropy
    link: ClusterLink
    dispatcher: Dispatcher
    shared: SharedFiles
    registry: Registry
    analysis: FindingEventPort
    is_restricted: bool
    is_master: Callable[[], bool]
    hosts_moment: Callable[[], int]
    run_audited: Callable[[Request[Any], str], Awaitable[Any]]

    def require_trusted(self) -> None:
        """Raise `Refused` on a restricted node."""
        if self.is_restricted:
            raise Refused(
                "A restricted node has no host states and changes no feed. Ask a trusted node.", 1307
            )
