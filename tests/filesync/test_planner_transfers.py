"""A content that is under way holds back only the steps that belong to it."""

from __future__ import annotations

from garrison.filesync.manifest import FEED, DeleteFile, PublishFile, SharedItem, WriteFile
from garrison.filesync.planner import find_blocked_paths

ITEM = SharedItem(digest="0" * 64, size=1)


def test_a_large_list_transfer_delays_list_deletions_but_no_new_file() -> None:
    written = [
        WriteFile(path, ITEM, edited=False)
        for path in ("etc/lists/large", "etc/lists/small", "etc/rules/a.xml")
    ]
    deleted = [DeleteFile(path, edited=False) for path in ("etc/lists/old", "etc/rules/old.xml")]
    assert find_blocked_paths([*written, *deleted], {"etc/lists/large"}) == {
        "etc/lists/large",
        "etc/lists/old",
    }


def test_a_group_is_published_whole_and_a_feed_after_its_parts() -> None:
    moving = {"etc/shared/a/large", "etc/vulnerabilities/1.part"}
    steps = [
        PublishFile(path) for path in (*moving, "etc/shared/a/agent.conf", "etc/shared/b/agent.conf", FEED)
    ]
    assert find_blocked_paths(steps, moving) == {*moving, "etc/shared/a/agent.conf", FEED}
