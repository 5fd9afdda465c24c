"""The data of a node, as the other nodes read it."""

from __future__ import annotations

from dataclasses import replace

import pytest

from garrison.coordination.identity.node_info import NodeInfo, decode_node_info, encode_node_info
from garrison.core.errors import PeerError


def test_node_info_with_control_characters_in_the_name_is_rejected() -> None:
    node_info = NodeInfo(
        name="node01", instance="i", type="worker", version="1", address="192.0.2.7", joined_at=1.0
    )
    assert decode_node_info(encode_node_info(node_info)) == node_info
    for text in ("a\nb", "\x1b[2J", "\u009b1m", "\u202ea"):
        with pytest.raises(PeerError, match="control characters in its member 'name'"):
            decode_node_info(encode_node_info(replace(node_info, name=text)))
