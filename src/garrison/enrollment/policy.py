"""Checks of an enrollment that need more than its request line. Pure.

`wire.enroll_line` reads the line (rows 1 to 10 of the table in docs/protocol/agent-channel.md 2.3). The registry decides
whether the new agent may replace one with the same name or address (rows 12 and 14).
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable

from garrison.wire.address import host_prefix, normalize_source
from garrison.wire.enroll_line import SOURCE, EnrollRequest
from garrison.wire.names import MAX_GROUPS, EnrollRefusal

NO_MASTER = "Cannot comunicate with master"
"""The registry cannot be reached. Agents know this text with its spelling mistake."""

TOO_MANY_WRONG = "Too many wrong passwords from this address"

MAX_WRONG_PASSWORDS = 30
"""Wrong passwords after which an address is refused for a while. A whole site may share that address."""

NEXT_TRY_S = 2.0
"""An attacker has 43,000 tries a day."""

MAX_GUESSING_SOURCES = 4096
"""Addresses that are remembered, 100 bytes each; the oldest is forgotten first."""


def check_groups_exist(request: EnrollRequest, group_exists: Callable[[str], bool]) -> None:
    """Refuses groups without a folder, and too many groups (row 11)."""
    for group in request.groups:
        if not group_exists(group):
            raise EnrollRefusal(f"Invalid group: {group}")
    if len(request.groups) > MAX_GROUPS:
        raise EnrollRefusal(f"Maximum multigroup reached: Limit is {MAX_GROUPS}")


def choose_agent_address(request: EnrollRequest, source: str, *, use_source_ip: bool) -> str:
    """The address of the new agent: the requested one, the source address, or `any`."""
    if request.ip == SOURCE or (request.ip is None and use_source_ip):
        return normalize_source(source)
    return request.ip or "any"


class WrongPasswords:
    """Counts the wrong passwords of each source: an IPv4 address or an IPv6 network of 64 bits.

    A source without tries is refused, even with the right password, until it gets a new try.
    """

    def __init__(self, max_sources: int = MAX_GUESSING_SOURCES) -> None:
        self._max_sources = max_sources
        self._used: OrderedDict[str, tuple[float, float]] = OrderedDict()
        """Source -> number of used tries and the time of that count. One try returns every `NEXT_TRY_S`."""

    def __len__(self) -> int:
        return len(self._used)

    def may_try(self, source: str, now: float) -> bool:
        """True while the source has a try left."""
        return self._current_count(host_prefix(source), now) <= MAX_WRONG_PASSWORDS - 1

    def note(self, source: str, now: float) -> None:
        """Counts a wrong password."""
        key = host_prefix(source)
        self._used[key] = (self._current_count(key, now) + 1, now)
        self._used.move_to_end(key)
        if len(self._used) > self._max_sources:
            self._used.popitem(last=False)

    def _current_count(self, key: str, now: float) -> float:
        count, since = self._used.get(key, (0.0, now))
        return max(0.0, count - (now - since) / NEXT_TRY_S)
