"""Log lines for tests that need an alert of the starter ruleset."""

from __future__ import annotations

from ipaddress import IPv4Address
from itertools import count

_NUMBERS = count()


def bad_login(user: str) -> bytes:
    """Return a syslog line that raises one alert. Each line has a new source address, so no rule throttles it."""
    source = IPv4Address("10.0.0.0") + next(_NUMBERS)
    return f"<38>Dec 10 06:55:46 gate sshd[7]: Invalid user {user} from {source}".encode()
