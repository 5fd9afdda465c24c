"""Real nodes: each attack reaches the default notification, also behind another one of its rule."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Any

import pytest

from garrison.api.searches.watch import SETTLE_S
from tests.console.test_shift import connect_fleet
from tests.notifications.test_cluster import ROOT, call, list_messages
from tests.outputs.peers import HttpReceiver
from tests.ruleset.test_layers import HEAD
from tests.ruleset.test_sprays import SOURCE, microsoft_365, spray, sshd
from tests.support.api.client import ApiClient, first_password
from tests.support.cluster import cluster


@pytest.mark.long
def test_each_search_intruder_connection_and_spray_is_named_in_a_message(tmp_path: Path) -> None:
    feed = tmp_path / "feed.txt"
    feed.write_text("".join(f"198.51.100.{number}\n" for number in range(4)))
    with (
        HttpReceiver() as peer,
        cluster(tmp_path, workers=1, has_api=True) as nodes,
        connect_fleet(nodes) as fleet,
    ):

        def wait_for_message(text: str) -> Any:
            told = nodes.wait(
                lambda: [item for item in list_messages(peer) if text in str(item["message"])],
                within_s=150,
                what=text,
            )
            return told[0]["incident"]

        def watch(word: str, severity: str) -> None:
            search = api.post("/x/v1/searches", json={"name": word, "query": f"kind=events&text={word}"})
            alert = {"title": word, "count": 1, "period_s": 720, "severity": severity}
            api.put(f"/x/v1/searches/{search['data']['id']}/alert", json=alert)

        api = ApiClient(nodes["m1"].address, int(nodes.api_port), "wazuh", first_password(nodes["m1"].home))
        hosts = list(fleet.agents)
        api.post("/events", json={"events": ["tapes", "canary"]})
        fleet.log(hosts[-1], "trifle")
        sent_at = time.time()
        call(nodes, "m1", "PUT", f"{ROOT}/hook", kind="webhook", address=peer.url)
        nodes.garrison("m1", "indicators", "add", "partner", "--own", "--from", str(feed))

        fleet.log(hosts[0], microsoft_365("cem", 50076), *spray(microsoft_365))
        assert wait_for_message("found the password of cem")["severity"] == "critical"
        fleet.log(hosts[1], *(log.replace(SOURCE, "10.7.7.7") for log in spray(sshd)))
        wait_for_message("spraying from inside")
        sent = (
            "kernel: [1.0] [UFW ALLOW] IN= OUT=eth0 SRC=10.8.8.8 DST=198.51.100.3 PROTO=TCP SPT=5000 DPT=443"
        )
        fleet.log(hosts[2], HEAD + sent)
        wait_for_message("A connection went to 198.51.100.3")
        for number, host in enumerate(hosts[:3]):
            fleet.log(host, sshd(f"guest{number}", 0).replace(SOURCE, f"198.51.100.{number}"))
            wait_for_message(f"guest{number} logged in from 198.51.100.{number}")
        for number, log in enumerate([sshd("dora", 0), *spray(sshd)]):
            fleet.log(hosts[number % 2], log.replace(SOURCE, "203.0.113.77"))
        wait_for_message("on several hosts found the password of dora")

        nodes.wait(lambda: time.time() > sent_at + SETTLE_S + 2)  # else the second check finds the events
        watch("tapes", "high")
        watch("trifle", "low")
        nodes.garrison(
            "m1", "incidents", "close", str(wait_for_message("tapes")["id"]), "--verdict", "benign"
        )
        watch("canary", "high")
        incident = wait_for_message("canary")
        assert incident["status"] == "open" and "canary" in incident["title"]
        nodes.wait(lambda: "trifle" in str(call(nodes, "m1", "GET", "/x/v1/incidents")))
