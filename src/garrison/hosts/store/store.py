"""Applies the cluster's log of host states to a node's SQLite file.

The same batches give the same rows and timestamps on every node.
"""

from __future__ import annotations

import hashlib
import sqlite3
from collections import OrderedDict

from garrison.core.errors import PeerError
from garrison.hosts.schema import END_OF_TIME, SECOND
from garrison.hosts.store.batch import BatchOutcome, HostBatch, LogPosition
from garrison.hosts.store.integrity import TableRepair
from garrison.hosts.store.messages import parse_host_reports
from garrison.hosts.store.reports import (
    HostReport,
    PolicyCheck,
    RangeCheck,
    RowDeletion,
    RowReport,
    ScanMark,
    TableSweep,
)
from garrison.hosts.store.row_store import RowStore
from garrison.hosts.store.sync_store import SyncStore, global_check_digest
from garrison.hosts.store.upkeep_store import PRUNE_STEPS, prune_history
from garrison.hosts.tables import (
    FIM_TABLES,
    NOT_APPLICABLE,
    PACKAGES,
    ROOTCHECK,
    SCA_CHECKS,
    SCA_POLICIES,
    TABLES,
    HostTable,
)

MAX_REPAIRS = 50_000
"""Maximum number of tables whose resynchronization with their agents is tracked."""
MAX_FAILED_GLOBAL_CHECKS = 24
"""Number of consecutive failed global integrity checks after which the operator is warned."""
MAX_CLOCK_AHEAD_S = 300
"""Maximum time by which a sending node's clock may be ahead of the cluster engine's clock."""
_ROWS_IN_MEMORY = 10
"""Number of cached rows that an integrity check can hash for the quota cost of reading one row from SQLite."""


class HostWriter:
    """The only writer of a host state store.

    Discard the writer after an SQLite error, because its caches then hold changes that the file lacks.
    """

    def __init__(self, db: sqlite3.Connection) -> None:
        self._db = db
        self.position = LogPosition(
            *db.execute("SELECT log, sequence, moment, batches FROM progress").fetchone()
        )
        self._rows = RowStore(db, self.position.moment)
        self._syncs = SyncStore(db, self._rows)
        self._touched: dict[tuple[int, HostTable], bool] = {}
        """The (agent, table) pairs that the current batch has changed.

        The value is True if the agent sent a change event for that table.
        """
        self._repairs: OrderedDict[tuple[int, HostTable], TableRepair] = OrderedDict()

    def apply_batch(self, batch: HostBatch, logged_at: int = END_OF_TIME) -> BatchOutcome:
        """Apply a batch of agent messages to the store, unless it repeats its sender's last batch.

        Readers see the changes after `commit`.

        `logged_at` is the time at which NATS JetStream accepted the batch. It caps the batch's timestamp: store
        timestamps never decrease, so a sender's wrong clock must not push them into the future.
        """
        db, rows, outcome = self._db, self._rows, BatchOutcome(batch.sender, batch.moment)
        if not db.in_transaction:
            db.execute("BEGIN IMMEDIATE")
        sent = batch.sender, batch.number
        if db.execute("SELECT 1 FROM senders WHERE name = ? AND number = ?", sent).fetchone():
            return outcome
        db.execute("REPLACE INTO senders VALUES (?, ?)", sent)
        rows.moment = max(rows.moment, min(batch.moment - 1, logged_at + MAX_CLOCK_AHEAD_S * SECOND))
        touched = self._touched
        for agent, queue, text in batch.messages:
            try:
                for report in parse_host_reports(queue, text, rows.moment + 1):
                    rows.moment += 1
                    if type(report) is RowReport:
                        rows.upsert_row(agent, report, len(text))
                        if report.is_event:
                            touched[agent, report.table] = True
                        elif queue == "5":
                            touched.setdefault((agent, report.table), False)
                        elif report.table is PACKAGES and not rows.get_table_state(agent, PACKAGES).is_filled:
                            self._syncs.begin_legacy_sync(agent, PACKAGES)
                    else:
                        self._apply_host_report(agent, report, outcome)
            except PeerError as error:
                outcome.faults.setdefault(
                    agent, f"a message of queue {queue} is ignored, because {error.reason}"
                )
            except (
                ArithmeticError,
                AttributeError,
                LookupError,
                TypeError,
                ValueError,
                RecursionError,
            ) as error:
                outcome.faults[agent] = (
                    f"a message met a bug: {error!r}"  # it must not stop the log on all nodes
                )
        self._end_syncs_of_changed_tables()
        self._apply_batch_deletions(batch)
        rows.flush()
        return outcome

    def commit(self, log_id: str, sequence: int, batch_count: int = 1) -> None:
        """Commit the applied batches to SQLite.

        The same transaction stores the log position of the last batch and adds `batch_count` to the number of applied
        batches.
        """
        place = log_id, sequence, self._rows.moment, self.position.batches + batch_count
        self._db.execute("UPDATE progress SET log = ?, sequence = ?, moment = ?, batches = ?", place)
        self._db.commit()
        self.position = LogPosition(*place)

    def _end_syncs_of_changed_tables(self) -> None:
        for (agent, table), has_event in self._touched.items():
            if self._syncs.end_sync_if_checksum_matches(agent, table):
                self._repairs.pop((agent, table), None)
            elif has_event:
                self._syncs.end_outdated_sync(agent, table)
        self._touched.clear()

    def _apply_batch_deletions(self, batch: HostBatch) -> None:
        rows = self._rows
        rows.moment += bool(batch.cleared or batch.erased)
        for agent, name in batch.cleared:
            if (table := TABLES.get(name)) is not None:
                self._delete_stale_rows(agent, TableSweep(table))
                state = rows.get_table_state(agent, table)
                state.scan_start = state.scan_end = 0
        for agent in batch.erased:
            rows.erase_agent(agent)
        if batch.pruned in PRUNE_STEPS:
            rows.flush(clear_id_caches=True)
            prune_history(self._db, batch.pruned, batch.kept_since)

    def _apply_host_report(self, agent: int, report: HostReport, outcome: BatchOutcome) -> None:
        rows = self._rows
        budget = rows.get_budget(agent)
        match report:
            case RowDeletion(table, key):
                rows.move_row_to_history(agent, table, key)
                self._touched[agent, table] = True
            case RangeCheck():
                self._process_integrity_check(agent, report, outcome)
            case TableSweep(table):
                state = rows.get_table_state(agent, table)
                budget.charge_rows_read(state.rows)
                self._delete_stale_rows(agent, report)
                # `policies` precedes the first dump
                state.is_filled |= state.rows > 0 or table is not SCA_CHECKS
                if table not in FIM_TABLES:
                    state.scan_end = rows.moment
            case ScanMark(table, True):
                state = rows.get_table_state(agent, table)
                state.scan_end = rows.moment
                state.is_filled |= table is ROOTCHECK
            case ScanMark(table):
                rows.get_table_state(agent, table).scan_start = rows.moment
            case PolicyCheck(policy):
                budget.charge_rows_read(
                    rows.get_table_state(agent, SCA_CHECKS).rows
                    + rows.get_table_state(agent, SCA_POLICIES).rows
                )
                outcome.policies.append((agent, policy, not self._is_missing_sca_results(agent, policy)))

    def _delete_stale_rows(self, agent: int, sweep: TableSweep) -> None:
        checksums = self._rows.load_checksums(agent, sweep.table).checksums
        self._rows.evict_cached_checksums(agent, sweep.table)
        for key, checksum in checksums.items():
            if not sweep.keeps(key, checksum):
                self._rows.move_row_to_history(agent, sweep.table, key)
        self._syncs.end_sync(agent, sweep.table)

    def _process_integrity_check(
        self, agent: int, integrity_check: RangeCheck, outcome: BatchOutcome
    ) -> None:
        rows, table = self._rows, integrity_check.table
        state, budget = rows.get_table_state(agent, table), rows.get_budget(agent)
        has_advanced = state.changed > state.scan_end
        if integrity_check.is_global and table not in FIM_TABLES:
            state.scan_end = rows.moment
        if integrity_check.is_global and self._touched.pop((agent, table), None) is not None:
            self._syncs.end_sync_if_checksum_matches(agent, table)  # the last rows came in this batch
        digest = global_check_digest(integrity_check.begin, integrity_check.end, integrity_check.checksum)
        if integrity_check.is_global and state.verified == digest:
            self._syncs.end_sync(agent, table)
            return
        budget.charge_rows_read(state.rows if integrity_check.is_global else 1)
        ordered = rows.load_checksums(agent, table)
        for key in reversed(ordered.find_keys_missing_on_agent(integrity_check)):
            rows.move_row_to_history(agent, table, key)
        self._touched.setdefault((agent, table), False)
        count, checksum = ordered.range_checksum(integrity_check.begin, integrity_check.end)
        budget.work += count // _ROWS_IN_MEMORY
        if not count or checksum != integrity_check.checksum:
            self._syncs.record_failed_check(agent, integrity_check, has_changed_rows=has_advanced)
            budget.charge_change(
                table, 0, is_new_row=not count
            )  # rows that would be refused are not requested
            repair = self._repairs.setdefault((agent, table), TableRepair())
            outcome.answers.append((agent, repair.build_failed_check_response(integrity_check, count)))
            if integrity_check.is_global and repair.rounds == MAX_FAILED_GLOBAL_CHECKS:
                outcome.faults[agent] = (
                    f"its table {table.name} failed {MAX_FAILED_GLOBAL_CHECKS} integrity checks in a row"
                )
            if len(self._repairs) > MAX_REPAIRS:
                self._repairs.popitem(last=False)
        elif integrity_check.is_global:
            state.verified, state.is_filled = digest, True
            self._syncs.end_sync(agent, table)
            rows.evict_cached_checksums(agent, table)
            self._repairs.pop((agent, table), None)

    def _is_missing_sca_results(self, agent: int, policy: str) -> bool:
        """Return True if the stored results of an SCA policy do not match the hash in its stored summary."""
        of_policy, values = "WHERE agent = ? AND policy_id = ?", (agent, policy)
        summary = self._db.execute(f"SELECT hash FROM sca_policies_rows {of_policy}", values).fetchone()
        result_rows = self._db.execute(f"SELECT result FROM sca_checks_rows {of_policy} ORDER BY id", values)
        results = ":".join("" if result in (None, NOT_APPLICABLE) else result for (result,) in result_rows)
        return summary is not None and summary[0] != hashlib.sha256(results.encode()).hexdigest()
