"""Real nodes that are one version apart work together and replace each other as master; nodes two versions apart
refuse.

A test double sends the numbers and members of the next version. `test_previous_release.py` runs the real previous one.
"""

from __future__ import annotations

import sys
from pathlib import Path

import pytest

from garrison.core.errors import GarrisonError
from tests.support import next_version_node
from tests.support.cluster import ENDS_WITHIN_S, Cluster, cluster


def make_newer(nodes: Cluster, name: str) -> None:
    nodes[name].program = (sys.executable, next_version_node.__file__)


@pytest.mark.long
def test_nodes_one_version_apart_interoperate_and_two_versions_apart_are_rejected(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with cluster(tmp_path, masters=3, workers=1, start=False) as nodes:
        make_newer(nodes, "m2")
        nodes.start("m1", "m2", "m3")
        nodes.wait(nodes.master, what="one master")
        nodes.wait(lambda: len(nodes.ask("m1", "nodes", {"names": []})) == 3, what="three nodes")
        for master in ("m2", "m1"):
            nodes.promote(master)
            for name in ("m1", "m2", "m3"):
                nodes.change(name, "add_agent", {"name": f"of-{master}-at-{name}"})
        for name in ("m1", "m2", "m3"):
            nodes.change(name, "add_group", {"group": f"from-{name}"})
            nodes.wait(
                lambda name=name: nodes.garrison(name, "cluster", "drift").returncode == 0,
                what="the new group is on all nodes",
            )
        told = ("m2", "it runs version 99.0.0", "finish the upgrade")
        nodes.wait(
            lambda: all(text in nodes.garrison("m1", "cluster", "status").stdout for text in told),
            what="the newer node is told of",
        )
        make_newer(nodes, "w1")
        monkeypatch.setenv(next_version_node.HIGHER, "2")
        nodes["w1"].start()
        assert nodes["w1"].process is not None and nodes["w1"].process.wait(ENDS_WITHIN_S) != 0
        assert "more than one version apart" in nodes["w1"].log()
        with pytest.raises(GarrisonError):
            nodes.ask("w1", "status")
