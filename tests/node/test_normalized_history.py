"""A real node finds events by their normalized fields, by their place, and by their customer."""

from __future__ import annotations

import csv
import html
import io
import json
import re
import socket
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.indicators.test_cluster import send_events
from tests.node.test_alerts import SYSLOG, Reader
from tests.node.test_customer_reads import Planter, Site
from tests.node.test_memberships import add_agent, move
from tests.support.api.client import first_password
from tests.support.cluster import cluster
from tests.support.places import write_database
from tests.support.ports import free_ports
from tests.support.reference import ROOT, reference_path
from tests.vulnerabilities.test_cluster import printed

pytestmark = pytest.mark.long

EVENTS, ADDRESS = "/x/v1/events", "198.51.100.7"
LOGIN = "1:/var/log/auth.log:Dec  1 10:00:00 web sshd[1]: Accepted password for ann from 10.0.1.2 port 1 ssh2"
FORGED = "1:/var/log/app:" + json.dumps({"src_ip": ADDRESS, "agent": {"customer": "south"}})


@pytest.fixture(scope="module")
def syslog_port() -> int:
    return free_ports(1)[0]


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory, syslog_port: int) -> Iterator[Site]:
    """The node has the stock set if the reference data is there. Host 001 has moved from north to south."""
    folder = tmp_path_factory.mktemp("normalized")
    with cluster(folder, start=False, has_console=True) as nodes:
        home = nodes["m1"].home
        conf = home / "etc/ossec.conf"
        conf.write_text(conf.read_text().replace("</ossec_config>", SYSLOG.format(port=syslog_port)))
        if ROOT.exists():
            printed(nodes, "m1", f"ruleset add stock --from {reference_path('ruleset')} --yes")
        nodes.start("m1")
        printed(nodes, "m1", f"places install {write_database(folder / 'city.mmdb')}")
        word = first_password(home)
        made = Site(nodes, Planter(nodes["m1"].address, int(nodes.api_port), "wazuh", word), {"wazuh": word})
        nodes.wait(lambda: "Germany" in str(made.admin.find("/x/v1/indicators/lookup", value=ADDRESS)))
        for name in ("north", "south"):
            customer = made.admin.plant("POST", "/x/v1/customers", {"name": name, "user": name})
            made.passwords[name] = customer["password"]
        moved, other = add_agent(nodes, "001", "moved", "north"), add_agent(nodes, "002", "of-south", "south")
        send_events(nodes, "m1", moved, FORGED)
        nodes.wait(lambda: made.list_items(EVENTS, address=ADDRESS))
        move(nodes, moved.id, "south")
        for host in (moved, other):
            send_events(nodes, "m1", host, FORGED)
        nodes.wait(lambda: len(made.list_items(EVENTS, address=ADDRESS)) == 3)
        yield made


def test_the_logins_of_devices_and_clouds_are_found_beside_the_stock_set(
    site: Site, syslog_port: int
) -> None:
    lines = reference_path("cases/sites/33-fields-beside-the-stock-set/logins.log").read_bytes().splitlines()
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sender:
        for line in lines:
            sender.sendto(b"<134>" + line, ("127.0.0.1", syslog_port))
    site.nodes.wait(lambda: len(site.list_items(EVENTS, text="203.0.113.9")) == len(lines))
    assert site.list_items(EVENTS, text="203.0.113.9", q="rule.id<100000")
    for query in (
        {"user": "ana"},
        {"q": "source.ip=203.0.113.9"},
        {"q": "GeoLocation.country_name=Australia"},
    ):
        assert len(site.list_items(EVENTS, **query)) == len(lines), query


def test_an_event_keeps_its_place_and_the_customer_of_its_time(site: Site) -> None:
    counted = site.admin.get(
        f"{EVENTS}/count", address=ADDRESS, by="agent.customer,GeoLocation.country_name"
    )["data"]
    assert counted["is_complete"]
    assert [(*group["values"], group["count"]) for group in counted["groups"]] == [
        ("south", "Germany", 2),
        ("north", "Germany", 1),
    ]
    text = printed(site.nodes, "m1", f"search --events --customer north --address {ADDRESS} --export csv")
    [row] = csv.DictReader(io.StringIO(text))
    assert (row["agent.customer"], row["source.ip"], row["source.geo.country_iso_code"]) == (
        "north",
        ADDRESS,
        "DE",
    )


def test_a_customer_only_narrows_the_rights_of_a_reader(site: Site) -> None:
    north = site.log_in("north")
    for api, customer, count in [
        (site.admin, "south", 2),
        (north, "north", 1),
        (north, "south", 0),
        (north, "west", 0),
    ]:
        assert api.get(EVENTS, address=ADDRESS, customer=customer)["data"]["total_affected_items"] == count
    assert "no customer has the name west" in str(site.admin.get(EVENTS, customer="west", expect=400))


def test_a_hunt_reads_a_moved_host_only_for_the_time_of_its_customer(site: Site, tmp_path: Path) -> None:
    (tmp_path / "values").write_text(ADDRESS)
    done = site.nodes.garrison("m1", "hunt", f"{tmp_path}/values", "--customer", "south", "--json")
    status = json.loads(done.stdout)
    assert status["result"]["sightings"][0]["senders"] == {"[001] (moved)": 1, "[002] (of-south)": 1}
    with site.open_console("wazuh") as console:
        form = console.get("/hunts?customer=north").text.partition('action="/hunts"')[2]
        hidden = dict(re.findall(r'type="hidden" name="(\w+)" value="([^"]*)"', form))
        path = console.post("/hunts", data=hidden | {"indicators": ADDRESS}).headers["location"]
        site.nodes.wait(lambda: "(moved)" in console.get(path).text)
        assert "of-south" not in console.get(path).text


def test_the_live_stream_and_the_pages_of_an_incident_stay_with_one_customer(site: Site) -> None:
    nodes, stream = site.nodes, Reader(site.admin, {"customer": "north", "address": "10.0.1.2"})
    assert stream.has_begun.wait(30)
    for agent_id, customer in (("003", "south"), ("004", "north")):
        send_events(nodes, "m1", add_agent(nodes, agent_id, f"web-{customer}", customer), LOGIN)
    alerts: list[Any] = nodes.wait(lambda: [data for kind, data in stream.events if kind == "alert"])
    assert {alert["agent"]["name"] for alert in alerts} == {"web-north"}
    site.admin.post("/x/v1/incidents", json={"q": "agent.name=web-north;source.ip=10.0.1.2"})
    [incident] = nodes.wait(lambda: site.list_items("/x/v1/incidents", customer="north"))
    with site.open_console("wazuh") as console:
        story = console.get(f"/incidents/{incident['id']}").text
        [link] = set(re.findall(r'href="(/find[^"]*10\.0\.1\.2)"', story))
        page = console.get(html.unescape(link)).text
        assert "web-north" in page and "web-south" not in page and 'class="message bad"' not in page
        assert 'value="north" selected' in page and 'href="/alerts?customer=north"' in page
        assert "web-south" not in console.get("/alerts?customer=north").text
        assert "web-south" in console.get("/find?q=10.0.1.2").text
