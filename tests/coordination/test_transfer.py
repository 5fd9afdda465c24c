"""A transfer fills a slow link without a long queue, resumes at the same byte, and ends only without progress."""

from __future__ import annotations

import asyncio
from hashlib import sha256

import pytest

from garrison.coordination.transfer import Chunk, Move, Transfer, Transfers, TransferStore
from garrison.coordination.transfer_window import TransferWindow
from garrison.core.clock import SystemClock
from garrison.core.errors import ClusterUnavailable, CoordinationError, NodeUnavailable, Refused

DATA = bytes(range(256)) * 4000


class SkippingClock(SystemClock):
    """Time passes only in `sleep`, at once."""

    at_s = 0.0

    def monotonic(self) -> float:
        return self.at_s

    async def sleep(self, seconds: float) -> None:
        self.at_s += seconds


def read(transfers: Transfers, move: Move) -> bytes:
    transfer = Transfer(
        name="data", peer="n2", move=move, max_bytes=len(DATA), sha256=sha256(DATA).hexdigest()
    )
    return asyncio.run(transfers.read(transfer))


@pytest.mark.parametrize("bytes_per_s", [32_000, 250_000, 5_000_000])
def test_the_window_covers_the_round_trip_and_adds_a_short_queue(bytes_per_s: int) -> None:
    window, round_trip_s = TransferWindow(), 0.1
    for _ in range(100):
        took_s = max(round_trip_s, window.size_bytes / bytes_per_s)
        window.record_response(window.chunk_bytes(1), window.size_bytes, took_s)
    assert round_trip_s < window.size_bytes / bytes_per_s < 0.3


def test_a_transfer_resumes_after_minutes_without_the_engine_and_is_named_meanwhile() -> None:
    clock, offsets, problems = SkippingClock(), [], set()
    transfers = Transfers(clock)

    async def move(offset: int, length: int, timeout_s: float) -> Chunk:
        problems.update(transfers.problems({}))
        if offset > 500_000 and clock.at_s < 300:
            raise ClusterUnavailable("cut")
        offsets.append(offset)
        return Chunk(DATA[offset : offset + length], len(DATA))

    assert read(transfers, move) == DATA
    assert offsets == sorted(set(offsets))
    assert problems == {"the transfer of data keeps failing: check the network and the other nodes (cut)"}
    assert transfers.problems({}) == []


def test_a_transfer_ends_when_the_other_node_stays_away() -> None:
    async def move(offset: int, length: int, timeout_s: float) -> Chunk:
        if offset:
            raise NodeUnavailable("gone")
        return Chunk(DATA[:length], len(DATA))

    with pytest.raises(NodeUnavailable):
        read(Transfers(SkippingClock()), move)


def test_a_peer_with_fixed_chunks_is_asked_once_for_each_and_short_chunks_are_refused() -> None:
    offsets = []

    async def fixed(offset: int, length: int, timeout_s: float) -> Chunk:
        offsets.append(offset)
        return Chunk(DATA[offset : offset + (512 << 10)], len(DATA))

    async def short(offset: int, length: int, timeout_s: float) -> Chunk:
        return Chunk(b"x", len(DATA))

    assert read(Transfers(SkippingClock()), fixed) == DATA
    assert offsets == [0, 512 << 10]
    with pytest.raises(CoordinationError, match="do not fit"):
        read(Transfers(SkippingClock()), short)


def test_the_status_counts_the_failing_transfers_that_it_does_not_name() -> None:
    clock = SkippingClock()
    transfers = Transfers(clock)
    for clock.at_s in (0.0, 30.0):
        for number in range(8):
            with pytest.raises(ClusterUnavailable), transfers.recording_failures(f"file{number}"):
                raise ClusterUnavailable("cut")
    problems = transfers.problems({})
    assert len(problems) == 6 and problems[-1].startswith("3 more transfers keep failing")


def test_a_changed_byte_fails_the_transfer() -> None:
    async def move(offset: int, length: int, timeout_s: float) -> Chunk:
        return Chunk((DATA[:-1] + b"?")[offset : offset + length], len(DATA))

    with pytest.raises(CoordinationError, match="the transfer of data has a wrong checksum"):
        read(Transfers(SkippingClock()), move)


def test_a_slow_upload_with_repeated_chunks_arrives_and_expires_only_when_idle() -> None:
    clock, name = SkippingClock(), sha256(b"abc").hexdigest()[:16]
    store = TransferStore("The upload", clock, max_items=2, max_bytes=3, idle_s=10)
    for offset, chunk in ((0, b"a"), (1, b"b"), (0, b"a")):
        store.write(name, offset, chunk)
        clock.at_s += 9
    with pytest.raises(Refused, match="incomplete"):
        asyncio.run(store.uploaded(name))
    for offset, chunk in ((3, b""), (2, b"cd")):
        with pytest.raises(Refused, match=f"does not continue at byte {offset}, or exceeds 3 bytes"):
            store.write(name, offset, chunk)
    store.write(name, 2, b"c")
    assert asyncio.run(store.uploaded(name)) == b"abc"
    clock.at_s += 10
    with pytest.raises(Refused, match="paused for too long"):
        store.read(name, 0, 1)


def test_a_full_store_drops_finished_data_before_that_of_a_slow_reader() -> None:
    store = TransferStore("The export", SkippingClock(), max_items=2, max_bytes=9, idle_s=10)
    slow, fast = store.offer(b"slow"), store.offer(b"fast")
    assert store.read(fast, 0, 9) == b"fast"
    store.offer(b"next")
    assert store.read(slow, 1, 2) == b"lo"
    with pytest.raises(Refused, match="too many began at once"):
        store.read(fast, 0, 9)
