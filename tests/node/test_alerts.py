"""Alerts of three real nodes are searched and streamed on one: a master, a worker with an analyzer thread, and a
worker with an issued identity."""

from __future__ import annotations

import json
import socket
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from garrison.demo.rehearsal import RULE, RULE_ID
from garrison.history.folder_store import SegmentFolder
from tests.node.test_api import client_of
from tests.ruleset.logins import bad_login
from tests.sigma.lab import rule
from tests.support.api.client import ApiClient, first_password
from tests.support.cluster import Cluster, cluster
from tests.support.forked import run_garrison
from tests.support.ports import free_ports

pytestmark = pytest.mark.long

SYSLOG = """
  <remote>
    <connection>syslog</connection>
    <port>{port}</port>
    <protocol>udp</protocol>
    <allowed-ips>127.0.0.0/8</allowed-ips>
  </remote>
</ossec_config>"""
HISTORY = {
    "m1": "<history><seal_after>2s</seal_after></history>",
    "w2": "<history><seal_after>2s</seal_after></history>",
}
OWN_ANALYZER = "garrison.analyzers=1\n"
OWN_ALERTS = "garrison.shared_detection=0\n"
"""Else the master counts the failed logins of a worker's syslog senders, and writes their alerts."""


class Reader:
    """Read a stream of events in a thread."""

    def __init__(self, api: ApiClient, query: dict[str, Any]) -> None:
        self._api = api
        self._query = query
        self.events: list[tuple[str, Any]] = []
        self.has_begun = threading.Event()
        self.has_ended = threading.Event()
        self._thread = threading.Thread(target=self._read, daemon=True)
        self._thread.start()

    def _read(self) -> None:
        headers = {"Authorization": f"Bearer {self._api.token}"}
        url = f"{self._api.url}/x/v1/alerts/stream"
        with self._api.client.stream("GET", url, params=self._query, headers=headers) as reply:
            assert reply.status_code == 200
            kind = ""
            for line in reply.iter_lines():
                self.has_begun.set()
                name, _, text = line.partition(": ")
                if name == "event":
                    kind = text
                elif name == "data":
                    self.events.append((kind, json.loads(text)))
        self.has_ended.set()

    def nodes(self) -> set[str]:
        """Return the users in the received alerts."""
        return {data["node"] for kind, data in self.events if kind == "alert"}


@pytest.fixture(scope="module")
def three(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, dict[str, int]]]:
    """Return the nodes and their syslog ports."""
    folder = tmp_path_factory.mktemp("three")
    ports = dict(zip(("m1", "w1", "w2"), free_ports(3), strict=True))

    def hear_syslog(name: str) -> None:
        conf = nodes[name].home / "etc/ossec.conf"
        conf.write_text(
            conf.read_text().replace(
                "</ossec_config>", HISTORY.get(name, "") + SYSLOG.format(port=ports[name])
            )
        )

    with cluster(folder, start=False, has_api=True) as nodes:
        hear_syslog("m1")
        nodes.start("m1")
        issued = str(folder / "w1.identity")
        assert nodes.garrison("m1", "cluster", "issue", "w1", "--out", issued).returncode == 0
        block = nodes["m1"].address.rsplit(".", 1)[0]
        nodes.add("w1", f"{block}.101", "worker", "--identity", issued)
        nodes.add("w2", f"{block}.102", "worker")
        with (nodes["w2"].home / "etc/local_internal_options.conf").open("a") as file:
            file.write(OWN_ANALYZER + OWN_ALERTS)
        hear_syslog("w1")
        hear_syslog("w2")
        nodes.start("w1", "w2")
        yield nodes, ports


def log_in_badly(port: int, user: str) -> None:
    """Send a line that causes an alert."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.sendto(bad_login(user), ("127.0.0.1", port))


@pytest.mark.timeout(600)
def test_rule_dry_run_counts_matches_in_the_stored_events_of_all_nodes(
    three: tuple[Cluster, dict[str, int]],
) -> None:
    nodes, ports = three
    api = client_of(nodes, "m1", first_password(nodes["m1"].home))
    nodes.wait(lambda: len(api.get("/cluster/nodes")["data"]["affected_items"]) == 3, what="all nodes")
    for port in ports.values():
        log_in_badly(port, "moved")
    nodes.wait(
        lambda: len(api.get("/x/v1/events", text="user moved")["data"]["affected_items"]) == 3,
        200,
        "the events",
    )
    body = {"files": {"etc/rules/decoy.xml": RULE}, "max_alerts_per_day": 1}
    job = api.post("/x/v1/rehearsals", json=body)["data"]["id"]
    nodes.wait(lambda: api.get(f"/x/v1/jobs/{job}")["data"]["state"] != "running", 300, "the rehearsal")
    shown = nodes.garrison("w2", "jobs", job, "--json")
    status = json.loads(shown.stdout)
    assert (shown.returncode, status["state"], status["over_limit"]) == (1, "done", [RULE_ID]), status
    assert sum(status["result"]["rules"][0]["after"]) == 3

    samples = nodes["m1"].home / "samples.log"
    samples.write_text("Dec 10 06:55:46 gate sshd[7]: Invalid user ana from 192.0.2.1")
    made = nodes.garrison(
        "m1", "rules", "new", "guess", str(samples), "--out", str(samples.with_name("guess"))
    )
    assert "guess: Invalid user" in made.stdout.partition("All samples pass")[2], made


@pytest.mark.timeout(600)
def test_sigma_rules_are_dry_run_deployed_to_all_nodes_and_rolled_back(
    three: tuple[Cluster, dict[str, int]], tmp_path: Path
) -> None:
    nodes, ports = three
    api = client_of(nodes, "m1", first_password(nodes["m1"].home))

    def wait_for_alerts(count: int, **query: str) -> None:
        for port in ports.values():
            log_in_badly(port, "intruder")
        nodes.wait(
            lambda: len(api.get("/x/v1/alerts", **query)["data"]["affected_items"]) == count, 200, "alerts"
        )

    def wait_for_rules(count: int) -> None:
        nodes.wait(
            lambda: all(nodes.ask(name, "status")["rules"] == count for name in ports), 200, "the rules"
        )

    wait_for_alerts(3, text="user intruder")
    before = nodes.ask("m1", "status")["rules"]
    (tmp_path / "a.yml").write_text(rule("[user intruder]", "product: linux, service: sshd", "Stranger"))
    update = ("sigma", "update", str(tmp_path))
    noisy = nodes.try_garrison("m1", *update, "--max-alerts-per-day", "1")
    assert noisy.returncode == 1 and "too many alerts" in noisy.stderr, noisy
    convert = ["sigma", "convert", str(tmp_path), "--out", str(nodes["w2"].home / "etc/rules")]
    for refused in (nodes.try_garrison("w2", *update), run_garrison(convert)):
        assert "w2 is not the master" in refused.stderr and not refused.stdout
    assert not list(nodes.folder.glob("*/etc/rules/*sigma*"))
    assert nodes.garrison("m1", *update, "--no-rehearsal").returncode == 0
    wait_for_rules(before + 1)
    wait_for_alerts(3, text="Stranger")
    tried = api.post("/x/v1/logtest", json={"log": "Dec 10 06:55:46 gate sshd[1]: user intruder"})["data"]
    assert tried["sigma"]["output"]["rule"]["description"] == "Stranger"
    assert nodes.garrison("m1", "sigma", "undo").returncode == 0
    wait_for_rules(before)


@pytest.mark.timeout(600)
def test_alerts_of_all_nodes_can_be_streamed_and_searched_through_a_single_node(
    three: tuple[Cluster, dict[str, int]],
) -> None:
    nodes, ports = three
    api = client_of(nodes, "m1", first_password(nodes["m1"].home))
    nodes.wait(lambda: len(api.get("/cluster/nodes")["data"]["affected_items"]) == 3, what="all nodes")

    reader = Reader(api, {"text": "user EVE", "level": 1})
    assert reader.has_begun.wait(60)

    def all_seen() -> bool:
        for name in ports.keys() - reader.nodes():
            log_in_badly(ports[name], "eve")
            log_in_badly(ports[name], "bob")
        return reader.nodes() == set(ports)

    nodes.wait(all_seen, what="alerts of all nodes in the stream")
    # A rule for several failures alerts too, and lists the earlier ones beside the last one.
    assert all("user eve" in json.dumps(data) for kind, data in reader.events if kind == "alert")

    def found() -> set[str]:
        answer = api.get("/x/v1/alerts", since="10m", text="bob", limit=500)["data"]
        if not answer["is_complete"]:
            return set()  # a node had no time to search
        assert all("bob" in json.dumps(each) for each in answer["affected_items"])
        return {each["node"] for each in answer["affected_items"]}

    nodes.wait(lambda: found() == set(ports), what="alerts of all nodes in their files")

    def counted() -> int:
        answer = api.get("/x/v1/alerts/histogram", since="10m", q="data.srcuser=eve")["data"]
        return sum(map(sum, (answer["low"], answer["medium"], answer["high"])))

    nodes.wait(lambda: counted() >= 3, what="a count over all nodes")

    api.put("/security/user/revoke")
    assert reader.has_ended.wait(60), "the stream ends with its token"


def test_event_of_a_stopped_node_is_found_and_exported_from_a_replica(
    three: tuple[Cluster, dict[str, int]],
) -> None:
    """This test stops a node, so it is the last one here."""
    nodes, port = three[0], three[1]["w2"]
    api = client_of(nodes, "m1", first_password(nodes["m1"].home))
    sent_ms = int(time.time() * 1000)
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.sendto(b"<38>Dec 10 06:55:46 gate shop[7]: a visit of 198.51.100.4", ("127.0.0.1", port))
    [folder] = nodes.wait(lambda: list(nodes["m1"].home.glob("logs/history/copies/w2-*")), what="the copy")
    copy = SegmentFolder(nodes["m1"].home / "logs", "events", folder.name)
    nodes.wait(
        lambda: any(each.last_ms >= sent_ms for each in copy.list_segments()), what="the copy of the event"
    )

    def is_announced() -> bool:
        copies = [source["copy"] for source in nodes.ask("m1", "searched_nodes")["coverage"]["sources"]]
        return any(info["node"] == "w2" and info["until"] and info["events_until"] for info in copies)

    nodes.wait(is_announced, what="the announcement of the copy")
    counted = api.get("/x/v1/events/count", address="198.51.100.4", by="process.name")["data"]
    assert [(each["values"], each["count"]) for each in counted["groups"]] == [(["shop"], 1)]
    nodes["w2"].stop()
    done = nodes.garrison("m1", "search", "--events", "--node", "w2", "a visit")
    assert done.returncode == 1 and "198.51.100.4" in done.stdout and "from the copy at m1" in done.stderr
    url, headers = (
        f"{api.url}/x/v1/events/export?node=w2&text=visit",
        {"Authorization": f"Bearer {api.token}"},
    )
    assert api.client.get(url, headers=headers).status_code == 400
    assert api.client.get(f"{url}&partial=true", headers=headers).json()["node"] == "w2"
