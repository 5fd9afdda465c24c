"""The parts of a node that the state indexes read. Agents are ids such as `001`."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True, kw_only=True)
class StateSources:
    """The functions for findings raise `GarrisonError` while the findings are not known."""

    cluster: str
    is_sender: Callable[[], bool]
    """True on the one node that writes the indexes, while it has the states."""
    agent_cells: Callable[[str], Mapping[str, str | None]]
    """`agent_name`, `agent_version` and `agent_host_ip`."""
    finding_revisions: Callable[[], Awaitable[Mapping[str, str] | None]]
    """For each agent with findings, a text that changes with them. None without a feed."""
    findings: Callable[[str], Awaitable[Iterable[Mapping[str, Any]]]]
    """The members `package` and `vulnerability` of each open finding."""
