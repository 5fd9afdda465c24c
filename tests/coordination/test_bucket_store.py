"""Tables where the members are not equal: the leader has stepped down, or a replica is behind."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from types import SimpleNamespace
from typing import Any

import nats.errors
import nats.js.errors
import pytest

from garrison.coordination import stream_writer as stream_write
from garrison.coordination.bucket_store import EngineBucket
from garrison.coordination.link import BucketEntry, CaughtUp, Change, Removed
from garrison.coordination.session import EngineSession
from garrison.coordination.stream_reader import collect_current_entries
from garrison.core.errors import ClusterUnavailable
from tests.support.clock import FakeClock
from tests.support.played import played


class Link:
    """A link whose engine hears nothing of the next `deaf` messages, and loses the `lost` ones after them."""

    def __init__(self, deaf: int = 0, lost: int = 0) -> None:
        self.deaf, self.lost = deaf, lost
        self.ids: list[str] = []
        self.taken: list[bool] = []
        client: Any = SimpleNamespace(jetstream=lambda timeout: self, new_inbox=lambda: "_INBOX.x")
        self._session = EngineSession(client, "m1:1516", FakeClock())

    def require_session(self) -> EngineSession:
        return self._session

    def record_write_result(self, *, was_accepted: bool) -> None:
        self.taken.append(was_accepted)

    async def add_stream(self, config: object) -> None:
        """The table is there."""

    async def publish(self, subject: str, value: bytes, timeout: float, headers: dict[str, str]) -> Any:
        self.ids.append(headers["Nats-Msg-Id"])
        self.deaf -= 1
        if self.deaf >= 0:
            raise nats.js.errors.NoStreamResponseError
        self.lost -= 1
        if self.lost >= 0:
            raise nats.errors.TimeoutError
        return SimpleNamespace(seq=7)


@pytest.fixture(autouse=True)
def no_pauses(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(stream_write, "LEADER_PAUSES_S", (0.0, 0.0))


@played
async def test_a_bucket_write_during_a_leader_election_succeeds_once_a_new_leader_is_elected() -> None:
    link: Any = Link(deaf=2)
    assert await EngineBucket(link, "items", None, 3).put("a", b"1") == 7
    assert link.taken == [True]


@played
async def test_write_raises_cluster_unavailable_if_no_new_leader_is_elected_in_time() -> None:
    link: Any = Link(deaf=3)
    with pytest.raises(ClusterUnavailable):
        await EngineBucket(link, "items", None, 3).put("a", b"1")
    assert link.taken == [False]


@played
async def test_a_write_lost_by_the_former_leader_is_resent_with_the_same_id() -> None:
    link: Any = Link(deaf=1, lost=2)
    assert await EngineBucket(link, "items", None, 3).put("a", b"1") == 7
    assert len(link.ids) == 4 and len(set(link.ids)) == 1, "the engine can know it again"
    with pytest.raises(ClusterUnavailable):
        await EngineBucket(Link(lost=3), "items", None, 3).put("a", b"1")  # type: ignore[arg-type]


def entry(key: str, revision: int) -> BucketEntry:
    return BucketEntry(key=key, value=b"", revision=revision)


async def told(*changes: Change) -> AsyncGenerator[Change, None]:
    for change in changes:
        yield change


@played
async def test_bucket_listing_includes_all_earlier_writes_even_if_the_replica_lags() -> None:
    """A replica says that it is through with what it has, and gets the rest a moment later."""
    behind = (
        entry("1", 1),
        entry("2", 2),
        CaughtUp(),
        Removed(key="1", revision=3),
        entry("3", 4),
        entry("4", 5),
    )
    for minimum, keys in ((0, "12"), (2, "12"), (3, "2"), (4, "23")):
        assert (
            "".join(each.key for each in await collect_current_entries(told(*behind), "pushed", minimum))
            == keys
        )
    with pytest.raises(ClusterUnavailable):
        await collect_current_entries(told(*behind), "pushed", 6)
