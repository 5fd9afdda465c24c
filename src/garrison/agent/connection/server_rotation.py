"""Rotates through the agent's configured managers, and counts failed connection attempts. Pure."""

from __future__ import annotations

from collections import Counter

from garrison.config.model import ServerConfig

FIRST_ROUND_PAUSE_S = 1.0
"""The pause after every server failed once. It doubles with each round, up to `retry_interval`."""


class ServerRotation:
    """Selects the agent's managers in round-robin order, and computes the backoff between rounds."""

    def __init__(self, servers: tuple[ServerConfig, ...]) -> None:
        self._servers = servers
        self._index = 0
        self.tries = 0
        """Connection attempts to the current server since it was selected, or since its last success."""
        self.failures = 0
        """Failed attempts at all servers since the last success."""
        self._rejections: Counter[ServerConfig] = Counter()

    @property
    def current_server(self) -> ServerConfig:
        return self._servers[self._index]

    @property
    def servers_from_current(self) -> tuple[ServerConfig, ...]:
        """All servers in their order, beginning with the current one."""
        return self._servers[self._index :] + self._servers[: self._index]

    @property
    def current_server_label(self) -> str:
        """The current server as log lines show it: `[10.0.0.1]:1514/tcp`."""
        return f"[{self.current_server.address}]:{self.current_server.port}/{self.current_server.protocol}"

    @property
    def has_reached_max_retries(self) -> bool:
        """True when the current server was tried `max_retries` times."""
        return self.tries >= self.current_server.max_retries

    @property
    def have_all_reached_max_retries(self) -> bool:
        """True if the number of failed connection attempts is a multiple of `max_retries` times the number of servers."""
        return self.failures % (len(self._servers) * self.current_server.max_retries) == 0

    @property
    def backoff_s(self) -> float:
        """The delay before the next connection attempt.

        It is 0 until every server has failed once more, and grows exponentially with each such round.
        """
        rounds, rest = divmod(self.failures, len(self._servers))
        if rest:
            return 0
        return min(FIRST_ROUND_PAUSE_S * (1 << min(rounds - 1, 20)), self.current_server.retry_interval_s)

    def record_key_rejection(self) -> bool:
        """Record that the current server rejected the agent's key.

        Returns True each time another `max_retries` rejections have occurred.
        """
        self._rejections[self.current_server] += 1
        return self._rejections[self.current_server] % self.current_server.max_retries == 0

    def reset(self) -> None:
        """Forget all failed attempts."""
        self.tries = self.failures = 0
        self._rejections.clear()

    def select_next_server(self) -> bool:
        """Select the next server. Returns False if the rotation wrapped around to the first server."""
        self.tries = 0
        self._index = (self._index + 1) % len(self._servers)
        return self._index > 0

    def select_server(self, server: ServerConfig) -> None:
        """Select one of the configured servers."""
        self._index = self._servers.index(server)

    def reconfigure(self, servers: tuple[ServerConfig, ...]) -> bool:
        """Replace the server list. Returns True if the current server is still listed and stays selected."""
        current = self.current_server
        self._servers = servers
        is_kept = current in servers
        self._index = servers.index(current) if is_kept else 0
        return is_kept
