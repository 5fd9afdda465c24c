"""Two customers on a real node: past events, values, owners, notes and messages stay with the right one."""

from __future__ import annotations

import json
import re
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from garrison.api.searches.watch import SETTLE_S
from garrison.registry.model import Agent
from tests.indicators.test_cluster import log_in, send_events
from tests.node.test_customer_reads import Planter, Site, change_incident
from tests.node.test_memberships import add_agent, move
from tests.outputs.peers import HttpReceiver
from tests.support.api.client import ApiClient, first_password
from tests.support.cluster import cluster
from tests.vulnerabilities.test_cluster import printed

pytestmark = pytest.mark.long

INCIDENTS = "/x/v1/incidents"


@dataclass
class Provider:
    site: Site
    hooks: dict[str, HttpReceiver]

    def run(self, line: str, status: int = 0) -> str:
        return printed(self.site.nodes, "m1", line, status)

    def add_customer(self, name: str, agent_id: str) -> tuple[ApiClient, Agent]:
        made = self.site.admin.plant("POST", "/x/v1/customers", {"name": name, "user": name})
        self.site.passwords[name] = made["password"]
        hook = {"kind": "webhook", "address": self.hooks["customers"].url, "min_severity": "low"}
        self.site.admin.put(
            f"/x/v1/notifications/{name}", json=hook | {"scope": "customer", "customer": name}
        )
        return self.site.log_in(name), add_agent(self.site.nodes, agent_id, f"host-{agent_id}", name)

    def list_told(self, hook: str, customer: str) -> list[Any]:
        incidents = (json.loads(body)["incident"] for *_, body in self.hooks[hook].requests)
        return [incident for incident in incidents if incident["customer"] == customer]

    def wait_until_told(self, hook: str, customer: str) -> Any:
        return self.site.nodes.wait(lambda: self.list_told(hook, customer), 120)[0]


@pytest.fixture(scope="module")
def provider(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Provider]:
    with (
        HttpReceiver() as own,
        HttpReceiver() as others,
        cluster(tmp_path_factory.mktemp("borders"), has_console=True) as nodes,
    ):
        word = first_password(nodes["m1"].home)
        admin = Planter(nodes["m1"].address, int(nodes.api_port), "wazuh", word)
        admin.put(
            "/x/v1/notifications/on-call", json={"kind": "webhook", "address": own.url, "min_severity": "low"}
        )
        yield Provider(Site(nodes, admin, {"wazuh": word}), {"provider": own, "customers": others})


def list_items(api: ApiClient, path: str, **query: Any) -> list[Any]:
    return list(api.get(path, **query)["data"]["affected_items"])


@pytest.mark.invariant
def test_the_one_hit_of_a_large_feed_goes_to_the_customer_that_had_the_host(
    provider: Provider, tmp_path: Path
) -> None:
    (north, _), (south, host) = provider.add_customer("north", "011"), provider.add_customer("south", "012")
    log_in(provider.site.nodes, "m1", host, "198.51.100.22")
    move(provider.site.nodes, host.id, "north")
    (tmp_path / "feed").write_text(
        "\n".join(["198.51.100.22", *(f"bad{n}.example.org" for n in range(1200))])
    )
    provider.run(f"indicators add large --own --from {tmp_path}/feed")
    told = provider.wait_until_told("customers", "south")
    assert told["host_names"] == [host.name] and "198.51.100.22" in told["title"]
    (alert,) = list_items(south, "/x/v1/alerts", rule="208001")
    assert alert["agent"] == {"id": host.id, "name": host.name, "customer": "south"}
    assert [item["id"] for item in list_items(south, INCIDENTS)] == [told["id"]]
    assert list_items(north, "/x/v1/alerts", text="198.51.100.22") == list_items(north, INCIDENTS) == []
    assert provider.list_told("customers", "north") == []
    story = provider.site.admin.get(f"{INCIDENTS}/{told['id']}/story")["data"]
    withheld = {gap["source"] for gap in story["gaps"] if "another owner" in gap["text"]}
    assert story["responses"] == [] and withheld == {"responses", "vulnerabilities"}


@pytest.mark.invariant
def test_the_work_on_an_incident_stays_with_its_customer_and_the_provider(provider: Provider) -> None:
    nodes, admin = provider.site.nodes, provider.site.admin
    (east, own), (_, other) = provider.add_customer("East.1", "021"), provider.add_customer("west", "022")
    provider.run("indicators add-value 10.0.0.10 --customer East.1")
    assert log_in(nodes, "m1", own, "10.0.0.10")
    number = provider.wait_until_told("customers", "East.1")["id"]
    assert "for East.1" in provider.run(f"indicators add-value 10.0.1.0/24 --incident {number}")
    assert log_in(nodes, "m1", other, "10.0.1.11") == []
    assert [hit["tags"] for hit in log_in(nodes, "m1", own, "10.0.1.12")] == [[f"incident:{number}"]]
    provider.run(f"indicators add-value 10.0.0.13 --incident {number} --all")
    assert [hit.get("tags") for hit in log_in(nodes, "m1", other, "10.0.0.13")] == [[]]
    provider.run("indicators remove-value 10.0.1.0/24 --customer East.1")
    assert log_in(nodes, "m1", own, "10.0.1.14") == []
    with provider.site.open_console("wazuh") as console:
        page = console.get("/find?q=10.0.0.15").text
        assert re.search(r'<select name="customer" required>.*>East\.1<', page)
        proof = re.findall(r'name="proof" value="(.+?)"', page)[0]
        console.post(
            "/indicators/values", data={"proof": proof, "value": "10.0.0.0/27", "customer": "East.1"}
        )
    assert log_in(nodes, "m1", own, "10.0.0.15")
    with provider.site.open_console("west") as console:
        page = console.get("/find?q=10.0.0.15").text
    assert "No alert or event" in page and not re.search(f"East|{own.name}|manual|/indicators/values", page)
    assert log_in(nodes, "m1", other, "10.0.0.16") == []

    assert "west may not work" in provider.run(f"incidents assign {number} --to west", 1)
    assert {"East.1", "west"} & {*list_items(admin, f"{INCIDENTS}/owners", incident=number)} == {"East.1"}
    provider.run(f"incidents assign {number} --to East.1")

    provider.run(f"incidents note {number} unpaid-bill --internal")
    with provider.site.open_console("wazuh") as console:
        proof = re.findall(r'name="proof" value="(.+?)"', console.get(f"/incidents/{number}").text)[0]
        form = {"proof": proof, "id": f"{number}@0", "act": "note", "note": "unpaid-again", "internal": "1"}
        page = console.post(f"/incidents/{number}", data=form, follow_redirects=True).text
    assert "unpaid-bill" in page and "unpaid-again" in page
    assert "unpaid" not in admin.answer("GET", f"{INCIDENTS}/{number}/report").text
    assert [
        note["kind"] for note in east.get(f"{INCIDENTS}/{number}")["data"]["notes"] if note["author"]
    ] == ["owner"]
    assert [len(list_items(api, INCIDENTS, text="UNPAİD")) for api in (admin, east)] == [1, 0]
    east.put(INCIDENTS, json={"revisions": {str(number): 0}, "internal_note": "x"}, expect=403)

    provider.run("groups set East.1 --may-close no")
    assert "Only the provider" in str(
        east.put(INCIDENTS, json={"revisions": {str(number): 0}, "status": "closed"}, expect=403)
    )
    nodes.wait(lambda: change_incident(east, number, status="acknowledged"))
    nodes.wait(lambda: change_incident(admin, number, status="closed", verdict="benign"))
    merge = {"revisions": {str(number): 0, str(number + 1): 0}, "target": number}
    assert "Only the provider" in str(east.post(f"{INCIDENTS}/merge", json=merge, expect=403))


@pytest.mark.invariant
def test_a_customers_search_alert_counts_by_address_and_pages_no_provider(provider: Provider) -> None:
    nodes = provider.site.nodes
    (shop, host), (other, _) = provider.add_customer("shop", "031"), provider.add_customer("bank", "032")
    provider.run("groups set shop --pages-provider no")
    flow = '1:/var/log/eve.json:{"src_ip":"10.0.3.%d","dest_ip":"10.0.3.99","event_type":"flow"}'
    send_events(nodes, "m1", host, *(flow % n for n in (1, 2, 3, 4, 7, 7, 7)))
    sent_at = time.time()
    search = shop.post("/x/v1/searches", json={"name": "n", "query": "kind=events&text=flow&by=source.ip"})[
        "data"
    ]["id"]
    nodes.wait(lambda: time.time() > sent_at + SETTLE_S + 1)  # else the second check finds the events
    shop.put(f"/x/v1/searches/{search}/alert", json={"title": "Flows", "count": 3, "severity": "critical"})
    told = provider.wait_until_told("customers", "shop")
    assert "Flows: 10.0.3.7 (count: 3)" in told["title"]
    assert len(list_items(shop, "/x/v1/alerts", text="Flows")) == 1

    provider.run("indicators add-value 10.0.3.200 --customer shop")
    log_in(nodes, "m1", host, "10.0.3.200")
    assert "208001" in provider.wait_until_told("provider", "shop")["rule_ids"]

    assert list_items(other, "/x/v1/search-alerts") == []
    other.delete(f"/x/v1/searches/{search}/alert", expect=404)
    assert f"{search}  shop" in provider.run("notifications search-alerts")
    with provider.site.open_console("wazuh") as console:
        assert search in console.get("/searches/alerts").text
    provider.run(f"notifications end-search-alert {search}")
    assert list_items(shop, "/x/v1/search-alerts") == []


@pytest.mark.invariant
def test_a_search_alert_counts_a_moved_host_from_its_move_on(provider: Provider) -> None:
    nodes, admin = provider.site.nodes, provider.site.admin
    (former, host), _ = provider.add_customer("former", "041"), provider.add_customer("present", "042")
    send_events(nodes, "m1", host, *["1:/var/log/app:knocking"] * 4)
    nodes.wait(lambda: len(list_items(former, "/x/v1/events", text="knocking")) == 4)
    move(nodes, host.id, "present")
    send_events(nodes, "m1", host, *["1:/var/log/app:knocking"] * 3)
    sent_at = time.time()
    search = admin.post("/x/v1/searches", json={"name": "n", "query": "kind=events&text=knocking"})["data"][
        "id"
    ]
    nodes.wait(lambda: time.time() > sent_at + SETTLE_S + 1)
    admin.put(f"/x/v1/searches/{search}/alert", json={"title": "Knocks", "count": 3, "severity": "critical"})
    assert "Knocks (count: 3)" in provider.wait_until_told("customers", "present")["title"]
    nodes.wait(lambda: "its earlier matches do not count" in str(list_items(admin, "/x/v1/search-alerts")))
    assert list_items(former, "/x/v1/alerts", text="Knocks") == []
