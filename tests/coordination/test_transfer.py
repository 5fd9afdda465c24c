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
    return asyncio.run(transfers.download(transfer))


@pytest.mark.parametrize("bytes_per_s", [32_000, 250_000, 5_000_000])
def test_transfer_window_settles_somewhat_above_the_bandwidth_delay_product(bytes_per_s: int) -> None:
    window, round_trip_s = TransferWindow(), 0.1
    for _ in range(100):
        took_s = max(round_trip_s, window.size_bytes / bytes_per_s)
        window.record_response(window.next_chunk_size_bytes(1), window.size_bytes, took_s)
    assert round_trip_s < window.size_bytes / bytes_per_s < 0.3


def test_transfer_is_reported_as_failing_during_a_long_nats_outage_and_then_resumes() -> None:
    clock, offsets, problems = SkippingClock(), [], set()
    transfers = Transfers(clock)

    async def move(offset: int, length: int, timeout_s: float) -> Chunk:
        problems.update(transfers.describe_failing_transfers({}))
        if offset > 500_000 and clock.at_s < 300:
            raise ClusterUnavailable("cut")
        offsets.append(offset)
        return Chunk(DATA[offset : offset + length], len(DATA))

    assert read(transfers, move) == DATA
    assert offsets == sorted(set(offsets))
    assert problems == {"the transfer of data keeps failing: check the network and the other nodes (cut)"}
    assert transfers.describe_failing_transfers({}) == []


def test_transfer_fails_if_the_peer_node_remains_unavailable() -> None:
    async def move(offset: int, length: int, timeout_s: float) -> Chunk:
        if offset:
            raise NodeUnavailable("gone")
        return Chunk(DATA[:length], len(DATA))

    with pytest.raises(NodeUnavailable):
        read(Transfers(SkippingClock()), move)


def test_a_download_requests_each_fixed_size_chunk_once_and_fails_on_a_short_chunk() -> None:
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


def test_status_lists_five_failing_transfers_and_summarizes_the_rest_as_a_count() -> None:
    clock = SkippingClock()
    transfers = Transfers(clock)
    for clock.at_s in (0.0, 30.0):
        for number in range(8):
            with pytest.raises(ClusterUnavailable), transfers.recording_failures(f"file{number}"):
                raise ClusterUnavailable("cut")
    problems = transfers.describe_failing_transfers({})
    assert len(problems) == 6 and problems[-1].startswith("3 more transfers keep failing")


def test_transfer_with_a_corrupted_byte_fails_the_checksum() -> None:
    async def move(offset: int, length: int, timeout_s: float) -> Chunk:
        return Chunk((DATA[:-1] + b"?")[offset : offset + length], len(DATA))

    with pytest.raises(CoordinationError, match="the transfer of data has a wrong checksum"):
        read(Transfers(SkippingClock()), move)


def test_slow_upload_with_duplicate_chunks_completes_and_expires_only_when_idle() -> None:
    clock, name = SkippingClock(), sha256(b"abc").hexdigest()[:16]
    store = TransferStore("The upload", clock, max_items=2, max_bytes=3, idle_s=10)
    for offset, chunk in ((0, b"a"), (1, b"b"), (0, b"a")):
        store.write(name, offset, chunk)
        clock.at_s += 9
    with pytest.raises(Refused, match="incomplete"):
        asyncio.run(store.get_finished_upload(name))
    for offset, chunk in ((3, b""), (2, b"cd")):
        with pytest.raises(Refused, match=f"does not continue at byte {offset}, or exceeds 3 bytes"):
            store.write(name, offset, chunk)
    store.write(name, 2, b"c")
    assert asyncio.run(store.get_finished_upload(name)) == b"abc"
    clock.at_s += 10
    with pytest.raises(Refused, match="paused for too long"):
        store.read(name, 0, 1)


def test_full_transfer_store_evicts_finished_downloads_before_unfinished_ones() -> None:
    store = TransferStore("The export", SkippingClock(), max_items=2, max_bytes=9, idle_s=10)
    slow, fast = store.add_download(b"slow"), store.add_download(b"fast")
    assert store.read(fast, 0, 9) == b"fast"
    store.add_download(b"next")
    assert store.read(slow, 1, 2) == b"lo"
    with pytest.raises(Refused, match="too many began at once"):
        store.read(fast, 0, 9)
