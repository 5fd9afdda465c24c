"""The SQL schema of the host states. Pure.

Each table T of `tables` has three SQL tables and two views:

    T_content   content, held, shared columns                 `held` counts the present rows with this content
    T_now       agent, key, content, since, own and gauges    the present rows, in the order of (agent, key)
    T_past      the same, and until                           a row was valid for since <= moment < until
    T_rows, T_past_rows                                       both with their shared columns

`agent` is the agent's id as a number, or the number of a node's own host. `key` is an id in `row_keys`.
Timestamps (moments) are microseconds since 1970. Each message has a unique timestamp, which is the same on all nodes.
The ids of keys and contents differ between nodes.

The FIM tables hold most rows and have no index by content. Instead, each of their content rows stores its row key.
"""

from __future__ import annotations

import hashlib
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from pathlib import Path

from garrison.hosts.tables import FIM_TABLES, TABLES, ColumnTypes, HostTable

SCHEMA_VERSION = 1
RESTORED_FILE = "restored.db"
"""Name of a restored database file.

If this file exists beside the host state store, the node replaces the store with it.
"""
SUSPECT_MARKER = "states.suspect"
"""Name of the marker file that a reader creates when it finds corruption.

The marker makes the writer process check the store.
"""
REPAIRING_MARKER = "states.repairing"
"""Name of the marker file that exists while the store is being rebuilt. Readers refuse queries during that time."""
SECOND = 1_000_000
"""One second in microseconds, the unit of all timestamps in the store."""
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
"""SQL that creates the table of synchronizations (`store.sync_store`)."""

_PER_EXTRA_ZERO, _MAX_EXTRA_ZEROS = 10**9, 5
"""The id of an agent that can connect has three to eight digits."""

FIRST_NODE_HOST = 10**15
"""The own hosts of nodes have numbers of 16 digits, which no agent has and which JavaScript still reads exactly."""


def derive_node_host_id(node: str) -> str:
    """Return the id under which the store has the states of a node's own host. Each node is agent 000 for itself."""
    return str(FIRST_NODE_HOST + int.from_bytes(hashlib.sha256(node.encode()).digest()[:8]) % FIRST_NODE_HOST)


def is_node_host_id(agent_id: str) -> bool:
    """Return True for an id that `derive_node_host_id` could have made."""
    return len(agent_id) == len(str(FIRST_NODE_HOST)) and agent_id.startswith("1")


def find_node_of_host(agent_id: str, nodes: Iterable[str]) -> str:
    """Return the one of `nodes` whose own host has this id, or an empty string."""
    return next((node for node in nodes if derive_node_host_id(node) == agent_id), "")


def store_path(root: Path) -> Path:
    """Return the path of the SQLite file with the host states, below the home folder `root`."""
    return root / "queue/hosts/states.db"


def agent_id_to_number(agent_id: str) -> int:
    """Convert an agent id to the integer that the store uses.

    `0001` and `001` are different agents, so their numbers differ.
    """
    number = int(agent_id)
    return number + max(0, len(agent_id) - len(f"{number:03d}")) * _PER_EXTRA_ZERO


def format_agent_id(agent: int) -> str:
    """Convert the store's integer for an agent back to the zero-padded agent id, such as `001`."""
    zeros, number = divmod(agent, _PER_EXTRA_ZERO)
    return f"{'0' * zeros}{number:03d}" if zeros <= _MAX_EXTRA_ZEROS else str(agent)


def to_timestamp_us(when: datetime) -> int:
    """Convert a timezone-aware datetime to microseconds since 1970."""
    return (when - _EPOCH) // timedelta(microseconds=1)


def from_timestamp_us(timestamp_us: int) -> datetime:
    """Convert microseconds since 1970 to a UTC datetime."""
    return _EPOCH + timedelta(microseconds=timestamp_us)


def quote_columns(columns: Iterable[str]) -> str:
    """Return the column names quoted for SQL, each after a comma: `, "a", "b"`. Some column names are SQL keywords."""
    return "".join(f', "{name}"' for name in columns)


def schema_script() -> str:
    """Return the SQL script that creates an empty store."""
    tables = "".join(map(_build_create_table_script, TABLES.values()))
    return f"BEGIN; {_COMMON} {SYNCS_SCRIPT} {tables} PRAGMA user_version = {SCHEMA_VERSION}; COMMIT;"


def _format_column_definitions(columns: ColumnTypes) -> str:
    return "".join(f', "{name}" {_TYPES[kind]}' for name, kind in columns.items())


def _build_create_table_script(table: HostTable) -> str:
    """Return the SQL that creates the tables, views and indexes for one host table.

    A row stores its own checksum only if that differs from the checksum stored with its shared content.
    """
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
