"""The agent's key: read from client.keys, and requested from an enrollment service.

Source: docs/protocol/agent-channel.md 2.1, 2.7.
"""

from __future__ import annotations

import socket
from pathlib import Path

from garrison.agent.assembly import VERSION, enrollment_request
from garrison.agent.commands import AgentLogLine
from garrison.agent.config_sync import ConfigurationSync
from garrison.agent.connection.session_driver import AgentSessionDriver
from garrison.agent.enroll import OperatorLine, parse_password
from garrison.agent.enroll_client import request_key
from garrison.agent.log import AgentLog
from garrison.agent.store import AgentStore, read_text
from garrison.core.clock import Clock
from garrison.core.errors import PeerError, StoreError


class KeyClient:
    """Gets keys and reports them to the session."""

    def __init__(
        self,
        home: Path,
        configuration: ConfigurationSync,
        driver: AgentSessionDriver,
        store: AgentStore,
        clock: Clock,
        log: AgentLog,
    ) -> None:
        self._home = home
        self._configuration = configuration
        self._driver = driver
        self._store = store
        self._clock = clock
        self._log = log

    def load(self) -> None:
        """Read client.keys again."""
        self._log.info("(1410): Reading authentication keys file.")
        try:
            entry = self._store.read_key()
        except StoreError as error:
            self._log.error(str(error))
            entry = None
        commands = self._driver.session.key_loaded(entry, self._clock.monotonic())
        self._configuration.use_key()
        self._driver.do(commands)

    async def enroll(self, address: str) -> None:
        """Request a key from the service at `address` and store it."""
        self._log.info(f"Requesting a key from server: {address}")
        entry = None
        try:
            order = enrollment_request(
                self._configuration.config,
                address,
                host_name=socket.gethostname(),
                version=VERSION,
                key=self._driver.session.entry,
                password=self._read_password(),
                home=self._home,
            )
            entry = await request_key(order, self._write)
            if entry is not None:
                self._store.write_key(entry)
        except (PeerError, StoreError, UnicodeError) as error:
            self._log.error(str(error))
            entry = None
        self._driver.do(self._driver.session.enrolled(entry, self._clock.monotonic()))

    def _write(self, line: OperatorLine) -> None:
        self._log.write(AgentLogLine(line.level, line.text))

    def _read_password(self) -> str | None:
        path = self._configuration.config.client.enrollment.authorization_pass_path or "etc/authd.pass"
        password = parse_password(read_text(self._home / path) or "")
        self._log.info(
            f"Using password specified on file: {path}" if password else "No authentication password provided"
        )
        return password
