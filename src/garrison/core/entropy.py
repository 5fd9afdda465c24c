"""An injectable source of randomness, so that tests can pass a seeded generator."""

from __future__ import annotations

import secrets
from typing import Protocol


class Entropy(Protocol):
    """The source of randomness for keys, nonces and jitter."""

    def bytes(self, count: int) -> bytes:
        """Return `count` random bytes."""
        ...

    def below(self, bound: int) -> int:
        """Return a random integer from 0 up to, but not including, `bound`."""
        ...


class SystemEntropy:
    """The operating system's random generator, which is safe for cryptographic keys."""

    def bytes(self, count: int) -> bytes:
        return secrets.token_bytes(count)

    def below(self, bound: int) -> int:
        return secrets.randbelow(bound)
