"""The SQL schema of the host states. Pure.

Each table T of `tables` has three SQL tables and two views:

    T_content   content, held, shared columns                 `held` counts the present rows with this content
    T_now       agent, key, content, since, own and gauges    the present rows, in the order of (agent, key)
    T_past      the same, and until                           a row was valid for since <= moment < until
    T_rows, T_past_rows                                       both with their shared columns

`agent` is the agent's id as a number, and `key` is an id in `row_keys`. Moments are microseconds since 1970. Each
message has a moment of its own, which is equal on all nodes. The ids of keys and contents differ between nodes.

The FIM tables hold most rows and have no index by content. Their contents name their key instead.
"""

from __future__ import annotations

from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from pathlib import Path

from garrison.hosts.tables import FIM_TABLES, TABLES, ColumnTypes, HostTable

SCHEMA_VERSION = 1
RESTORED = "restored.db"
"""A file of this name beside the store replaces the store."""
SUSPECT = "states.suspect"
"""A reader leaves a file of this name beside the store when it meets damage. The writer then checks the store."""
REPAIRING = "states.repairing"
"""While a file of this name exists, the store is being rebuilt, and readers refuse to answer."""
SECOND = 1_000_000
"""One second as a difference of moments."""
END_OF_TIME = (1 << 63) - 1

_STORED = "coalesce(own_checksum, first_checksum)"
CHECKSUM = f"iif(typeof({_STORED}) = 'blob', lower(hex({_STORED})), {_STORED})"
"""A row's checksum as the agent sent it. A SHA-1 is stored as 20 bytes, any other checksum as text."""

_EPOCH = datetime.fromtimestamp(0, UTC)
_TYPES: dict[type, str] = {str: "TEXT", int: "INTEGER", float: "REAL"}

_COMMON = """
CREATE TABLE progress (log TEXT, sequence INTEGER, moment INTEGER, batches INTEGER, kept_since INTEGER);
INSERT INTO progress VALUES ('', 0, 0, 0, 0);
CREATE TABLE senders (name TEXT PRIMARY KEY, number INTEGER) WITHOUT ROWID;
CREATE TABLE row_keys (id INTEGER PRIMARY KEY, text BLOB UNIQUE);
CREATE TABLE budgets (agent INTEGER PRIMARY KEY, hour INTEGER, rows INTEGER, bytes INTEGER, work INTEGER);
CREATE TABLE host_tables (
    agent INTEGER, name TEXT, rows INTEGER, changed INTEGER, scan_start INTEGER, scan_end INTEGER, erased INTEGER,
    is_filled INTEGER, verified BLOB, highest BLOB, PRIMARY KEY (agent, name)
) WITHOUT ROWID;
CREATE INDEX host_tables_changed ON host_tables (name, changed, rows, erased); -- covers the counts of hosts
"""

SYNCS_SCRIPT = """
CREATE TABLE IF NOT EXISTS syncs (
    agent INTEGER, name TEXT, ended INTEGER, began INTEGER, active INTEGER, rounds INTEGER, request BLOB, digest BLOB,
    first_key BLOB, last_key BLOB, PRIMARY KEY (agent, name, ended)
) WITHOUT ROWID;
CREATE INDEX IF NOT EXISTS syncs_ended ON syncs (ended);
"""
"""See `store.sync_store`. Files of 0.3.0 lack this table, and 0.3.0 ignores it, so it needs no new SCHEMA_VERSION."""

_PER_EXTRA_ZERO, _MAX_EXTRA_ZEROS = 10**9, 5
"""The id of an agent that can connect has three to eight digits."""


def store_path(root: Path) -> Path:
    """Return the file of the host states in a home folder."""
    return root / "queue/hosts/states.db"


def agent_number(identity: str) -> int:
    """Return the number of an agent in the store. `0001` and `001` are different agents, so their numbers differ."""
    number = int(identity)
    return number + max(0, len(identity) - len(f"{number:03d}")) * _PER_EXTRA_ZERO


def format_agent_id(agent: int) -> str:
    """Return an agent's id as the registry writes it; the reverse of `agent_number`."""
    zeros, number = divmod(agent, _PER_EXTRA_ZERO)
    return f"{'0' * zeros}{number:03d}" if zeros <= _MAX_EXTRA_ZEROS else str(agent)


def to_timestamp_us(at: datetime) -> int:
    """Return an aware time as microseconds since 1970."""
    return (at - _EPOCH) // timedelta(microseconds=1)


def from_timestamp_us(moment: int) -> datetime:
    """Return a moment as a time in UTC."""
    return _EPOCH + timedelta(microseconds=moment)


def quote_columns(columns: Iterable[str]) -> str:
    """Return `, "a", "b"`. Some columns are keywords of SQL."""
    return "".join(f', "{name}"' for name in columns)


def schema_script() -> str:
    """Return the statements that make an empty store."""
    tables = "".join(map(_table_script, TABLES.values()))
    return f"BEGIN; {_COMMON} {SYNCS_SCRIPT} {tables} PRAGMA user_version = {SCHEMA_VERSION}; COMMIT;"


def _format_column_definitions(columns: ColumnTypes) -> str:
    return "".join(f', "{name}" {_TYPES[kind]}' for name, kind in columns.items())


def _table_script(table: HostTable) -> str:
    """A row has no checksum of its own while it equals the checksum of its content's first row."""
    name = table.name
    row = "agent INTEGER, key INTEGER, content INTEGER, since INTEGER, changes INTEGER, is_initial INTEGER"
    row += ", own_checksum BLOB" + _format_column_definitions({**table.own, **table.gauges})
    shown = f"agent, key, content, since, changes, is_initial, {CHECKSUM} AS checksum {quote_columns(table.columns)}"
    script = f"""
        CREATE TABLE {name}_content (
            content INTEGER PRIMARY KEY AUTOINCREMENT, held INTEGER, digest BLOB UNIQUE, first_key INTEGER,
            first_checksum BLOB {_format_column_definitions(table.shared)}
        );
        CREATE TABLE {name}_now ({row}, PRIMARY KEY (agent, key)) WITHOUT ROWID;
        CREATE TABLE {name}_past (until INTEGER, {row}, PRIMARY KEY (agent, until, key)) WITHOUT ROWID;
        CREATE VIEW {name}_rows AS SELECT NULL AS until, {shown} FROM {name}_now JOIN {name}_content USING (content);
        CREATE VIEW {name}_past_rows AS SELECT until, {shown} FROM {name}_past JOIN {name}_content USING (content);
        CREATE INDEX {name}_past_content ON {name}_past (content);
    """
    if table not in FIM_TABLES:
        script += f"CREATE INDEX {name}_now_content ON {name}_now (content);"
    return script + "".join(
        f"CREATE INDEX {name}_{column} ON {name}_content ({column});" for column in table.searched
    )
