"""An edited folder is left alone until it came to rest."""

from __future__ import annotations

from garrison.filesync.debounce import EditDebouncer, digests_by_group, group_of_path
from garrison.filesync.manifest import SharedItem


def tree(**groups: str) -> dict[str, SharedItem]:
    return {
        f"etc/shared/{group}/agent.conf": SharedItem(digest=digest, size=1)
        for group, digest in groups.items()
    }


def test_group_of_path_returns_the_agent_group_for_shared_files_and_empty_for_other_paths() -> None:
    assert group_of_path("etc/shared/web/sub/agent.conf") == "web"
    assert (
        group_of_path("etc/shared/ar.conf") == group_of_path("etc/rules/web/x.xml") == group_of_path("") == ""
    )
    assert digests_by_group(tree(web="a") | {"etc/shared/ar.conf": SharedItem(digest="b", size=1)}) == {
        "web": {"etc/shared/web/agent.conf": "a"}
    }


def test_a_folder_counts_as_edited_until_the_debounce_time_has_passed() -> None:
    settling = EditDebouncer(10.0)
    settling.detect_edits(tree(web="a", db="a"), 0.0)
    assert not settling.is_being_edited("web"), "the first look finds everything at rest"
    settling.detect_edits(tree(web="b", db="a"), 2.0)
    settling.detect_edits(tree(web="c", db="a"), 4.0)
    settling.detect_edits(tree(web="c", db="a"), 13.9)
    assert settling.is_being_edited("web") and not settling.is_being_edited("db")
    settling.detect_edits(tree(web="c", db="a"), 14.0)
    assert not settling.is_being_edited("web")


def test_creating_or_deleting_a_folder_is_debounced_like_an_edit() -> None:
    settling = EditDebouncer(10.0)
    settling.detect_edits(tree(web="a"), 0.0)
    settling.detect_edits(tree(db="a"), 1.0)
    assert settling.is_being_edited("web") and settling.is_being_edited("db")
    settling.clear_pending_edits()
    assert not settling.is_being_edited("web")


def test_the_debounce_delay_of_a_constantly_edited_folder_ends_after_a_maximum_wait() -> None:
    settling = EditDebouncer(10.0)
    settling.detect_edits(tree(web="0"), 0.0)
    taken = []
    for second in range(1, 200):
        settling.detect_edits(tree(web=str(second)), float(second))
        if not settling.is_being_edited("web"):
            taken.append(second)
    assert taken == [61, 122, 183]


def test_files_written_by_the_node_itself_do_not_start_the_debounce_timer() -> None:
    settling = EditDebouncer(10.0)
    settling.detect_edits(tree(web="a"), 0.0)
    settling.record_own_writes(tree(web="b"))
    settling.detect_edits(tree(web="b"), 2.0)
    assert not settling.is_being_edited("web")
