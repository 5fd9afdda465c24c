"""Real nodes lose their disks, and no alert is lost: neither in searches nor in outputs."""

from __future__ import annotations

import json
import os
import shutil
import signal
import socket
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.outputs.peers import HttpReceiver, http_answer
from tests.support.cluster import Cluster, cluster
from tests.support.ports import free_port

pytestmark = pytest.mark.long

SECTIONS = """<ossec_config>
  <remote><connection>syslog</connection><port>{port}</port><protocol>tcp</protocol>
    <local_ip>{address}</local_ip><allowed-ips>127.0.0.0/8</allowed-ips></remote>
  <output><type>webhook</type><hook_url>{url}</hook_url><group>visits</group></output>
</ossec_config>"""
RULE = """<group name="visits,"><rule id="100900" level="3"><program_name>shop</program_name>
<description>A visit</description></rule></group>"""
"""A rule without memory, so that each alert is written by the node that got its line."""


class Site:
    """A cluster whose nodes take syslog and send their alerts to one webhook, which refuses them at first."""

    def __init__(self, nodes: Cluster, webhook: HttpReceiver) -> None:
        self.nodes, self.webhook, self._port = nodes, webhook, free_port()
        self.refuse_alerts()
        for name in nodes.nodes:
            self.configure(name)

    def configure(self, name: str) -> None:
        (self.nodes[name].home / "etc/rules/visits.xml").write_text(RULE)
        with (self.nodes[name].home / "etc/ossec.conf").open("a") as file:
            file.write(
                SECTIONS.format(port=self._port, address=self.nodes[name].address, url=self.webhook.url)
            )

    def refuse_alerts(self) -> None:
        self.webhook.answers = [http_answer(503, header="Retry-After: 1")] * 10_000

    def accept_alerts(self) -> None:
        self.webhook.requests, self.webhook.answers = [], []

    def count_deliveries(self) -> Counter[str]:
        """Return how often the webhook got the alert of each visitor."""
        return Counter(json.loads(body)["full_log"].split()[-1] for _, _, body in list(self.webhook.requests))

    def raise_alerts(self, name: str, count: int, prefix: str = "") -> None:
        with socket.create_connection((self.nodes[name].address, self._port)) as link:
            for number in range(count):
                link.sendall(f"<38>Dec 10 06:55:46 gate shop[7]: visitor {prefix}{name}-{number}\n".encode())

    def search(self, name: str) -> tuple[int, bool]:
        """Return the number of alerts that a search on this node finds, and whether it is complete."""
        done = self.nodes.try_garrison(name, "search", "visitor", "--by", "agent.id", "--json")
        self.last_answer = done.stdout + done.stderr
        if done.returncode not in (0, 1, os.EX_TEMPFAIL) or not done.stdout:
            return 0, False
        return sum(group["count"] for group in json.loads(done.stdout)["groups"]), done.returncode == 0

    def wait_for_search(self, name: str, count: int, *, is_complete: bool = True) -> None:
        try:
            self.nodes.wait(
                lambda: self.search(name) == (count, is_complete), 90, f"{count} alerts at {name}"
            )
        except AssertionError as error:
            raise AssertionError(self.last_answer) from error

    def list_sources(self, asked: str) -> list[dict[str, Any]]:
        return list(self.nodes.ask(asked, "searched_nodes")["coverage"]["sources"])

    def wait_for_copy(self, name: str, holder: str, alerts: int) -> None:
        """Wait until the holder's mirror has the alerts, and the node knows that its copy is complete.

        A node that started before the holder may have begun a copy too. Wait until it has deleted that.
        """

        def is_copied() -> bool:
            files = self.nodes[holder].home.glob(f"logs/history/copies/{name}-*/mirror/alerts/*/*/*.json")
            return sum(file.read_bytes().count(b"visitor") for file in files) >= alerts and any(
                (source["holder"], source["copy"]["node"], source["copy"]["is_complete"])
                == (holder, name, True)
                for source in self.list_sources(holder)
            )

        self.nodes.wait(
            lambda: is_copied() and self.list_copies(name) == [holder], what=f"the copy of {name} at {holder}"
        )

    def list_copies(self, name: str) -> list[str]:
        """Return the nodes that have a copy of this node, once for each copy."""
        states = self.nodes.folder.glob(f"*/logs/history/copies/{name}-*/copy.json")
        return sorted(state.parents[4].name for state in states)

    def destroy(self, name: str) -> None:
        self.nodes[name].destroy()

    def replace(self, name: str, kind: str, *options: str) -> None:
        self.nodes.add(name, self.nodes[name].address, kind, *options)
        self.configure(name)
        self.nodes.start(name, in_sync=False)

    def show_status(self, name: str) -> str:
        return " ".join(self.nodes.try_garrison(name, "cluster", "status").stdout.split())


@contextmanager
def site_of(folder: Path, masters: int, workers: int = 0) -> Iterator[Site]:
    with HttpReceiver() as webhook, cluster(folder, masters=masters, workers=workers, start=False) as nodes:
        site = Site(nodes, webhook)
        nodes.start()
        yield site


def test_search_and_webhook_get_all_alerts_after_the_disk_of_a_member_is_replaced(tmp_path: Path) -> None:
    with site_of(tmp_path, masters=3) as site:
        nodes = site.nodes
        for name in nodes.nodes:
            site.raise_alerts(name, 200)
        site.wait_for_copy("m2", "m3", 200)
        site.destroy("m2")
        site.wait_for_search("m1", 600)
        assert "come from the copy at m3" in site.last_answer

        site.accept_alerts()
        nodes.wait(lambda: len(site.count_deliveries()) == 600, 90, "all alerts at the webhook")
        site.wait_for_search("m3", 600)

        site.replace("m2", "master")
        site.raise_alerts("m2", 5, "new")
        site.wait_for_search("m2", 605)
        nodes.wait(
            lambda: len(site.list_sources("m1")) == 3 and site.list_copies("m2") == ["m3"], 90, "one copy"
        )
        site.wait_for_search("m1", 605)
        assert Counter(site.count_deliveries().values()) == {1: 605}
        nodes.wait(lambda: "no running node has m2's events from" in site.show_status("m1"), what="the gap")
        assert "m2's alerts" not in site.show_status("m1")


def test_returning_node_skips_delivered_alerts_and_dismissed_node_stays_searchable(tmp_path: Path) -> None:
    with site_of(tmp_path, masters=1, workers=2) as site:
        nodes = site.nodes
        site.raise_alerts("w1", 50)
        site.wait_for_copy("w1", "w2", 50)
        site.raise_alerts("w1", 50, "last")
        nodes.wait(lambda: nodes.ask("w1", "status")["alerts"] >= 100)
        nodes["w1"].stop()
        site.accept_alerts()
        nodes.wait(lambda: len(site.count_deliveries()) == 100, what="the takeover")
        assert "it is down, and searches use its copy at w2" in site.show_status("m1")
        nodes.start("w1", in_sync=False)
        site.raise_alerts("w1", 1, "back")
        nodes.wait(lambda: "backw1-0" in site.count_deliveries(), what="the output of w1")
        assert Counter(site.count_deliveries().values()) == {1: 101}

        site.wait_for_copy("w1", "w2", 101)
        nodes["w1"].stop()
        nodes.wait(lambda: nodes.try_garrison("m1", "cluster", "dismiss", "w1").returncode == 0)
        nodes.wait(
            lambda: any(copy["has_past"] for copy in read_states(nodes["m1"].home, "w1")), what="two copies"
        )
        site.wait_for_search("m1", 101)
        nodes["w2"].stop()
        site.wait_for_search("m1", 101)


def test_search_is_partial_while_a_node_runs_without_the_cluster_and_complete_when_it_is_down(
    tmp_path: Path,
) -> None:
    with site_of(tmp_path, masters=1, workers=1) as site:
        nodes = site.nodes
        site.raise_alerts("w1", 20)
        site.wait_for_copy("w1", "m1", 20)
        nodes["w1"].stop()
        site.wait_for_search("m1", 20)
        assert '"known_until": "20' in site.last_answer

        conf, master = nodes["w1"].home / "etc/ossec.conf", nodes["m1"].address
        conf.write_text(conf.read_text().replace(f">{master}<", f">{master.rpartition('.')[0]}.121<"))
        nodes["w1"].start()
        site.wait_for_search("m1", 20, is_complete=False)
        assert "cut off from the cluster" in site.last_answer
        nodes["w1"].kill()
        site.wait_for_search("m1", 20)


@pytest.mark.invariant
def test_all_alerts_are_found_and_delivered_after_a_disk_is_replaced_twice(tmp_path: Path) -> None:
    with site_of(tmp_path, masters=1, workers=1) as site:
        nodes = site.nodes
        site.raise_alerts("w1", 20)
        site.wait_for_copy("w1", "m1", 20)
        site.destroy("w1")
        site.replace("w1", "worker")
        site.raise_alerts("w1", 5, "second")
        site.wait_for_search("m1", 25)
        nodes.wait(
            lambda: sum(state["is_absorbed"] for state in read_states(nodes["m1"].home, "w1")),
            what="the refill",
        )
        site.destroy("w1")
        site.replace("w1", "worker")
        site.wait_for_search("m1", 25)
        site.accept_alerts()
        nodes.wait(lambda: len(site.count_deliveries()) == 25, what="all alerts at the webhook")
        nodes.wait(lambda: site.list_copies("w1") == ["m1"], what="the end of both former copies")
        site.wait_for_search("w1", 25)


@pytest.mark.invariant
def test_no_alert_is_lost_when_the_holder_is_killed_and_then_the_disk_of_the_node_is_lost(
    tmp_path: Path,
) -> None:
    with site_of(tmp_path, masters=1, workers=2) as site:
        nodes = site.nodes
        site.raise_alerts("w1", 20)
        site.wait_for_copy("w1", "w2", 20)
        nodes["w2"].kill()
        site.raise_alerts("w1", 30, "later")
        nodes.wait(
            lambda: any(
                (source["holder"], source["copy"]["node"], source["copy"]["is_complete"])
                == ("m1", "w1", True)
                for source in site.list_sources("m1")
            ),
            what="the next holder",
        )
        site.destroy("w1")
        nodes.start("w2")
        site.wait_for_search("w2", 50)
        site.replace("w1", "worker")
        site.accept_alerts()
        site.wait_for_search("w1", 50)
        nodes.wait(lambda: len(site.count_deliveries()) == 50, what="all alerts at the webhook")
        nodes.wait(lambda: site.list_copies("w1") == ["w2"], 90, "the end of both former copies")
        site.wait_for_search("m1", 50)
        assert Counter(site.count_deliveries().values()) == {1: 50}


def read_states(home: Path, name: str) -> list[dict[str, Any]]:
    return [json.loads(path.read_text()) for path in home.glob(f"logs/history/copies/{name}-*/copy.json")]


@pytest.mark.invariant
def test_only_master_is_refilled_from_its_worker_and_a_loss_without_copy_is_named(tmp_path: Path) -> None:
    with site_of(tmp_path, masters=1, workers=1) as site:
        nodes = site.nodes
        site.raise_alerts("m1", 30)
        site.raise_alerts("w1", 20)
        site.wait_for_copy("m1", "w1", 30)
        site.destroy("m1")
        site.wait_for_search("w1", 50, is_complete=False)
        site.accept_alerts()
        site.replace("m1", "master")
        nodes.garrison("m1", "cluster", "recover")
        site.wait_for_search("m1", 50)
        nodes.wait(lambda: len(site.count_deliveries()) == 50, what="all alerts at the webhook")

        site.wait_for_copy("w1", "m1", 20)
        nodes["w1"].stop()
        nodes["m1"].stop()
        shutil.rmtree(nodes["w1"].home)
        shutil.rmtree(nodes["m1"].home / "logs/history/copies")
        nodes.start("m1", in_sync=False)
        site.replace("w1", "worker")
        nodes.wait(lambda: "no running node has w1's alerts from" in site.show_status("m1"), what="the gap")
        assert site.search("m1") == (30, False) and "no running node has its alerts from" in site.last_answer

        nodes["m1"].stop()
        shutil.rmtree(nodes["m1"].home / "queue/engine")
        nodes.start("m1", in_sync=False)
        nodes.wait(
            lambda: "no running node has w1's alerts from" in site.show_status("m1"), what="the kept gap"
        )


@pytest.mark.invariant
def test_alerts_are_found_once_after_a_restricted_node_loses_its_disk_and_a_worker_is_renamed(
    tmp_path: Path,
) -> None:
    with site_of(tmp_path, masters=1, workers=1) as site:
        nodes, identity = site.nodes, str(tmp_path / "r1.identity")
        assert nodes.garrison("m1", "cluster", "issue", "r1", "--out", identity).returncode == 0
        nodes.add("r1", nodes["w1"].address.rpartition(".")[0] + ".120", "worker", "--identity", identity)
        site.configure("r1")
        nodes.start("r1")
        site.raise_alerts("r1", 10)
        site.raise_alerts("w1", 20)
        [holder] = nodes.wait(lambda: site.list_copies("r1"), what="the holder of r1")
        site.wait_for_copy("r1", holder, 10)
        assert not (nodes["r1"].home / "logs/history/copies").exists()
        site.destroy("r1")
        site.accept_alerts()
        site.replace("r1", "worker", "--identity", identity)
        site.raise_alerts("r1", 1, "new")
        site.wait_for_search("m1", 31)
        nodes.wait(lambda: len(site.count_deliveries()) == 31, what="all alerts at the webhook")
        nodes.wait(
            lambda: len(site.list_copies("r1")) == 3, what="two copies of the former disk, one of the new"
        )

        nodes["w1"].stop()
        conf = nodes["w1"].home / "etc/ossec.conf"
        conf.write_text(conf.read_text().replace("<node_name>w1<", "<node_name>w9<"))
        nodes.start("w1", in_sync=False)
        nodes.wait(
            lambda: (site.list_copies("w1"), site.list_copies("w9")) == ([], ["m1"]), what="the new name"
        )
        site.wait_for_search("m1", 31)
        assert Counter(site.count_deliveries().values()) == {1: 31}


def test_a_worker_from_a_snapshot_gets_its_alerts_back_and_no_search_is_complete_without_them(
    tmp_path: Path,
) -> None:
    with site_of(tmp_path, masters=1, workers=1) as site:
        nodes, home = site.nodes, site.nodes["w1"].home
        site.raise_alerts("w1", 3, "old")
        site.wait_for_copy("w1", "m1", 3)
        shutil.copytree(home, tmp_path / "snapshot", True, shutil.ignore_patterns("sockets", ".*"))
        copied_at = time.time()
        nodes.wait(
            lambda: any(
                item["copy"]["until"] > copied_at
                for item in site.list_sources("m1")
                if item["holder"] == "m1"
            )
        )
        site.raise_alerts("w1", 20)
        site.wait_for_copy("w1", "m1", 23)
        nodes["w1"].destroy()
        (tmp_path / "snapshot").rename(home)
        nodes.start("w1", in_sync=False)
        site.raise_alerts("w1", 30, "new")

        def is_whole() -> bool:
            count, is_complete = site.search("m1")
            old = nodes.try_garrison("m1", "search", "visitor w1-", "--json")
            assert old.returncode or json.loads(old.stdout)["total_affected_items"] == 20
            return is_complete and count == 53

        nodes.wait(is_whole, 90, "the union of both copies")
        nodes.wait(lambda: "has lost alerts" not in site.show_status("m1"), what="no warning")
        events = nodes.try_garrison("m1", "search", "visitor", "--events")
        assert events.returncode == 1 and "no running node has its events from" in events.stderr
        [mirror] = nodes["m1"].home.glob("logs/history/copies/w1-*/mirror/alerts/*/*/*.json")
        mirror.write_bytes(mirror.read_bytes()[:1000])
        site.wait_for_copy("w1", "m1", 33)
        nodes["w1"].stop()
        site.wait_for_search("m1", 53)
        nodes.start("w1", in_sync=False)
        site.wait_for_search("w1", 53)
        nodes["w1"].signal(signal.SIGSTOP)  # as a node that no packet reaches, which may still raise alerts
        try:
            nodes.wait(lambda: "w1" not in nodes.ask("m1", "searched_nodes")["live"])
            assert site.search("m1") == (53, False) and "only cut off" in site.last_answer
        finally:
            nodes["w1"].signal(signal.SIGCONT)


def test_a_hunt_and_a_rehearsal_read_the_copy_of_a_node_that_is_down(tmp_path: Path) -> None:
    with HttpReceiver() as webhook, cluster(tmp_path, masters=1, workers=1, start=False) as nodes:
        site = Site(nodes, webhook)
        for node in nodes.nodes.values():
            with (node.home / "etc/ossec.conf").open("a") as file:
                file.write("<ossec_config><history><seal_after>1s</seal_after></history></ossec_config>")
        nodes.start()
        site.raise_alerts("m1", 2, "203.0.113.7 ")
        site.raise_alerts("w1", 5, "203.0.113.7 ")
        site.wait_for_search("m1", 7)
        sent_at = time.time()
        nodes.wait(
            lambda: (
                any(
                    source["copy"]["node"] == "w1" and source["copy"]["events_until"] > sent_at
                    for source in site.list_sources("m1")
                )
                or site.raise_alerts("w1", 1, "later")
            ),
            120,
            "the sealed events in the copy",
        )
        nodes["w1"].stop()
        nodes.wait(lambda: "w1" not in nodes.ask("m1", "searched_nodes")["live"])
        (tmp_path / "iocs").write_text("203.0.113.7\n")
        rules = tmp_path / "zz.xml"
        rules.write_text(
            RULE.replace("100900", "100901").replace(
                "<program_name>shop</program_name>", "<if_sid>100900</if_sid><match>203.0.113.7</match>"
            )
        )
        hunt = json.loads(nodes.try_garrison("m1", "hunt", str(tmp_path / "iocs"), "--json").stdout)
        [sighting] = hunt["result"]["sightings"]
        assert (sighting["events"], hunt["state"]) == (7, "partial")
        done = nodes.try_garrison("m1", "rehearse", "--rules", str(rules), "--json")
        rehearsal = json.loads(done.stdout)
        assert rehearsal["job"]["nodes"] == ["m1", "w1 (copy at m1)"] and rehearsal["state"] == "partial"
        assert sorted((rule["gained"], rule["lost"]) for rule in rehearsal["result"]["rules"]) == [
            (0, 7),
            (7, 0),
        ]
