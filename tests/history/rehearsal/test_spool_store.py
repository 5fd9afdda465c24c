"""The spool of a rehearsal: order, limits, and files of a hostile node."""

from __future__ import annotations

import zlib
from hashlib import sha256
from pathlib import Path

import msgspec
import pytest

from garrison.core.errors import PeerError
from garrison.history.rehearsal import spool_store
from garrison.history.rehearsal.spool_store import MAX_BLOCK_BYTES, SpoolWriter, read_spool
from tests.history.rehearsal.past import event


def test_a_spool_of_several_blocks_returns_slightly_unordered_events_by_time(tmp_path: Path) -> None:
    events = [event(number - 500 * (number % 7 == 0), f"\xff {number}") for number in range(40_000)]
    writer = SpoolWriter(tmp_path / "spool", 3)
    assert all(writer.try_add(events[start : start + 500]) for start in range(0, len(events), 500))
    digest, content = writer.finish(), (tmp_path / "spool").read_bytes()
    assert (digest, writer.size_bytes) == (sha256(content).hexdigest(), len(content))
    assert list(read_spool(tmp_path / "spool", 3)) == sorted(events, key=lambda arrival: arrival.at)


def test_a_spool_refuses_events_beyond_the_share_of_its_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(spool_store, "MAX_SPOOL_BYTES", 600)
    writer = SpoolWriter(tmp_path / "spool", 3)
    assert writer.try_add([event(1)]) and not writer.try_add([event(2)])
    writer.finish()
    monkeypatch.setattr(spool_store, "MAX_SPOOL_EVENTS", 2)
    with pytest.raises(PeerError, match="too many events"):
        list(read_spool(tmp_path / "spool", 3))


@pytest.mark.parametrize(
    "block",
    [
        b"",
        b"no zlib",
        zlib.compress(b"\x90"),
        zlib.compress(b"\x90")[:-2],
        zlib.compress(bytes(MAX_BLOCK_BYTES + 1)),
        zlib.compress(msgspec.msgpack.encode([("1", b"", b"", float("nan"), 0.0)])),
        zlib.compress(msgspec.msgpack.encode([("1", b"", b"", 1.0, 0.0)] * 20_000)),
    ],
    ids=["empty", "no zlib", "no events", "cut", "bomb", "no time", "long list"],
)
def test_a_damaged_block_is_refused(tmp_path: Path, block: bytes) -> None:
    (tmp_path / "spool").write_bytes(len(block).to_bytes(4) + block)
    with pytest.raises(PeerError):
        list(read_spool(tmp_path / "spool", 3))
