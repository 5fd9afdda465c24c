"""The checkpoints on a node's disk."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from garrison.core.errors import StoreError
from garrison.correlation.store import PAGE_BYTES, CheckpointStore, Head, Row

NOW = 1e9


@pytest.fixture
def store(tmp_path: Path) -> Iterator[CheckpointStore]:
    with closing(CheckpointStore(tmp_path / "checkpoints.db")) as opened:
        yield opened


def row(epoch: int, version: int, *, base: int = 0, scope: str = "001", data: bytes = b"") -> Row:
    return Row(scope, epoch, version, base, 60.0, data)


def test_a_returning_node_does_not_overwrite_the_chain_of_a_later_epoch(store: CheckpointStore) -> None:
    store.add_copies([row(1, 1), row(1, 2)], NOW)
    store.add_copies([row(2, 1)], NOW)
    store.add_copies([row(1, 2), row(1, 3, base=3)], NOW)
    assert store.read_chains(["001"], ("", 0), NOW) == ([row(2, 1)], False)


def test_the_end_of_a_rewrite_deletes_the_versions_before_its_beginning(store: CheckpointStore) -> None:
    store.append([row(1, 1), row(1, 2), row(1, 3, base=2)], NOW)
    assert [stored.version for stored in store.read_chains(["001"], ("", 0), NOW)[0]] == [2, 3]
    assert store.read_heads(["001", "002"]) == {"001": Head(1, 3, is_own=True)}


def test_own_checkpoints_are_read_in_pages_without_the_copies(store: CheckpointStore) -> None:
    large = [row(1, version, data=bytes(PAGE_BYTES * 2 // 5)) for version in (1, 2, 3)]
    store.append(large, NOW)
    store.add_copies([row(1, 1, scope="002")], NOW)
    first, position, has_more = store.read_own(0, NOW)
    assert (first, has_more) == (large[:2], True)
    assert store.read_own(position, NOW)[::2] == (large[2:], False)


def test_chains_of_removed_agents_and_expired_chains_are_deleted(store: CheckpointStore) -> None:
    store.append([row(1, 1), row(1, 1, scope="002"), row(1, 1, scope="003")], NOW)
    store.append([row(1, 2), row(1, 2, scope="003")], NOW + 50)
    store.delete(["003"], NOW + 70)
    assert list(store.read_heads(["001", "002", "003"])) == ["001"]


def test_a_damaged_file_raises_once_and_is_replaced(tmp_path: Path, store: CheckpointStore) -> None:
    (tmp_path / "checkpoints.db").write_bytes(b"no database" * 100)
    with pytest.raises(StoreError):
        store.read_heads(["001"])
    assert store.append([row(1, 1)], NOW) == 1 and store.replaced == 1


def test_the_store_maps_no_file_whose_read_only_disk_would_end_the_node(
    tmp_path: Path, store: CheckpointStore
) -> None:
    store.append([row(1, 1)], NOW)
    assert str(tmp_path) not in Path("/proc/self/maps").read_text()
