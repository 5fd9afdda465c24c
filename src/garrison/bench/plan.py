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
"""Open files of a process besides its connections."""

AGENTS_PER_SOURCE = 500
"""Managers serve agents by source address."""

MAX_PROCESSES = 64
EVENTS_PER_PROCESS = 20_000
"""Events per second that one process can send in time."""

AGENTS_PER_PROCESS = 15_000
SOURCES = ipaddress.IPv4Address("127.90.0.1")
"""The first source address on loopback, away from the usual addresses of nodes."""


@dataclass(frozen=True, slots=True, kw_only=True)
class LoadLimits:
    """The limits of this computer and user: open files per process, ports per address, cores."""

    files: int
    ports: int
    cores: int


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentSlice:
    """The agents of one process: `first` to `first + count - 1`, in groups of AGENTS_PER_SOURCE for each source address.

    Without sources, the kernel chooses the address.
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


def distribute_agents(
    agents: int, limits: LoadLimits, managers: Sequence[str], *, events_per_s: float = 0.0, processes: int = 0
) -> tuple[AgentSlice, ...]:
    """Return the agents of each process. Raises `Refused` with the exceeded limit and a solution.

    `processes` 0 means as few as the limits and the rate allow.
    """
    of_process = limits.files - RESERVED_FILES
    if of_process < 1:
        raise Refused(f"a process may open {limits.files} files, too few for any agent: raise ulimit -n")
    minimum = max(1, -(-agents // of_process))
    wanted = max(minimum, -(-agents // AGENTS_PER_PROCESS), round(events_per_s / EVENTS_PER_PROCESS + 0.49))
    if processes and processes < minimum:
        raise Refused(
            f"{agents} agents need {minimum} processes, as each may open {limits.files} files: "
            f"give --processes {minimum} or more, or raise ulimit -n"
        )
    count = processes or wanted
    if count > MAX_PROCESSES:
        raise Refused(
            f"{agents} agents would need {count} processes of at most {of_process} connections; "
            f"{MAX_PROCESSES} is the maximum: raise ulimit -n (now {limits.files})"
        )
    count = max(1, min(count, agents))
    return tuple(_build_agent_slice(number, agents, count, limits, managers) for number in range(count))


def _build_agent_slice(
    number: int, agents: int, processes: int, limits: LoadLimits, managers: Sequence[str]
) -> AgentSlice:
    first, last = number * agents // processes, (number + 1) * agents // processes
    if not all(map(is_loopback, managers)):
        if agents > limits.ports:
            raise Refused(
                f"{agents} connections to another host need as many ports of this one, which has {limits.ports} "
                "(net.ipv4.ip_local_port_range): widen the range, or run the benchmark on the manager's machine"
            )
        return AgentSlice(number=number, first=first, count=last - first, sources=())
    if limits.ports < AGENTS_PER_SOURCE:
        raise Refused(f"an address has only {limits.ports} ports here: widen net.ipv4.ip_local_port_range")
    needed = -(-(last - first) // AGENTS_PER_SOURCE) if last > first else 1
    base = SOURCES + number * 256
    return AgentSlice(
        number=number,
        first=first,
        count=last - first,
        sources=tuple(str(base + place) for place in range(needed)),
    )


def count_due_events(target: float, done: int, behind: int) -> int:
    """Return how many events are due now: `target` should have been sent, `done` were.

    Returns at most `behind`, so that a delayed process sends more slowly instead of a burst.
    """
    return max(0, min(int(target) - done, behind))
