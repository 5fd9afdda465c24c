"""Rows now and before, changes, the feed, shared contents, removal and retention."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from garrison.core.errors import StoreError
from garrison.hosts.reader import read_hosts
from garrison.hosts.schema import from_timestamp_us, to_timestamp_us
from garrison.hosts.store.upkeep_store import PRUNE_STEPS, open_store
from garrison.hosts.tables import FILES, PACKAGES, PROCESSES, TABLES
from tests.hosts.lab import START, HostLab


def day(number: float) -> datetime:
    return START + timedelta(days=number)


@pytest.fixture
def lab(tmp_path: Path) -> Iterator[HostLab]:
    """Two equal hosts. Host 1 upgrades a package on day 2 and changes a file on day 4."""
    with HostLab(tmp_path) as lab:
        for agent in (1, 2):
            lab.put(agent, PACKAGES, name="xz", version="5.6.1")
            lab.put(agent, FILES, path="/etc/hosts", size=1, inode=str(agent))
        lab.put(1, PACKAGES, day(2), name="xz", version="5.6.2")
        lab.delete(1, PACKAGES, name="xz", version="5.6.1")
        lab.put(1, FILES, day(4), path="/etc/hosts", size=2, inode="1")
        yield lab


def test_an_as_of_query_returns_the_row_version_that_was_current_at_that_time(lab: HostLab) -> None:
    with lab.read() as hosts:
        for as_of, sizes in (
            (None, [2]),
            (to_timestamp_us(day(4)), [2]),
            (to_timestamp_us(day(4)) - 1, [1]),
            (5, []),
        ):
            assert [row.cells["size"] for row in hosts.iter_rows(FILES, [1], as_of)] == sizes
            ids = hosts.list_host_content_ids(FILES, 1, as_of)
            assert [each.cells["size"] for each in hosts.iter_shared_row_contents(FILES, ids)] == sizes
        first, second = hosts.list_row_versions(FILES, 1, path="/etc/hosts")
        assert (first.until, from_timestamp_us(second.since), second.changes) == (second.since, day(4), 2)
        assert list(hosts.iter_rows(FILES, [])) == []


def test_identical_rows_are_stored_once_and_their_hosts_can_be_listed(lab: HostLab) -> None:
    with lab.read() as hosts:
        for table, (old,) in (
            (PACKAGES, hosts.iter_shared_row_contents(PACKAGES, version="5.6.1")),
            (FILES, hosts.iter_shared_row_contents(FILES, size=1)),
        ):
            assert (old.held, [each.agent for each in hosts.find_hosts_with_contents(table, [old.id])]) == (
                1,
                [2],
            )
            assert sorted(
                each.agent
                for each in hosts.find_hosts_with_contents(table, [old.id], as_of=to_timestamp_us(day(1)))
            ) == [
                1,
                2,
            ]


def test_changes_query_returns_the_row_versions_before_and_after_each_change(lab: HostLab) -> None:
    with lab.read() as hosts:
        added, deleted = hosts.list_changes(PACKAGES, None, to_timestamp_us(day(1)))
        assert (added.before, deleted.after) == (None, None)
        (changed,) = hosts.list_changes(FILES, [1, 2], to_timestamp_us(day(1)))
        assert [changed.before, changed.after] == hosts.list_row_versions(FILES, 1)
        assert [each.before for each in hosts.list_changes(FILES, [1], 0, to_timestamp_us(day(3)))] == [None]


def test_the_change_feed_omits_cpu_time_updates_of_processes_but_includes_removed_agents(
    lab: HostLab,
) -> None:
    lab.put(1, PROCESSES, pid="1", name="init", utime=1)
    cursor = lab.writer.position.moment
    lab.put(1, PROCESSES, pid="1", name="init", utime=2)
    lab.apply(erased=[2])
    assert lab.column(1, PROCESSES, "utime") == [2]
    with lab.read() as hosts:
        fed = hosts.list_changed_tables(TABLES.values(), cursor)
        assert {(each.agent, each.table, each.rows) for each in fed} == {(2, PACKAGES, 0), (2, FILES, 0)}
        assert hosts.list_changed_tables(TABLES.values(), hosts.moment) == []
        assert hosts.list_row_versions(PACKAGES, 2) == []


def test_retention_deletes_expired_row_versions_and_their_unreferenced_contents_and_keys(
    lab: HostLab,
) -> None:
    lab.apply(erased=[2])
    for step in PRUNE_STEPS:
        lab.apply(pruned=step, kept_since=to_timestamp_us(day(3)))
    with lab.read() as hosts:
        assert [each.cells["version"] for each in hosts.iter_shared_row_contents(PACKAGES)] == ["5.6.2"]
        assert (len(hosts.list_row_versions(FILES, 1)), from_timestamp_us(hosts.kept_since)) == (2, day(3))
        assert hosts.db.execute("SELECT count(*) FROM row_keys").fetchone() == (2,)
    lab.put(3, PACKAGES, name="xz", version="5.6.1")
    assert lab.column(3, PACKAGES, "version") == ["5.6.1"]


def test_clearing_an_agents_fim_table_removes_current_rows_but_keeps_past_row_versions(lab: HostLab) -> None:
    lab.apply(cleared=[(1, "files")])
    with lab.read() as hosts:
        assert (hosts.get_table_metadata(FILES, 1).rows, len(hosts.list_row_versions(FILES, 1))) == (0, 2)


def test_a_missing_store_is_empty_and_a_damaged_or_newer_one_is_refused(lab: HostLab, tmp_path: Path) -> None:
    with read_hosts(tmp_path / "other") as hosts:
        assert list(hosts.iter_rows(PACKAGES)) == []
    (tmp_path / "other").write_bytes(b"x" * 5000)
    with (
        pytest.raises(StoreError, match=r"other: it is damaged.*not a database"),
        read_hosts(tmp_path / "other"),
    ):
        pass
    lab.db.execute("PRAGMA user_version = 2")
    with pytest.raises(StoreError, match="it has format 2"):
        open_store(lab.path)


def test_retention_keeps_both_current_rows_if_they_share_the_same_deduplicated_content(lab: HostLab) -> None:
    for pid in ("7", "8"):
        lab.put(3, PROCESSES, pid=pid, name="nginx")
    for step in PRUNE_STEPS:
        lab.apply(pruned=step, kept_since=to_timestamp_us(day(3)))
    with lab.read() as hosts:
        assert sorted(row.key for row in hosts.iter_rows(PROCESSES, [3])) == ["7", "8"]
