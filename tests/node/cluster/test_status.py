"""`garrison cluster status` on real nodes: healthy, after a loss, without a majority."""

from __future__ import annotations

import json
import os
import signal
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster import cluster


@pytest.mark.long
def test_cluster_status_reports_healthy_then_warning_then_no_majority_as_nodes_stop(tmp_path: Path) -> None:
    with cluster(tmp_path, masters=3) as nodes:
        nodes.wait(nodes.master, what="one master")

        def status(at: str) -> int:
            return nodes.garrison(at, "cluster", "status").returncode

        def said(at: str) -> str:
            return nodes.garrison(at, "cluster", "status").stdout

        nodes.wait(lambda: status("m1") == 0, what="healthy")
        nodes.wait(lambda: status("m2") == 0, what="healthy as m2 sees it")
        watched = ("cluster", "status", "--watch", "--times", "1")
        nodes.wait(
            lambda: "3 of 3 engine members up, 2 needed" in nodes.garrison("m2", *watched).stdout,
            what="the same, watched",
        )

        def view() -> dict[str, Any]:
            whole = json.loads(nodes.garrison("m1", "cluster", "status", "--json").stdout)
            return dict(whole["view"])

        nodes.wait(lambda: {each["name"] for each in view()["nodes"]} == {"m1", "m2", "m3"}, what="all nodes")
        nodes.wait(lambda: view()["term"], what="the term is written down")
        nodes.wait(lambda: view()["master"] == nodes.wait(nodes.master), what="the master, as all have it")
        nodes.wait(lambda: all(abs(each["offset_s"]) < 0.5 for each in view()["nodes"]), what="equal clocks")

        copy = nodes["m1"].home / "queue/known_nodes.json"
        nodes.wait(lambda: '"m3"' in copy.read_text(), what="the cluster remembers m3")
        nodes["m3"].stop()
        text = nodes.wait(
            lambda: said("m1") if "one more loss stops all changes" in said("m1") else "",
            what="a member is missing",
        )
        assert "WARNING" in text
        nodes.wait(lambda: status("m1") == 1, what="a warning")
        nodes.wait(
            lambda: [each["name"] for each in view()["nodes"] if each["is_down"]] == ["m3"], what="m3 is down"
        )
        engine = int((nodes["m2"].home / "queue/engine/engine.pid").read_text())
        nodes["m2"].signal(signal.SIGSTOP)
        os.kill(engine, signal.SIGKILL)
        nodes["m2"].kill()
        nodes.wait(lambda: "no majority" in said("m1"), what="it knows that it is alone")
        nodes.wait(lambda: status("m1") == 2, what="the cluster cannot do its work")
        nodes["m1"].stop()
        assert status("m1") == 3
