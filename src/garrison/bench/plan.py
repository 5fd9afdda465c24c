"""Distributes the simulated agents over processes, source addresses and ports. Pure.

    60,000 agents, 20,000 files per process, 28,232 ports per address
        -> 4 processes of 15,000 agents, each with 30 addresses of 500 agents

A connection needs an open file in its process and a port of its source address. On loopback, every address of 127.0.0.0/8
can be used, so there are always enough ports. Connections to another host have a single source address.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence
from dataclasses import dataclass

from garrison.core.errors import Refused

RESERVED_FILES = 128
"""The number of file descriptors that each load process reserves for purposes other than agent connections."""

AGENTS_PER_SOURCE = 500
"""Number of simulated agents that share one source IP address.

Managers group the agents that they serve by source address.
"""

MAX_PROCESSES = 64
EVENTS_PER_PROCESS = 20_000
"""The number of events per second that one load process can send without falling behind."""

AGENTS_PER_PROCESS = 15_000
FIRST_SOURCE_ADDRESS = ipaddress.IPv4Address("127.90.0.1")
"""The first loopback address that simulated agents connect from. It lies outside the addresses that nodes usually use."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadLimits:
    """The limits of this computer and user: open files per process, ports per address, cores."""

    files: int
    ports: int
    cores: int


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentSlice:
    """The range of simulated agents that one load process runs: `count` agents, starting at index `first`.

    Each address in `sources` is used by `AGENTS_PER_SOURCE` agents.

    If `sources` is empty, the kernel chooses the source address.
    """

    number: int
    first: int
    count: int
    sources: tuple[str, ...]


def is_loopback(address: str) -> bool:
    """Return True for a loopback address; False for others and for host names."""
    try:
        return ipaddress.ip_address(address).is_loopback
    except ValueError:
        return False


def distribute_agents_over_processes(
    agent_count: int,
    limits: LoadLimits,
    manager_addresses: Sequence[str],
    *,
    events_per_s: float = 0.0,
    process_count: int = 0,
) -> tuple[AgentSlice, ...]:
    """Split the simulated agents among load processes, and return each process's range of agents and source addresses.

    If a limit is exceeded, raise `Refused` naming the limit and a remedy.

    If `process_count` is 0, use the fewest processes that the limits and the event rate allow.
    """
    connections_per_process = limits.files - RESERVED_FILES
    if connections_per_process < 1:
        raise Refused(f"a process may open {limits.files} files, too few for any agent: raise ulimit -n")
    minimum = max(1, -(-agent_count // connections_per_process))
    default_count = max(
        minimum, -(-agent_count // AGENTS_PER_PROCESS), round(events_per_s / EVENTS_PER_PROCESS + 0.49)
    )
    if process_count and process_count < minimum:
        raise Refused(
            f"{agent_count} agents need {minimum} processes, as each may open {limits.files} files: "
            f"give --processes {minimum} or more, or raise ulimit -n"
        )
    count = process_count or default_count
    if count > MAX_PROCESSES:
        raise Refused(
            f"{agent_count} agents would need {count} processes of at most {connections_per_process} connections; "
            f"{MAX_PROCESSES} is the maximum: raise ulimit -n (now {limits.files})"
        )
    count = max(1, min(count, agent_count))
    return tuple(
        _build_agent_slice(number, agent_count, count, limits, manager_addresses) for number in range(count)
    )


def _build_agent_slice(
    process_index: int,
    agent_count: int,
    process_count: int,
    limits: LoadLimits,
    manager_addresses: Sequence[str],
) -> AgentSlice:
    first, last = (
        process_index * agent_count // process_count,
        (process_index + 1) * agent_count // process_count,
    )
    if not all(map(is_loopback, manager_addresses)):
        if agent_count > limits.ports:
            raise Refused(
                f"{agent_count} connections to another host need as many ports of this one, which has {limits.ports} "
                "(net.ipv4.ip_local_port_range): widen the range, or run the benchmark on the manager's machine"
            )
        return AgentSlice(number=process_index, first=first, count=last - first, sources=())
    if limits.ports < AGENTS_PER_SOURCE:
        raise Refused(f"an address has only {limits.ports} ports here: widen net.ipv4.ip_local_port_range")
    needed = -(-(last - first) // AGENTS_PER_SOURCE) if last > first else 1
    base = FIRST_SOURCE_ADDRESS + process_index * 256
    return AgentSlice(
        number=process_index,
        first=first,
        count=last - first,
        sources=tuple(str(base + offset) for offset in range(needed)),
    )


def count_due_events(expected_total: float, sent: int, max_burst: int) -> int:
    """Return how many events to send now.

    `expected_total` events should have been sent by now, and `sent` events have been sent.

    The result is capped at `max_burst`, so that a delayed process does not send its whole backlog at once.
    """
    return max(0, min(int(expected_total) - sent, max_burst))
