"""The quotas of one agent in the host state store. Pure.

Quota periods use the timestamps in the replicated log instead of the local clock, so that all nodes refuse the same
messages.
"""

from __future__ import annotations

from msgspec import Struct

from garrison.core.errors import PeerError
from garrison.hosts.schema import SECOND
from garrison.hosts.tables import PORTS, PROCESSES, HostTable

MAX_ROWS = 300_000
"""Maximum number of present rows of one agent."""
ROW_KEY_BYTES = 256
"""Key length above which a row counts as several rows toward the quota.

Long keys cost more because a resynchronization holds all keys in memory.
"""
MAX_DAILY_BYTES = 128 << 20
"""Maximum size of the row-changing messages of one agent in a day."""
MAX_HOURLY_WORK = 3_000_000
"""Maximum number of rows that one agent's integrity checks may read in an hour."""


class AgentBudget(Struct):
    """One agent's quota usage.

    It counts the agent's current rows, the bytes of today's changes, and the rows that integrity checks read in this
    hour.
    """

    hour: int = 0
    rows: int = 0
    size_bytes: int = 0
    work: int = 0

    def reset_expired_counters(self, timestamp_us: int) -> None:
        """Reset the hourly and daily quota counters if `timestamp_us` lies in a new hour or day."""
        hour = timestamp_us // (3600 * SECOND)
        if hour // 24 != self.hour // 24:
            self.size_bytes = 0
        if hour != self.hour:
            self.hour, self.work = hour, 0

    def charge_change(self, table: HostTable, size_bytes: int, is_new_row: bool) -> None:
        """Charge a row change to the agent's quota; raise `PeerError` if the quota is used up.

        Changes to ports and processes are refused once half of the daily byte quota is used.
        """
        limit = MAX_DAILY_BYTES // 2 if table is PORTS or table is PROCESSES else MAX_DAILY_BYTES
        if self.size_bytes >= limit:
            raise PeerError(f"its changes of today have reached {limit >> 20} MB")
        if is_new_row and self.rows >= MAX_ROWS:
            raise PeerError(f"it has reached {MAX_ROWS} rows")
        self.size_bytes += size_bytes

    def charge_rows_read(self, rows: int) -> None:
        """Charge the rows that an integrity check reads to the hourly quota; raise `PeerError` if the quota is used
        up.
        """
        if self.work >= MAX_HOURLY_WORK:
            raise PeerError(f"its integrity checks of this hour have read {MAX_HOURLY_WORK} rows")
        self.work += rows
