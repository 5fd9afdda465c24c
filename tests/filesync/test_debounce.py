"""An edited folder is left alone until it came to rest."""

from __future__ import annotations

from garrison.filesync.debounce import EditDebouncer, digests_by_group, group_of
from garrison.filesync.manifest import SharedItem


def tree(**groups: str) -> dict[str, SharedItem]:
    return {
        f"etc/shared/{group}/agent.conf": SharedItem(digest=digest, size=1)
        for group, digest in groups.items()
    }


def test_a_path_is_mapped_to_its_group() -> None:
    assert group_of("etc/shared/web/sub/agent.conf") == "web"
    assert group_of("etc/shared/ar.conf") == group_of("etc/rules/web/x.xml") == group_of("") == ""
    assert digests_by_group(tree(web="a") | {"etc/shared/ar.conf": SharedItem(digest="b", size=1)}) == {
        "web": {"etc/shared/web/agent.conf": "a"}
    }


def test_a_folder_counts_as_edited_until_the_debounce_time_has_passed() -> None:
    settling = EditDebouncer(10.0)
    settling.scan(tree(web="a", db="a"), 0.0)
    assert not settling.is_edited("web"), "the first look finds everything at rest"
    settling.scan(tree(web="b", db="a"), 2.0)
    settling.scan(tree(web="c", db="a"), 4.0)
    settling.scan(tree(web="c", db="a"), 13.9)
    assert settling.is_edited("web") and not settling.is_edited("db")
    settling.scan(tree(web="c", db="a"), 14.0)
    assert not settling.is_edited("web")


def test_a_new_and_a_deleted_folder_are_edited_too() -> None:
    settling = EditDebouncer(10.0)
    settling.scan(tree(web="a"), 0.0)
    settling.scan(tree(db="a"), 1.0)
    assert settling.is_edited("web") and settling.is_edited("db")
    settling.finish()
    assert not settling.is_edited("web")


def test_a_constantly_edited_folder_is_published_periodically() -> None:
    settling = EditDebouncer(10.0)
    settling.scan(tree(web="0"), 0.0)
    taken = []
    for second in range(1, 200):
        settling.scan(tree(web=str(second)), float(second))
        if not settling.is_edited("web"):
            taken.append(second)
    assert taken == [61, 122, 183]


def test_a_write_by_the_node_itself_is_no_edit() -> None:
    settling = EditDebouncer(10.0)
    settling.scan(tree(web="a"), 0.0)
    settling.wrote(tree(web="b"))
    settling.scan(tree(web="b"), 2.0)
    assert not settling.is_edited("web")
