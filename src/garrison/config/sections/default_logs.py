"""Chooses the logs that a new agent monitors when its operator names none. Pure.

Distributions have different names for the same log, so the first existing file of each group in SYSTEM_LOGS is used. A
host without these files keeps its logs in the systemd journal. Without a journal the agent monitors the first name of
each group, because the files may appear later.
"""

from __future__ import annotations

from collections.abc import Callable

SYSTEM_LOGS = (("/var/log/auth.log", "/var/log/secure"), ("/var/log/syslog", "/var/log/messages"))
OTHER_LOGS = ("/var/log/audit/audit.log", "/var/log/dpkg.log")
JOURNALS = ("/var/log/journal", "/run/log/journal")
JOURNALD = "journald"
"""The log format and the location of the systemd journal."""


def choose_default_logs(path_exists: Callable[[str], bool]) -> tuple[str, ...]:
    """Return the log files that a new agent monitors by default. The entry JOURNALD means the systemd journal."""
    system = tuple(path for names in SYSTEM_LOGS if (path := next(filter(path_exists, names), "")))
    if not system:
        has_journal = any(map(path_exists, JOURNALS))
        system = (JOURNALD,) if has_journal else tuple(names[0] for names in SYSTEM_LOGS)
    return system + tuple(filter(path_exists, OTHER_LOGS))
