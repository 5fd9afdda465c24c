"""Pushed configuration is checked by every node first, stored in versions, and restored as a whole."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from tests.support.cluster import Cluster, cluster

GOOD = "<ossec_config>\n  <alerts>\n    <log_alert_level>7</log_alert_level>\n  </alerts>\n</ossec_config>\n"


def push(nodes: Cluster, at: str, folder: Path, text: str, *more: str) -> tuple[int, str]:
    file = folder / "push.conf"
    file.write_text(text)
    done = nodes.garrison(at, "cluster", "config", "push", str(file), *more)
    return done.returncode, done.stdout + done.stderr


def says(nodes: Cluster, at: str, words: str, *texts: str) -> None:
    """Wait until `garrison cluster WORDS` prints all texts, because the engine's members may be some entries apart."""
    nodes.wait(
        lambda: all(text in nodes.garrison(at, "cluster", *words.split()).stdout for text in texts),
        what=f"{words} at {at}: {texts}",
    )


@pytest.mark.long
def test_a_pushed_config_is_validated_versioned_and_applied_on_all_three_nodes(tmp_path: Path) -> None:
    with cluster(tmp_path, masters=3) as nodes:
        nodes.wait(nodes.master, what="one master")
        assert "No configuration was pushed" in nodes.garrison("m1", "cluster", "config", "history").stdout
        tried = push(nodes, "m2", tmp_path, GOOD, "--dry-run")
        assert tried == (0, "Every node accepts it.\n")
        assert not (nodes["m1"].home / "etc/pushed/ossec.conf").exists()
        status, words = push(nodes, "m2", tmp_path, GOOD, "-m", "fewer alerts")
        assert status == 0 and "Version 1 is on every node." in words, words
        for node in nodes.nodes.values():
            assert (node.home / "etc/pushed/ossec.conf").read_text() == GOOD
        assert "version 1 is the same" in push(nodes, "m3", tmp_path, GOOD)[1], "again changes nothing"

        for wrong, place in (
            ("<ossec_config>\n<cluster><name>x</name></cluster></ossec_config>", "pushed (new):2"),
            (
                "<ossec_config>\n\n<alerts><log_alert_level>99</log_alert_level></alerts></ossec_config>",
                "pushed (new):3",
            ),
            ("<ossec_config>", "pushed (new):1"),
            ("", "the text has no sections"),
        ):
            status, words = push(nodes, "m1", tmp_path, wrong)
            assert status == 1 and "Nothing was changed" in words and place in words, words
            assert "\\x" not in words, "each fault has a line"
        second = GOOD.replace("7", "9").replace(
            "<alerts>", "<global><logall>yes</logall></global>\n  <alerts>"
        )
        status, words = push(nodes, "m1", tmp_path, second)
        assert status == 0 and "m2 needs a restart to apply the changes in <global>" in words, words
        says(nodes, "m3", "config diff", "-    <log_alert_level>7", "+    <log_alert_level>9")
        back = nodes.garrison("m1", "cluster", "config", "rollback")
        assert back.returncode == 0 and "Version 3 is on every node." in back.stdout, back.stderr
        says(nodes, "m2", "config show", GOOD)
        for name in ("m2", "m3"):
            says(nodes, name, "journal", "version 1: fewer alerts", "configuration rolled back")
        noted = json.loads(nodes.garrison("m3", "cluster", "journal", "--json").stdout)
        assert [change["about"].split(":")[0] for change in noted] == ["version 3", "version 2", "version 1"]
        says(nodes, "m1", "config history", "back to version 1")
        versions = json.loads(nodes.garrison("m1", "cluster", "config", "history", "--json").stdout)
        again = nodes.garrison("m3", "cluster", "config", "rollback")
        assert again.returncode == 0 and "version 3 is the same" in again.stdout, (
            "given again it goes no further"
        )
        assert [version["number"] for version in versions] == [3, 2, 1]
        assert versions[2]["message"] == "fewer alerts" and versions[2]["who"].endswith("@m2")
        assert "back to version 1" in versions[0]["message"]
        assert nodes.garrison("m1", "cluster", "config", "show", "77").returncode == 1

        own = GOOD.replace("7", "11")
        status, words = push(nodes, "m1", tmp_path, own, "--nodes", "m2")
        assert status == 0 and "Version 4" in words, words
        says(nodes, "m1", "config show --node m2", own)
        assert (nodes["m2"].home / "etc/pushed/node.conf").read_text() == own
        assert not (nodes["m1"].home / "etc/pushed/node.conf").exists()
        removed = nodes.garrison("m3", "cluster", "config", "remove", "--nodes", "m2")
        assert removed.returncode == 0 and not (nodes["m2"].home / "etc/pushed/node.conf").exists()

        nodes["m3"].stop()
        third = GOOD.replace("7", "8")
        assert push(nodes, "m1", tmp_path, third)[0] == 0, "two of three are enough"
        nodes.start("m3")
        path = nodes["m3"].home / "etc/pushed/ossec.conf"
        nodes.wait(lambda: path.read_text() == third, what="the node that was away takes it on return")


@pytest.mark.long
def test_a_config_push_changes_no_node_if_any_node_rejects_the_config(tmp_path: Path) -> None:
    with cluster(tmp_path, masters=3) as nodes:
        nodes.wait(nodes.master, what="one master")
        assert push(nodes, "m1", tmp_path, GOOD)[0] == 0
        conf = nodes["m2"].home / "etc/ossec.conf"
        whole = conf.read_text()
        conf.write_text(whole.replace("</ossec_config>", "", 1))
        status, words = push(nodes, "m1", tmp_path, GOOD.replace("7", "5"))
        assert status == 1 and "m2: " in words and "Nothing was changed" in words
        conf.write_text(whole)
        for node in nodes.nodes.values():
            assert (node.home / "etc/pushed/ossec.conf").read_text() == GOOD

        secret = push(nodes, "m1", tmp_path, "<alerts><!-- <key>0123</key> --></alerts>")
        assert secret[0] == 1 and "secrets cannot be pushed" in secret[1]
        folder = nodes["m2"].home / "etc/pushed/node.conf"
        folder.mkdir()
        status, words = push(nodes, "m3", tmp_path, GOOD.replace("7", "5"), "--nodes", "m1", "m2")
        assert status == 1 and "The former version was restored" in words and "m2: version 2" in words, words
        folder.rmdir()
        for name, node in nodes.nodes.items():
            nodes.wait(
                lambda node=node: not (node.home / "etc/pushed/node.conf").exists(), what=f"{name} is back"
            )
        says(nodes, "m2", "config history", "garrison", "not every node used version 2")


@pytest.mark.long
def test_a_returning_node_keeps_its_last_valid_config_if_the_newest_push_is_invalid_for_it(
    tmp_path: Path,
) -> None:
    with cluster(tmp_path, masters=3) as nodes:
        nodes.wait(nodes.master, what="one master")
        assert push(nodes, "m1", tmp_path, GOOD)[0] == 0
        nodes["m3"].stop()
        pushed = "<auth><force><enabled>no</enabled></force></auth>"
        assert push(nodes, "m1", tmp_path, pushed)[0] == 0
        conf = nodes["m3"].home / "etc/ossec.conf"
        whole = conf.read_text()
        nodes["m3"].start()
        path = nodes["m3"].home / "etc/pushed/ossec.conf"
        nodes.wait(lambda: path.read_text() == pushed, what="it takes what it can")
        nodes["m3"].stop()
        rules = "<ruleset><rule_dir>etc/more</rule_dir></ruleset>"
        for name in ("m1", "m2"):
            (nodes[name].home / "etc/more").mkdir()
        assert push(nodes, "m2", tmp_path, rules)[0] == 0
        (nodes["m3"].home / "etc/more").mkdir()
        (nodes["m3"].home / "etc/more/broken.xml").write_text("<group>")
        nodes.start("m3")
        nodes.wait(
            lambda: any("pushed configuration" in each for each in nodes.ask("m3", "status")["problems"]),
            what="it says that it cannot use it",
        )
        assert nodes.ask("m3", "status")["rules"] > 0, "and goes on with what it had"
        assert conf.read_text() == whole
