"""The configured managers in their order, and the one that the agent uses now. Pure."""

from __future__ import annotations

from collections import Counter

from garrison.config.model import ServerConfig

FIRST_ROUND_PAUSE_S = 1.0
"""The pause after every server failed once. It doubles with each round, up to `retry_interval`."""


class ServerRotation:
    """Selects one server after the other."""

    def __init__(self, servers: tuple[ServerConfig, ...]) -> None:
        self._servers = servers
        self._index = 0
        self.tries = 0
        """Connections to the current server since it was selected, or since its last success."""
        self.failures = 0
        """Failed attempts at all servers since the last success."""
        self._rejections: Counter[ServerConfig] = Counter()

    @property
    def current(self) -> ServerConfig:
        return self._servers[self._index]

    @property
    def from_current(self) -> tuple[ServerConfig, ...]:
        """All servers in their order, beginning with the current one."""
        return self._servers[self._index :] + self._servers[: self._index]

    @property
    def shown(self) -> str:
        """The current server as log lines show it: `[10.0.0.1]:1514/tcp`."""
        return f"[{self.current.address}]:{self.current.port}/{self.current.protocol}"

    @property
    def is_exhausted(self) -> bool:
        """True when the current server was tried `max_retries` times."""
        return self.tries >= self.current.max_retries

    @property
    def are_all_exhausted(self) -> bool:
        """True each time that all servers have failed another `max_retries` times."""
        return self.failures % (len(self._servers) * self.current.max_retries) == 0

    @property
    def round_pause_s(self) -> float:
        """The pause before the next server: 0 until all servers have failed in this round."""
        rounds, rest = divmod(self.failures, len(self._servers))
        if rest:
            return 0
        return min(FIRST_ROUND_PAUSE_S * (1 << min(rounds - 1, 20)), self.current.retry_interval_s)

    def count_rejection(self) -> bool:
        """Note that the current server did not accept the key; True after each `max_retries` rejections."""
        self._rejections[self.current] += 1
        return self._rejections[self.current] % self.current.max_retries == 0

    def reset(self) -> None:
        """Forget all failed attempts."""
        self.tries = self.failures = 0
        self._rejections.clear()

    def advance(self) -> bool:
        """Select the next server; False when the list starts again from its beginning."""
        self.tries = 0
        self._index = (self._index + 1) % len(self._servers)
        return self._index > 0

    def select(self, server: ServerConfig) -> None:
        """Select one of the configured servers."""
        self._index = self._servers.index(server)

    def reconfigure(self, servers: tuple[ServerConfig, ...]) -> bool:
        """Use other servers; True when the current one is still among them and stays selected."""
        current = self.current
        self._servers = servers
        is_kept = current in servers
        self._index = servers.index(current) if is_kept else 0
        return is_kept
