"""A search says when the retention has deleted records of its period, and when a node starts during it."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest

from garrison.config.model import HistoryConfig, RetentionConfig
from garrison.coordination.identity.node_info import NodeInfo
from garrison.history.folder_store import SegmentFolder
from garrison.history.search.cluster_client import ClusterSearch, list_retention_deletions
from garrison.history.search.coverage import Coverage
from garrison.history.search.messages import AlertFilter, FindAlerts, FoundAlerts
from garrison.history.upkeep_store import delete_obsolete_files
from tests.history.search.test_export_client import OneHistory
from tests.history.search.written import NOON
from tests.history.written import seal_all, write_alerts

DAY_S = 86_400


def test_search_warns_about_alerts_deleted_by_retention_and_query_syntax_in_a_text_search(
    tmp_path: Path,
) -> None:
    write_alerts(tmp_path, NOON - 3 * DAY_S)
    write_alerts(tmp_path, NOON)
    seal_all(tmp_path)
    for _ in range(2):
        delete_obsolete_files(
            tmp_path, HistoryConfig(alerts=RetentionConfig(max_age_s=DAY_S)), int(NOON * 1000)
        )
    until = SegmentFolder(tmp_path, "alerts").deleted_until_ms() // 1000
    deletions = list_retention_deletions([NodeInfo(name="m1", address="", alerts_deleted_until=until)])
    search = ClusterSearch(OneHistory(tmp_path), ["m1"], {}, deletions=deletions)
    assert asyncio.run(search.build_search_result_hints(AlertFilter(since=NOON - 4 * DAY_S, until=NOON))) == [
        "m1: its history has deleted the alerts until 2026-11-22T12:00:00Z, so they were not searched"
    ]
    assert not asyncio.run(search.build_search_result_hints(AlertFilter(since=NOON - 2 * DAY_S, until=NOON)))
    assert not asyncio.run(search.build_search_result_hints(AlertFilter(since=0, until=NOON, kind="events")))
    for text, count in (("rule.level>=10", 1), ("Failed password", 0)):
        assert (
            len(
                asyncio.run(
                    search.build_search_result_hints(AlertFilter(since=NOON - 60, until=NOON, text=text))
                )
            )
            == count
        )


@pytest.mark.parametrize("has_answered", [False, True])
def test_a_cut_off_node_doubts_only_the_nodes_that_answer(has_answered: bool) -> None:
    reasons = Coverage(unseen=("m1",)).list_missing("alerts", 0, NOON, [] if has_answered else ["m1"])
    assert [node for node, _ in reasons] == ["m1"] * has_answered


@pytest.mark.parametrize(("later_run", "is_partial"), [("first", False), ("second", True)])
def test_a_search_is_partial_if_a_node_has_restarted_before_it_answered(
    tmp_path: Path, later_run: str, is_partial: bool
) -> None:
    async def read_coverage() -> Coverage:
        return Coverage(runs={"m1": later_run})

    write_alerts(tmp_path, NOON)
    search = ClusterSearch(
        OneHistory(tmp_path), ["m1"], {}, coverage=Coverage(runs={"m1": "first"}), read_coverage=read_coverage
    )
    asyncio.run(
        search.search_all_nodes(FindAlerts(filter=AlertFilter(since=0, until=NOON + 1), want=1), FoundAlerts)
    )
    assert ["it has just started" in error for error in search.list_errors()] == [True] * is_partial
