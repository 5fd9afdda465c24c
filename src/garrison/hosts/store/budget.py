"""The limits of one agent in the store. Pure.

A budget follows the moments of the log, so that all nodes refuse the same messages.
"""

from __future__ import annotations

from msgspec import Struct

from garrison.core.errors import PeerError
from garrison.hosts.schema import SECOND
from garrison.hosts.tables import PORTS, PROCESSES, HostTable

MAX_ROWS = 300_000
"""Present rows of an agent."""
ROW_KEY_BYTES = 256
"""A row with a longer key counts as several rows, because a repair holds all keys in memory."""
MAX_DAILY_BYTES = 128 << 20
"""Messages that change rows, in a day."""
MAX_HOURLY_WORK = 3_000_000
"""Rows that integrity checks read in an hour."""


class AgentBudget(Struct):
    """An agent's present rows, its bytes of the day, and its work of the hour."""

    hour: int = 0
    rows: int = 0
    size_bytes: int = 0
    work: int = 0

    def renew(self, moment: int) -> None:
        """Forget the use of past hours and days."""
        hour = moment // (3600 * SECOND)
        if hour // 24 != self.hour // 24:
            self.size_bytes = 0
        if hour != self.hour:
            self.hour, self.work = hour, 0

    def charge_change(self, table: HostTable, size_bytes: int, is_new: bool) -> None:
        """Count a change; `PeerError` beyond the limits. Ports and processes leave half of the bytes to the others."""
        limit = MAX_DAILY_BYTES // 2 if table is PORTS or table is PROCESSES else MAX_DAILY_BYTES
        if self.size_bytes >= limit:
            raise PeerError(f"its changes of today have reached {limit >> 20} MB")
        if is_new and self.rows >= MAX_ROWS:
            raise PeerError(f"it has reached {MAX_ROWS} rows")
        self.size_bytes += size_bytes

    def charge_rows_read(self, rows: int) -> None:
        """Count rows that are read; `PeerError` beyond the limit."""
        if self.work >= MAX_HOURLY_WORK:
            raise PeerError(f"its integrity checks of this hour have read {MAX_HOURLY_WORK} rows")
        self.work += rows
