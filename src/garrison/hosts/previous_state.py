"""Tells the analysis which results and findings an agent reported before, at any node.

The analysis keeps its own memory, so that alerts never wait for the cluster. It asks here for the state just before an
event, because the store may already have the event itself. Without an answer, an alert is raised once more.
"""

from __future__ import annotations

import logging
import sqlite3
from pathlib import Path
from typing import Any

from garrison.analysis.modules.assessment_results import MAX_CHECKS, AssessedPolicy
from garrison.core.limits.rate import RateLimit
from garrison.hosts.reader import connect_readonly, is_damage, report_damage, rows_at_sql
from garrison.hosts.schema import SECOND, agent_number
from garrison.hosts.tables import SCA_CHECKS, SCA_POLICIES

log = logging.getLogger(__name__)

MAX_STEPS = 500_000
"""Steps of SQLite for one query."""


class StoredStates:
    """The former states in the store at `path`, which need not exist. See `assessment_results.FormerStates`."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._db: sqlite3.Connection | None = None
        self._inode = 0
        self._limit = RateLimit(burst=50, per_s=0.1)

    def policy(self, agent: bytes, policy_id: str, after: float, at: float) -> AssessedPolicy:
        assessed = AssessedPolicy()
        if not (agent.isdigit() and policy_id.isprintable() and self._limit.allows(agent.decode(), at)):
            return assessed
        checks, policies = (rows_at_sql(table, int(at * SECOND)) for table in (SCA_CHECKS, SCA_POLICIES))
        where = f"WHERE agent = ? AND policy_id = ? AND since > ? LIMIT {MAX_CHECKS}"
        values = agent_number(agent.decode()), policy_id, int(after * SECOND)
        for check, result, scan in self._query(f"SELECT id, result, checksum FROM {checks} {where}", values):
            assessed.results[str(check)] = result or "", scan
        for digest, file_digest in self._query(f"SELECT hash, hash_file FROM {policies} {where}", values):
            assessed.hash, assessed.file_hash = digest or "", file_digest or ""
        return assessed

    def has_finding(self, agent: bytes, text: bytes, at: float) -> bool:
        key = "(SELECT id FROM row_keys WHERE text = ?)"
        statement = f"SELECT 1 FROM rootcheck_now WHERE agent = ? AND key = {key} AND since <= ?"
        return agent.isdigit() and bool(
            self._query(statement, (agent_number(agent.decode()), text, int(at * SECOND)))
        )

    def _query(self, statement: str, values: tuple[object, ...]) -> list[Any]:
        try:
            inode = self._path.stat().st_ino
            if self._db is None or inode != self._inode:
                self._db, self._inode = connect_readonly(self._path), inode
                self._db.execute("PRAGMA busy_timeout = 0")
            verdicts = iter([False])  # a cached statement counts on, so its first call may come at once
            self._db.set_progress_handler(lambda: next(verdicts, True), MAX_STEPS)
            return self._db.execute(statement, values).fetchall()
        except (OSError, sqlite3.Error) as error:
            if is_damage(error):
                report_damage(self._path)
            log.debug("Former host states are not readable: %s", error)
            return []
