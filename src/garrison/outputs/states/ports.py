"""The callbacks through which the `wazuh-states-*` indexes get their data from a node.

Agents are identified by ids such as `001`.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any


@dataclass(frozen=True, slots=True, kw_only=True)
class StateSources:
    """The callbacks that supply data for the `wazuh-states-*` indexes.

    The vulnerability callbacks raise `GarrisonError` while the findings are unavailable.
    """

    cluster: str
    is_sender: Callable[[], bool]
    """Returns True on the one node that writes the indexes, once it has the host states."""
    agent_cells: Callable[[str], Mapping[str, str | None]]
    """Returns an agent's `agent_name`, `agent_version` and `agent_host_ip`."""
    finding_revisions: Callable[[], Awaitable[Mapping[str, str] | None]]
    """Returns a revision string for each agent that has vulnerability findings.

    The string changes whenever the findings change. Returns None if there is no vulnerability feed.
    """
    findings: Callable[[str], Awaitable[Iterable[Mapping[str, Any]]]]
    """Returns the `package` and `vulnerability` fields of each open vulnerability finding of an agent."""
