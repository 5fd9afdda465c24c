"""Where a message of a watch stands, as its reply subject says."""

from __future__ import annotations

import pytest
from nats.aio.msg import Msg

from garrison.coordination.stream_reader import parse_delivery_info
from garrison.core.errors import ClusterUnavailable

REPLIES = [
    "$JS.ACK.KV_agents.c1.1.205.7.1700000000000000000.41",
    "$JS.ACK._.acc.KV_agents.c1.1.205.7.1700000000000000000.41",
    "$JS.ACK.hub.acc.KV_agents.c1.1.205.7.1700000000000000000.41.token",
]


@pytest.mark.parametrize("reply", REPLIES)
def test_a_jetstream_reply_subject_parses_to_the_same_sequence_numbers_as_in_nats_py(reply: str) -> None:
    metadata = Msg.Metadata._from_reply(reply)
    assert parse_delivery_info(reply) == (
        metadata.sequence.stream,
        metadata.sequence.consumer,
        metadata.num_pending,
    )
    assert parse_delivery_info(reply) == (205, 7, 41)


@pytest.mark.parametrize(
    "reply", ["", "x", "$JS.ACK.a", "$JS.ACK.a.b.1.x.7.1.2", "$JS.NAK.a.b.1.205.7.1.2", "a." * 9]
)
def test_parsing_a_malformed_jetstream_reply_subject_raises_cluster_unavailable(reply: str) -> None:
    with pytest.raises(ClusterUnavailable):
        parse_delivery_info(reply)
