"""Random numbers as an argument, so that tests can pass a seeded generator."""

from __future__ import annotations

import secrets
from typing import Protocol


class Entropy(Protocol):
    """The source of keys, nonces and jitter."""

    def bytes(self, count: int) -> bytes:
        """`count` random bytes."""
        ...

    def below(self, bound: int) -> int:
        """A number in [0, bound)."""
        ...


class SystemEntropy:
    """The generator of the operating system, which is safe for keys."""

    def bytes(self, count: int) -> bytes:
        return secrets.token_bytes(count)

    def below(self, bound: int) -> int:
        return secrets.randbelow(bound)
