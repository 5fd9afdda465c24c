"""A content that is under way holds back only the steps that belong to it."""

from __future__ import annotations

from garrison.filesync.manifest import FEED, DeleteFile, PublishFile, SharedItem, WriteFile
from garrison.filesync.planner import find_paths_waiting_for_transfers

ITEM = SharedItem(digest="0" * 64, size=1)


def test_running_cdb_list_transfer_blocks_list_deletions_but_not_other_file_writes() -> None:
    written = [
        WriteFile(path, ITEM, edited=False)
        for path in ("etc/lists/large", "etc/lists/small", "etc/rules/a.xml")
    ]
    deleted = [DeleteFile(path, edited=False) for path in ("etc/lists/old", "etc/rules/old.xml")]
    assert find_paths_waiting_for_transfers([*written, *deleted], {"etc/lists/large"}) == {
        "etc/lists/large",
        "etc/lists/old",
    }


def test_publishing_a_group_or_feed_waits_until_all_its_files_are_transferred() -> None:
    moving = {"etc/shared/a/large", "etc/vulnerabilities/1.part"}
    steps = [
        PublishFile(path) for path in (*moving, "etc/shared/a/agent.conf", "etc/shared/b/agent.conf", FEED)
    ]
    assert find_paths_waiting_for_transfers(steps, moving) == {*moving, "etc/shared/a/agent.conf", FEED}
