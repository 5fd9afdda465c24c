"""Applies the cluster's log to a node's file. The same batches give the same rows and moments on every node."""

from __future__ import annotations

import hashlib
import sqlite3
from collections import OrderedDict

from garrison.core.errors import PeerError
from garrison.hosts.schema import END_OF_TIME, SECOND
from garrison.hosts.store.batch import BatchOutcome, HostBatch, LogPosition
from garrison.hosts.store.integrity import TableRepair
from garrison.hosts.store.messages import read_reports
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
"""Tables that differ from their agents'."""
MAX_ROUNDS = 24
"""Failed global checks in a row until the operator is told."""
MAX_AHEAD_S = 300
"""A sender's clock before the engine's."""
_ROWS_IN_MEMORY = 10
"""Hashing this many rows in memory costs as much as reading one."""


class HostWriter:
    """The one writer of a store. After an error of SQLite it must not be used again, because its caches are ahead."""

    def __init__(self, db: sqlite3.Connection) -> None:
        self._db = db
        self.position = LogPosition(
            *db.execute("SELECT log, sequence, moment, batches FROM progress").fetchone()
        )
        self._rows = RowStore(db, self.position.moment)
        self._syncs = SyncStore(db, self._rows)
        self._touched: dict[tuple[int, HostTable], bool] = {}
        """The tables that this batch has changed, with True after an event of the agent."""
        self._repairs: OrderedDict[tuple[int, HostTable], TableRepair] = OrderedDict()

    def apply(self, batch: HostBatch, taken: int = END_OF_TIME) -> BatchOutcome:
        """Apply a batch, unless it repeats its sender's last one. Readers see it after `commit`.

        The engine took the batch at `taken`. Moments never go back, so one sender's wrong clock must not advance them.
        """
        db, rows, outcome = self._db, self._rows, BatchOutcome(batch.sender, batch.moment)
        if not db.in_transaction:
            db.execute("BEGIN IMMEDIATE")
        sent = batch.sender, batch.number
        if db.execute("SELECT 1 FROM senders WHERE name = ? AND number = ?", sent).fetchone():
            return outcome
        db.execute("REPLACE INTO senders VALUES (?, ?)", sent)
        rows.moment = max(rows.moment, min(batch.moment - 1, taken + MAX_AHEAD_S * SECOND))
        touched = self._touched
        for agent, queue, text in batch.messages:
            try:
                for report in read_reports(queue, text, rows.moment + 1):
                    rows.moment += 1
                    if type(report) is RowReport:
                        rows.put(agent, report, len(text))
                        if report.is_event:
                            touched[agent, report.table] = True
                        elif queue == "5":
                            touched.setdefault((agent, report.table), False)
                        elif report.table is PACKAGES and not rows.state(agent, PACKAGES).is_filled:
                            self._syncs.note_first_list(agent, PACKAGES)
                    else:
                        self._apply_report(agent, report, outcome)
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
        self._end_syncs()
        self._apply_commands(batch)
        rows.flush()
        return outcome

    def commit(self, log: str, sequence: int, batches: int = 1) -> None:
        """Store the applied batches, together with their number and the place of the last one in the log."""
        place = log, sequence, self._rows.moment, self.position.batches + batches
        self._db.execute("UPDATE progress SET log = ?, sequence = ?, moment = ?, batches = ?", place)
        self._db.commit()
        self.position = LogPosition(*place)

    def _end_syncs(self) -> None:
        for (agent, table), has_event in self._touched.items():
            if self._syncs.end_if_complete(agent, table):
                self._repairs.pop((agent, table), None)
            elif has_event:
                self._syncs.note_event(agent, table)
        self._touched.clear()

    def _apply_commands(self, batch: HostBatch) -> None:
        rows = self._rows
        rows.moment += bool(batch.cleared or batch.erased)
        for agent, name in batch.cleared:
            if (table := TABLES.get(name)) is not None:
                self._sweep_table(agent, TableSweep(table))
                state = rows.state(agent, table)
                state.scan_start = state.scan_end = 0
        for agent in batch.erased:
            rows.erase(agent)
        if batch.pruned in PRUNE_STEPS:
            rows.flush(forgets_ids=True)
            prune_history(self._db, batch.pruned, batch.kept_since)

    def _apply_report(self, agent: int, report: HostReport, outcome: BatchOutcome) -> None:
        rows = self._rows
        budget = rows.budget(agent)
        match report:
            case RowDeletion(table, key):
                rows.delete(agent, table, key)
                self._touched[agent, table] = True
            case RangeCheck():
                self._check_range(agent, report, outcome)
            case TableSweep(table):
                state = rows.state(agent, table)
                budget.charge_rows_read(state.rows)
                self._sweep_table(agent, report)
                # `policies` precedes the first dump
                state.is_filled |= state.rows > 0 or table is not SCA_CHECKS
                if table not in FIM_TABLES:
                    state.scan_end = rows.moment
            case ScanMark(table, True):
                state = rows.state(agent, table)
                state.scan_end = rows.moment
                state.is_filled |= table is ROOTCHECK
            case ScanMark(table):
                rows.state(agent, table).scan_start = rows.moment
            case PolicyCheck(policy):
                budget.charge_rows_read(
                    rows.state(agent, SCA_CHECKS).rows + rows.state(agent, SCA_POLICIES).rows
                )
                outcome.policies.append((agent, policy, not self._lacks_results(agent, policy)))

    def _sweep_table(self, agent: int, sweep: TableSweep) -> None:
        checksums = self._rows.ordered(agent, sweep.table).checksums
        self._rows.release(agent, sweep.table)
        for key, checksum in checksums.items():
            if not sweep.keeps(key, checksum):
                self._rows.delete(agent, sweep.table, key)
        self._syncs.end(agent, sweep.table)

    def _check_range(self, agent: int, check: RangeCheck, outcome: BatchOutcome) -> None:
        rows, table = self._rows, check.table
        state, budget = rows.state(agent, table), rows.budget(agent)
        has_advanced = state.changed > state.scan_end
        if check.is_global and table not in FIM_TABLES:
            state.scan_end = rows.moment
        if check.is_global and self._touched.pop((agent, table), None) is not None:
            self._syncs.end_if_complete(agent, table)  # the last rows came in this batch
        digest = global_check_digest(check.begin, check.end, check.checksum)
        if check.is_global and state.verified == digest:
            self._syncs.end(agent, table)
            return
        budget.charge_rows_read(state.rows if check.is_global else 1)
        ordered = rows.ordered(agent, table)
        for key in reversed(ordered.surplus(check)):
            rows.delete(agent, table, key)
        self._touched.setdefault((agent, table), False)
        count, checksum = ordered.range_checksum(check.begin, check.end)
        budget.work += count // _ROWS_IN_MEMORY
        if not count or checksum != check.checksum:
            self._syncs.note_failed_check(agent, check, has_advanced=has_advanced)
            budget.charge_change(table, 0, is_new=not count)  # rows that would be refused are not requested
            repair = self._repairs.setdefault((agent, table), TableRepair())
            outcome.answers.append((agent, repair.answer(check, count)))
            if check.is_global and repair.rounds == MAX_ROUNDS:
                outcome.faults[agent] = (
                    f"its table {table.name} failed {MAX_ROUNDS} integrity checks in a row"
                )
            if len(self._repairs) > MAX_REPAIRS:
                self._repairs.popitem(last=False)
        elif check.is_global:
            state.verified, state.is_filled = digest, True
            self._syncs.end(agent, table)
            rows.release(agent, table)
            self._repairs.pop((agent, table), None)

    def _lacks_results(self, agent: int, policy: str) -> bool:
        """Return True when the stored results do not have the hash of the stored summary."""
        of_policy, values = "WHERE agent = ? AND policy_id = ?", (agent, policy)
        summary = self._db.execute(f"SELECT hash FROM sca_policies_rows {of_policy}", values).fetchone()
        result_rows = self._db.execute(f"SELECT result FROM sca_checks_rows {of_policy} ORDER BY id", values)
        results = ":".join("" if result in (None, NOT_APPLICABLE) else result for (result,) in result_rows)
        return summary is not None and summary[0] != hashlib.sha256(results.encode()).hexdigest()
