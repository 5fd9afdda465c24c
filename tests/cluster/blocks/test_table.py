"""The merge of two parts after the engine went back in time."""

from __future__ import annotations

from msgspec.structs import replace

from garrison.cluster.blocks.table import Block, Host, HostReport, Part, change_part, merge_encoded_parts
from garrison.core.rpc import decode, encode
from garrison.wire.blocks import BlockReport, Target


def test_a_merge_lists_a_lifted_block_only_if_it_was_ordered_again() -> None:
    def count_merged(older: Part, newer: Part) -> int:
        return len(decode(merge_encoded_parts(encode(older), encode(newer)), Part).blocks)

    block = Block(Host("001"), Target("firewall-drop", "192.0.2.77"), "drop", 1, 1, 0)
    listed = change_part(Part(), [block], (), 1).part
    lifted = change_part(listed, (), [HostReport(block.host, BlockReport(block.target, "ended"), 2)], 2).part
    lifted = change_part(lifted, (), (), 1000).part
    assert count_merged(lifted, listed) == count_merged(listed, lifted) == 0
    assert count_merged(lifted, change_part(listed, [replace(block, ordered_at=2000)], (), 2000).part) == 1
    assert count_merged(lifted, change_part(listed, [replace(block, ordered_at=1.5)], (), 1.5).part) == 0
