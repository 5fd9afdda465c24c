"""Counters are reserved in blocks. A block ends with the pair of its last message."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.ingest.counter_store import COUNTER_BLOCK_SIZE, CounterStore
from garrison.wire.counters import LOCAL_END, Counters, decode_counters, encode_counters


@pytest.mark.parametrize(
    "last",
    [
        Counters(0, 0),
        Counters(0, 1),
        Counters(7, LOCAL_END - COUNTER_BLOCK_SIZE),
        Counters(7, LOCAL_END - COUNTER_BLOCK_SIZE + 1),
        Counters(7, LOCAL_END),
        Counters((1 << 32) - 1, LOCAL_END - 5),
    ],
)
def test_counter_file_stores_the_last_counter_of_the_reserved_block(tmp_path: Path, last: Counters) -> None:
    path = tmp_path / "sender_counter"
    path.write_text(encode_counters(last))
    store = CounterStore(path)
    given = [store.next_counters()]
    claimed = decode_counters(path.read_text())
    given += [store.next_counters() for _ in range(COUNTER_BLOCK_SIZE - 1)]
    assert given[-1] == claimed
    assert given[0] == last.next()
    assert decode_counters(path.read_text()) == claimed
