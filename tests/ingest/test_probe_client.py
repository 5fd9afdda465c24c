"""A node names itself only to a prober that has the cluster's key."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.core.errors import PeerError
from garrison.ingest.probe_client import probe_node_name
from garrison.wire import node_probe
from tests.ingest.lab import CLUSTER_KEY, Node, running, scene

NONCE = bytes(node_probe.NONCE_BYTES)


def test_probe_returns_the_node_name_only_with_the_correct_cluster_key(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path)) as node:
            assert await probe_node_name("127.0.0.1", node.port, CLUSTER_KEY, 60) == "node01"
            assert await probe_node_name("127.0.0.1", node.port, "x" * 32, 60) is None
            node.server.refuse_new_agents("drained")
            with pytest.raises(ConnectionRefusedError):
                await probe_node_name("127.0.0.1", node.port, CLUSTER_KEY, 60)

    scene(play())


def test_probe_response_hides_the_node_name_and_is_invalid_for_another_nonce() -> None:
    probe = node_probe.encode_probe(CLUSTER_KEY, NONCE)
    answer = node_probe.encode_probe_response(probe, CLUSTER_KEY, "node01", b"n" * len(NONCE))
    assert b"node01" not in answer
    with pytest.raises(PeerError):
        node_probe.decode_probe_response(
            answer, node_probe.encode_probe(CLUSTER_KEY, b"o" * len(NONCE)), CLUSTER_KEY
        )


def test_node_without_a_cluster_key_responds_to_an_empty_key_probe_with_a_plain_pong() -> None:
    assert (
        node_probe.encode_probe_response(node_probe.encode_probe("", NONCE), "", "node01", NONCE) == b"#pong"
    )
