"""A new cluster gets the new engine port, an existing one keeps its port, and a member with another port says so."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from garrison.cli.backup.archive_store import NODE_CONFIG, write_archive
from garrison.config.reader import load_manager_config
from tests.support.cluster import GARRISON, KEY, Cluster, cluster, run_garrison
from tests.support.peers.previous_release import previous_garrison


def create_node(home: Path, *options: str) -> tuple[int, str]:
    done = run_garrison(["init", "manager", "--home", str(home), "--key", KEY, *options])
    assert (done.returncode, done.stderr) == (0, "")
    return load_manager_config(home).config.cluster.engine_port, done.stdout


def set_engine_port(home: Path, port: int | None) -> None:
    conf, element = home / "etc/ossec.conf", f"<engine_port>{port}</engine_port>" if port else ""
    conf.write_text(re.sub(r"<engine_port>\d+</engine_port>", element, conf.read_text()))


def create_joining_node(nodes: Cluster, name: str) -> tuple[int, str]:
    members = ",".join(nodes.members)
    return create_node(
        nodes.folder / name, "--node-name", name, "--nodes", members, "--port", str(nodes.port)
    )


def test_new_home_gets_the_new_port_and_a_home_without_the_option_keeps_1517(tmp_path: Path) -> None:
    assert create_node(tmp_path)[0] == 11516
    set_engine_port(tmp_path, None)
    assert run_garrison(["init", "refresh", "--home", str(tmp_path)]).returncode == 0
    assert load_manager_config(tmp_path).config.cluster.engine_port == 1517
    assert create_node(tmp_path, "--force")[0] == 1517
    assert create_node(tmp_path, "--force", "--engine-port", "11516")[0] == 11516


@pytest.mark.engine
@pytest.mark.long
@pytest.mark.parametrize("is_previous", [False, True])
def test_new_node_gets_the_port_of_a_running_member(tmp_path: Path, is_previous: bool) -> None:
    with cluster(tmp_path, start=False, program=previous_garrison() if is_previous else GARRISON) as nodes:
        port, output = create_joining_node(nodes, "early")
        assert port == 11516 and "no running member told its port" in output and "1517" in output
        nodes.start()
        assert create_joining_node(nodes, "late")[0] == nodes.engine_port
        set_engine_port(nodes["m1"].home, None)
        assert create_joining_node(nodes, "last")[0] == 1517


@pytest.mark.engine
@pytest.mark.long
def test_member_with_another_port_names_both_and_the_cluster_moves_to_it(tmp_path: Path) -> None:
    with cluster(tmp_path, masters=3, start=False) as nodes:
        set_engine_port(nodes["m3"].home, 11516)
        for node in nodes.nodes.values():
            node.start()
        problem = f"the member {nodes['m1'].address} has the engine port {nodes.engine_port}, and this node has 11516"
        nodes.wait(lambda: problem in str(nodes.ask("m3", "status")["problems"]))
        assert problem in nodes["m3"].log()
        nodes["m3"].stop()
        set_engine_port(nodes["m3"].home, nodes.engine_port)
        nodes.start("m3")
        nodes.wait(nodes.master)
        nodes.change("m1", "add_agent", {"name": "web01"})

        for node in nodes.nodes.values():
            node.stop()
            set_engine_port(node.home, 11516)
        nodes.start()
        nodes.wait(nodes.master)
        assert nodes.wait(lambda: nodes.ask("m2", "agent", {"id": "001"}))["name"] == "web01"


def test_restore_names_the_other_port_of_the_saved_cluster(tmp_path: Path) -> None:
    old, new, backup = tmp_path / "old", tmp_path / "new", tmp_path / "backup.tar.gz"
    create_node(old, "--nodes", "127.0.2.1,127.0.2.2,127.0.2.3", "--engine-port", "1517")
    set_engine_port(old, None)
    write_archive(backup, "wazuh", "node01", {NODE_CONFIG: (old / "etc/ossec.conf").read_bytes()})
    create_node(new)
    done = run_garrison(["restore", str(backup), "--home", str(new), "--dry-run"])
    assert "had the engine port 1517, and this node has 11516" in done.stdout, done.stderr
