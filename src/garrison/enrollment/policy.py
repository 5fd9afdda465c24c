"""Enrollment checks that need more than the request line: groups, the agent's address and password throttling. Pure.

`wire.enroll_line` reads the line (rows 1 to 10 of the table in docs/protocol/agent-channel.md 2.3). The registry decides
whether the new agent may replace one with the same name or address (rows 12 and 14).
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable

from garrison.wire.address import host_identifying_ip_prefix, normalize_source_address
from garrison.wire.enroll_line import SOURCE, EnrollRequest
from garrison.wire.names import MAX_GROUPS, EnrollRefusal

NO_MASTER = "Cannot comunicate with master"
"""The refusal sent when the agent registry cannot be reached. Agents expect this text, including its spelling mistake."""

TOO_MANY_WRONG_PASSWORDS = "Too many wrong passwords from this address"

MAX_WRONG_PASSWORDS = 30
"""Wrong passwords after which an address is refused for a while. A whole site may share that address."""

ATTEMPT_REFILL_S = 2.0
"""Time after which a source address regains one password attempt.

This limits an attacker to about 43,000 attempts a day.
"""

MAX_GUESSING_SOURCES = 4096
"""Maximum number of source addresses whose wrong passwords are counted, at 100 bytes each.

The oldest is dropped first.
"""


def validate_requested_groups(request: EnrollRequest, group_exists: Callable[[str], bool]) -> None:
    """Raise `EnrollRefusal` if the enrollment request names an unknown group or too many groups.

    Source: docs/protocol/agent-channel.md 2.3, row 11.
    """
    for group in request.groups:
        if not group_exists(group):
            raise EnrollRefusal(f"Invalid group: {group}")
    if len(request.groups) > MAX_GROUPS:
        raise EnrollRefusal(f"Maximum multigroup reached: Limit is {MAX_GROUPS}")


def choose_agent_address(request: EnrollRequest, source_ip: str, *, use_source_ip: bool) -> str:
    """Return the IP address to register for the new agent: the requested address, the source address, or `any`."""
    if request.ip == SOURCE or (request.ip is None and use_source_ip):
        return normalize_source_address(source_ip)
    return request.ip or "any"


class PasswordThrottle:
    """Counts the wrong passwords of each source: an IPv4 address or an IPv6 network of 64 bits.

    A source with no attempts left is refused, even with the right password, until it regains an attempt.
    """

    def __init__(self, max_sources: int = MAX_GUESSING_SOURCES) -> None:
        self._max_sources = max_sources
        self._used_attempts: OrderedDict[str, tuple[float, float]] = OrderedDict()
        """Maps each source to its number of used attempts and the time of that count.

        One attempt is regained every `ATTEMPT_REFILL_S`.
        """

    def __len__(self) -> int:
        return len(self._used_attempts)

    def has_attempts_left(self, source: str, now: float) -> bool:
        """Return True if the source address has a password attempt left."""
        return self._count_used_attempts(host_identifying_ip_prefix(source), now) <= MAX_WRONG_PASSWORDS - 1

    def record_wrong_password(self, source: str, now: float) -> None:
        """Count one wrong password from the source address."""
        key = host_identifying_ip_prefix(source)
        self._used_attempts[key] = (self._count_used_attempts(key, now) + 1, now)
        self._used_attempts.move_to_end(key)
        if len(self._used_attempts) > self._max_sources:
            self._used_attempts.popitem(last=False)

    def _count_used_attempts(self, source_prefix: str, now: float) -> float:
        count, since = self._used_attempts.get(source_prefix, (0.0, now))
        return max(0.0, count - (now - since) / ATTEMPT_REFILL_S)
