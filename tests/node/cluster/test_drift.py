"""`garrison cluster drift` on real nodes."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.support.cluster import KEY, cluster


@pytest.mark.long
def test_cluster_drift_reports_a_setting_edited_on_one_node_with_node_name_and_line_number(
    tmp_path: Path,
) -> None:
    with cluster(tmp_path, masters=3) as nodes:
        nodes.wait(nodes.master, what="one master")
        nodes.wait(
            lambda: "3 nodes agree" in nodes.garrison("m1", "cluster", "drift").stdout,
            what="the master's files on all nodes",
        )
        conf = nodes["m2"].home / "etc/ossec.conf"
        text = conf.read_text()
        conf.write_text(text.replace("<logall_json>no</logall_json>", "<logall_json>yes</logall_json>"))
        assert conf.read_text() != text
        done = nodes.garrison("m3", "cluster", "drift", "--all")
        assert done.returncode == 1
        line = text[: text.index("<logall_json>no")].count("\n") + 1
        assert "global/logall_json" in done.stdout and f"yes    etc/ossec.conf:{line}" in done.stdout
        assert "edit it on m2, then a restart there" in done.stdout
        assert "<global> needs a restart" in done.stdout and "cluster/node_name" in done.stdout
        assert KEY not in done.stdout
        fragment = tmp_path / "common.conf"
        fragment.write_text("<global>\n<logall_json>no</logall_json></global>")
        assert nodes.garrison("m1", "cluster", "config", "push", str(fragment)).returncode == 0
        done = nodes.garrison("m1", "cluster", "drift", "--all")
        assert "overridden on all nodes by the pushed configuration" in done.stdout, done.stdout
        assert nodes.garrison("m1", "cluster", "config", "remove").returncode == 0
        nodes["m3"].stop()
        answer = json.loads(nodes.garrison("m1", "cluster", "drift", "--json").stdout)
        assert {each["path"] for each in answer["settings"] if not each["may"]} == {"global/logall_json"}
        nodes["m1"].stop()
        assert nodes.garrison("m1", "cluster", "drift").returncode == 2
