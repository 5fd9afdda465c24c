"""Opens and copies the file of the host states, and deletes old history."""

from __future__ import annotations

import sqlite3
from contextlib import closing, suppress
from pathlib import Path

from garrison.core.errors import StoreError
from garrison.hosts.reader import connect_readonly
from garrison.hosts.schema import REPAIRING_MARKER, SCHEMA_VERSION, SYNCS_SCRIPT, schema_script
from garrison.hosts.tables import FIM_TABLES, TABLES

CACHE_KIB = 64 << 10
"""Size of SQLite's page cache."""
CHECKPOINT_PAGES = 16_000
"""Pages of SQLite's write-ahead log before a checkpoint: about 65 MB."""

PRUNE_STEPS = (*TABLES, "row_keys")
"""The steps of deleting old history. Each step is a separate batch, so that agents get their responses in between."""


def open_store(path: Path) -> sqlite3.Connection:
    """Open the SQLite store for writing, and create it atomically if it is missing.

    Raises `StoreError` if the file has another schema version.

    Commits are not synced to disk, because lost batches can be replayed from the cluster's log.
    """
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True, mode=0o750)
        fresh = path.with_suffix(".new")
        for stale_file in (fresh, Path(f"{path}-wal"), Path(f"{path}-shm")):
            stale_file.unlink(missing_ok=True)
        with closing(sqlite3.connect(fresh)) as db:
            db.executescript(f"PRAGMA journal_mode = OFF; {schema_script()} PRAGMA journal_mode = WAL;")
        fresh.rename(path)
    db = sqlite3.connect(path, isolation_level=None, cached_statements=512)
    try:
        _require_current_schema_version(db, path)
        db.executescript(
            f"PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; PRAGMA cache_size = -{CACHE_KIB};"
            f"PRAGMA wal_autocheckpoint = {CHECKPOINT_PAGES}; PRAGMA journal_size_limit = {CHECKPOINT_PAGES * 8192};"
            f"PRAGMA secure_delete = OFF; {SYNCS_SCRIPT}"
        )
    except (sqlite3.Error, StoreError):
        db.close()
        raise
    return db


def _require_current_schema_version(db: sqlite3.Connection, path: Path) -> None:
    (version,) = db.execute("PRAGMA user_version").fetchone()
    if version != SCHEMA_VERSION:
        raise StoreError(
            str(path), f"it has format {version}, but this release reads format {SCHEMA_VERSION}"
        )


def copy_store(source: Path, target: Path) -> None:
    """Write a verified copy of a store, which may be in use, to `target` atomically. Raises `StoreError` on failure."""
    partial = target.with_name(target.name + ".part")
    try:
        partial.unlink(missing_ok=True)
        partial.touch(0o600)
        with closing(connect_readonly(source)) as db, closing(sqlite3.connect(partial)) as copy:
            db.backup(copy)
            copy.execute("PRAGMA journal_mode = DELETE")
            _require_intact_store(copy, source)
        partial.replace(target)
    except (sqlite3.Error, OSError) as error:
        raise StoreError(str(source), f"it cannot be copied to {target}: {error}") from error
    finally:
        with suppress(OSError):
            partial.unlink()


def replace_store(db: sqlite3.Connection, source: Path) -> None:
    """Replace the contents of the open database `db` with those of the SQLite file `source`, in one transaction.

    Raises `StoreError` on failure. The file `source` is always deleted.
    """
    try:
        with closing(connect_readonly(source)) as other:
            _require_intact_store(other, source)
            other.backup(db)
    except sqlite3.Error as error:
        raise StoreError(str(source), f"it cannot replace the store: {error}") from error
    finally:
        source.unlink(missing_ok=True)
    db.executescript(f"{SYNCS_SCRIPT} PRAGMA wal_checkpoint(TRUNCATE);")


def find_sqlite_corruption(path: Path) -> str:
    """Run SQLite's integrity check on the store, and return the first problem, or "" if the file is intact."""
    with closing(connect_readonly(path)) as db:
        verdict = str(db.execute("PRAGMA integrity_check(1)").fetchone()[0])
    return "" if verdict == "ok" else " ".join(verdict.split())


def quarantine_damaged_store(path: Path) -> Path:
    """Rename a damaged store and return its new path. Readers raise an error until the node has rebuilt the store."""
    path.with_name(REPAIRING_MARKER).touch()
    return path.replace(path.with_suffix(".damaged"))


def _require_intact_store(db: sqlite3.Connection, path: Path) -> None:
    _require_current_schema_version(db, path)
    if (verdict := db.execute("PRAGMA quick_check(1)").fetchone()[0]) != "ok":
        raise StoreError(str(path), f"it is damaged: {verdict}")


def prune_history(db: sqlite3.Connection, prune_step: str, cutoff_us: int) -> None:
    """Run one step of deleting the host history that ended before `cutoff_us`.

    `prune_step` names the table to prune; the step `row_keys` deletes unused row keys and old metadata.
    """
    db.execute("UPDATE progress SET kept_since = max(kept_since, ?)", (cutoff_us,))
    if prune_step in TABLES:
        hosts = f"SELECT agent FROM host_tables WHERE name = '{prune_step}'"
        db.execute(f"DELETE FROM {prune_step}_past WHERE agent IN ({hosts}) AND until <= ?", (cutoff_us,))
        db.execute(
            f"DELETE FROM {prune_step}_content WHERE held = 0"
            f" AND NOT EXISTS (SELECT 1 FROM {prune_step}_past WHERE content = {prune_step}_content.content)"
        )
        return
    used = " UNION ALL ".join(
        f"SELECT first_key FROM {name}_content"
        if table in FIM_TABLES
        else f"SELECT key FROM {name}_now UNION ALL SELECT key FROM {name}_past"
        for name, table in TABLES.items()
    )
    db.execute("DELETE FROM syncs WHERE ended <= ?", (cutoff_us,))
    db.execute(f"DELETE FROM row_keys WHERE id NOT IN ({used})")
    db.execute(
        "DELETE FROM host_tables WHERE erased BETWEEN 1 AND ? AND agent NOT IN (SELECT agent FROM budgets)",
        (cutoff_us,),
    )
