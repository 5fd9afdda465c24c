"""Bounds the open connections of a port. Pure. Source: security class T4."""

from __future__ import annotations

from collections import Counter


class ConnectionLimit:
    """Counts open connections in total and per address, and refuses those above the limits."""

    def __init__(self, max_count: int, max_per_address: int) -> None:
        self._max_count = max_count
        self._max_per_address = max_per_address
        self._count = 0
        self._by_address: Counter[str] = Counter()
        self.refused = 0

    def acquire(self, address: str) -> bool:
        """Count a new connection from the address. Return False, without counting it, if a limit is reached."""
        if self._count >= self._max_count or self._by_address[address] >= self._max_per_address:
            self.refused += 1
            return False
        self._by_address[address] += 1
        self._count += 1
        return True

    def release(self, address: str) -> None:
        """Release one connection of the address."""
        self._count -= address in self._by_address
        self._by_address[address] -= 1
        if self._by_address[address] <= 0:
            del self._by_address[address]

    def open_count(self) -> int:
        """Number of connections that are open now."""
        return self._count
