"""The engine's own list of members, read strictly, and a member taken out of a real engine."""

from __future__ import annotations

import asyncio
import contextlib
import json
from pathlib import Path

import nats.errors
import pytest

from garrison.coordination.identity.certificates import derive_authorities
from garrison.coordination.peers_client import CountedPeer, EnginePeers, decode_peers
from garrison.core.clock import SystemClock
from garrison.core.entropy import SystemEntropy
from garrison.core.errors import ClusterUnavailable, CoordinationError, PeerError
from tests.support.engine import KEY, engines, linked
from tests.support.wait import until


def answer(**group: object) -> bytes:
    return json.dumps({"data": {"meta_cluster": {"leader": "n0", "peer": "p0", **group}}}).encode()


def test_the_decoded_nats_peer_list_has_the_leader_and_each_replica_with_its_online_state() -> None:
    replicas = [
        {"name": "n1", "peer": "p1"},
        {"name": "Server name unknown at this time", "peer": "p2", "offline": True},
    ]
    assert decode_peers(answer(replicas=replicas)) == (
        CountedPeer(id="p0", node="n0", is_online=True),
        CountedPeer(id="p1", node="n1", is_online=True),
        CountedPeer(id="p2", node="", is_online=False),
    )
    farewell_missed = [
        {"name": "n1", "peer": "p1", "active": 11 * 10**9},
        {"name": "n2", "peer": "p2", "active": 10**9},
    ]
    assert [each.is_online for each in decode_peers(answer(replicas=farewell_missed))] == [True, False, True]
    assert decode_peers(answer()) == (CountedPeer(id="p0", node="n0", is_online=True),)


@pytest.mark.parametrize(
    "text", [b"", b"[]", b"{}", b'{"data": 1}', b'{"data": {"meta_cluster": []}}', answer(replicas=[1])]
)
def test_a_malformed_peer_list_is_refused(text: bytes) -> None:
    with pytest.raises(PeerError):
        decode_peers(text)


@pytest.mark.engine
def test_removed_member_disappears_from_the_nats_peer_list(tmp_path: Path) -> None:
    async def story() -> None:
        async with engines(tmp_path, 3) as three, linked(three[0], "n0") as link:
            await until(lambda: link.open_bucket("agents"), what="a table that has a leader")
            peers = EnginePeers("n0", SystemClock(), SystemEntropy(), tmp_path)
            member = link.get_connected_member()
            assert member is not None
            asked = (member, derive_authorities(KEY, "test").nodes, three[0].files)

            async def are(wanted: set[str]) -> bool:
                return {each.node for each in await peers.list_peers(*asked)} == wanted

            await until(lambda: are({"n0", "n1", "n2"}), what="all are known by name")
            await three[2].end()

            async def gone() -> list[CountedPeer]:
                return [each for each in await peers.list_peers(*asked) if not each.is_online]

            (lost,) = await until(gone, what="one is off")
            assert lost.node == "n2"

            async def counts_no_more() -> bool:
                """Asked again: while the others elect a leader nobody hears it, or the answer is lost."""
                if await are({"n0", "n1"}):
                    return True
                with contextlib.suppress(CoordinationError):
                    await peers.remove_peer(lost, *asked)
                return False

            await until(counts_no_more, what="it counts no more")
            three[2].begin()
            assert not list(tmp_path.glob("membership.*")), "the leaf is not kept"
            other = derive_authorities("f" * 32, "test").nodes
            with pytest.raises(ClusterUnavailable):
                await peers.list_peers(member, other, three[0].files)

    asyncio.run(story())


@pytest.mark.engine
def test_regular_node_credentials_cannot_remove_a_nats_cluster_member(tmp_path: Path) -> None:
    async def story() -> None:
        async with engines(tmp_path, 1) as (lone,), linked(lone, "n0") as link:
            for subject in ("$JS.API.SERVER.REMOVE", "$SYS.REQ.SERVER.PING.JSZ"):
                with pytest.raises((nats.errors.NoRespondersError, nats.errors.TimeoutError)):
                    await link.require_client().request(subject, b"{}", timeout=1)

    asyncio.run(story())
