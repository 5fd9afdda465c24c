"""Replacing `<nodes>` keeps the rest of the file byte for byte."""

from __future__ import annotations

import pytest

from garrison.config.nodes_edit import replace_cluster_nodes
from garrison.core.errors import Refused

BEFORE = """<ossec_config>
  <!-- ours: <cluster><nodes><node>old</node></nodes></cluster> -->
  <cluster>
    <name>c</name>
    <nodes>
      <node>10.0.0.1</node>   <!-- </nodes> the first -->
    </nodes>
    <key>k</key>  <!-- kept -->
  </cluster>
</ossec_config>
"""


def test_replacing_the_node_list_leaves_the_rest_of_the_file_unchanged() -> None:
    after = replace_cluster_nodes(BEFORE, ["10.0.0.1", "fd00::2"])
    head, tail = BEFORE.split(
        "    <nodes>\n      <node>10.0.0.1</node>   <!-- </nodes> the first -->\n    </nodes>"
    )
    assert after == (
        f"{head}    <nodes>\n      <node>10.0.0.1</node>\n      <node>fd00::2</node>\n    </nodes>{tail}"
    )
    assert replace_cluster_nodes(after, ["10.0.0.1", "fd00::2"]) == after


def test_only_the_last_cluster_section_is_edited() -> None:
    text = (
        "<cluster><nodes><node>a</node></nodes></cluster>\n<cluster><nodes><node>b</node></nodes></cluster>\n"
    )
    after = replace_cluster_nodes(text, ["c"])
    assert "<node>a</node>" in after and "<node>b</node>" not in after and "<node>c</node>" in after


@pytest.mark.parametrize(
    "text",
    [
        "", "<cluster></cluster>", "<nodes><node>a</node></nodes>",
        "<cluster><nodes></nodes><nodes></nodes></cluster>", "<!-- <cluster><nodes></nodes></cluster> -->",
    ],
)  # fmt: skip
def test_edit_is_rejected_unless_the_file_has_exactly_one_nodes_element(text: str) -> None:
    with pytest.raises(Refused, match="must have one <nodes>"):
        replace_cluster_nodes(text, ["a"])
