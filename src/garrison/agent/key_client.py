"""The agent's key: read from client.keys, and requested from an enrollment service.

Source: docs/protocol/agent-channel.md 2.1, 2.7.
"""

from __future__ import annotations

import socket
from pathlib import Path

from garrison.agent.assembly import VERSION, build_enrollment_request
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
    """Obtains the agent's key, from client.keys or by enrollment, and passes it to the session."""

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

    def reload_key(self) -> None:
        """Read the agent's key from client.keys, and pass it to the session."""
        self._log.info("(1410): Reading authentication keys file.")
        try:
            entry = self._store.read_key()
        except StoreError as error:
            self._log.error(str(error))
            entry = None
        commands = self._driver.session.connect_with_loaded_key(entry, self._clock.monotonic())
        self._configuration.apply_encryption_key()
        self._driver.execute_commands(commands)

    async def enroll(self, address: str) -> None:
        """Request an agent key from the enrollment service at `address`, and store the key."""
        self._log.info(f"Requesting a key from server: {address}")
        entry = None
        try:
            request = build_enrollment_request(
                self._configuration.config,
                address,
                host_name=socket.gethostname(),
                version=VERSION,
                key=self._driver.session.entry,
                password=self._read_password(),
                home=self._home,
            )
            entry = await request_key(request, self._log_enrollment_line)
            if entry is not None:
                self._store.write_key(entry)
        except (PeerError, StoreError, UnicodeError) as error:
            self._log.error(str(error))
            entry = None
        self._driver.execute_commands(
            self._driver.session.schedule_connect_or_enrollment_retry(entry, self._clock.monotonic())
        )

    def _log_enrollment_line(self, line: OperatorLine) -> None:
        self._log.write(AgentLogLine(line.level, line.text))

    def _read_password(self) -> str | None:
        path = self._configuration.config.client.enrollment.authorization_pass_path or "etc/authd.pass"
        password = parse_password(read_text(self._home / path) or "")
        self._log.info(
            f"Using password specified on file: {path}" if password else "No authentication password provided"
        )
        return password
