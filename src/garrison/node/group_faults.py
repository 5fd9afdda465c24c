"""Finds errors in the groups' `agent.conf` files that were edited on the master's disk.

The API refuses an invalid file before it is written. An edited file is shared unchanged, and agents reject its invalid
parts.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from garrison.api.http.settings_reader import load_remote_command_policy
from garrison.config import agent_conf
from garrison.config.home import Home
from garrison.config.reader import read_config_file_text
from garrison.core.errors import ConfigError

GROUP_CHECK_INTERVAL_S = 10.0

MAX_SHOWN = 5
"""Maximum number of invalid files that the status lists individually."""

log = logging.getLogger(__name__)


class GroupConfigChecker:
    """Validates the `agent.conf` files of all agent groups and reports their errors, on the master only."""

    def __init__(self, home: Home, is_master: Callable[[], bool]) -> None:
        self._home = home
        self._is_master = is_master
        self._known: dict[Path, tuple[tuple[int, int, int], str]] = {}

    def problems(self) -> list[str]:
        """Return a status message for each invalid `agent.conf` file.

        After `MAX_SHOWN` messages, a final message counts the remaining invalid files.
        """
        errors = [error for _, error in self._known.values() if error]
        more = [f"{len(errors) - MAX_SHOWN} more groups have faults: run garrison check-config"]
        return errors if len(errors) <= MAX_SHOWN else errors[:MAX_SHOWN] + more

    async def validate_changed_agent_conf_files(self) -> None:
        """Validate the groups' `agent.conf` files that changed since the last call, and store their errors for the
        status.

        Only the master does this.
        """
        self._known = await asyncio.to_thread(self._scan_config_files) if self._is_master() else {}

    def _scan_config_files(self) -> dict[Path, tuple[tuple[int, int, int], str]]:
        checked_files, rules = {}, load_remote_command_policy(self._home.root)
        for path in sorted(self._home.shared.glob("*/agent.conf")):
            try:
                status = os.stat(path)
            except OSError:
                continue
            signature = (status.st_ino, status.st_size, status.st_mtime_ns)
            cached = self._known.get(path)
            if cached is None or cached[0] != signature:
                cached = (signature, self._find_agent_conf_error(path, rules))
                if cached[1]:
                    log.error("%s", cached[1])
            checked_files[path] = cached
        return checked_files

    def _find_agent_conf_error(self, path: Path, command_policy: Mapping[str, Any]) -> str:
        shown = str(path.relative_to(self._home.root))
        try:
            agent_conf.validate_agent_conf(read_config_file_text(path), shown, command_policy)
        except ConfigError as error:
            first = next(diagnostic for diagnostic in error.faults if not diagnostic.is_warning)
            return f"the configuration of a group has a fault: {first}"
        return ""
