"""Finds faults in the groups' `agent.conf` files that were edited on the master's disk.

The API refuses a faulty file before it is written. An edited file is shared unchanged, and agents reject its faulty
parts.
"""

from __future__ import annotations

import asyncio
import logging
import os
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from garrison.api.http.settings_reader import load_command_rules
from garrison.config import agent_conf
from garrison.config.home import Home
from garrison.config.reader import load_text
from garrison.core.errors import ConfigError

CHECK_EVERY_S = 10.0

MAX_SHOWN = 5
"""Files that are named one by one."""

log = logging.getLogger(__name__)


class GroupFaults:
    """The faults in the configurations of all groups, on the master only."""

    def __init__(self, home: Home, is_master: Callable[[], bool]) -> None:
        self._home = home
        self._is_master = is_master
        self._known: dict[Path, tuple[tuple[int, int, int], str]] = {}

    def problems(self) -> list[str]:
        """Return one text for each of the first faulty files, and a count of the others."""
        faults = [fault for _, fault in self._known.values() if fault]
        more = [f"{len(faults) - MAX_SHOWN} more groups have faults: run garrison check-config"]
        return faults if len(faults) <= MAX_SHOWN else faults[:MAX_SHOWN] + more

    async def check(self) -> None:
        """Check the files that changed since the last check."""
        self._known = await asyncio.to_thread(self._scan_config_files) if self._is_master() else {}

    def _scan_config_files(self) -> dict[Path, tuple[tuple[int, int, int], str]]:
        checked_files, rules = {}, load_command_rules(self._home.root)
        for path in sorted(self._home.shared.glob("*/agent.conf")):
            try:
                status = os.stat(path)
            except OSError:
                continue
            signature = (status.st_ino, status.st_size, status.st_mtime_ns)
            known = self._known.get(path)
            if known is None or known[0] != signature:
                known = (signature, self._validate_file(path, rules))
                if known[1]:
                    log.error("%s", known[1])
            checked_files[path] = known
        return checked_files

    def _validate_file(self, path: Path, rules: Mapping[str, Any]) -> str:
        shown = str(path.relative_to(self._home.root))
        try:
            agent_conf.check(load_text(path), shown, rules)
        except ConfigError as error:
            first = next(fault for fault in error.faults if not fault.is_warning)
            return f"the configuration of a group has a fault: {first}"
        return ""
