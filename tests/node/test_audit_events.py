"""Three real nodes raise alerts about their own logins, accounts and rules, each one once."""

from __future__ import annotations

from collections import Counter
from pathlib import Path
from typing import Any

import httpx2
import pytest

from garrison.wire.audit_event import encode_audit_event
from tests.local.test_event_socket import send_datagram
from tests.node.test_api import RULE, client_of, items, served
from tests.support.cluster import Cluster
from tests.support.json_lines import read_rows


def list_alerts(nodes: Cluster, rule_id: int) -> list[dict[str, Any]]:
    paths = [node.home / "logs/alerts/alerts.json" for node in nodes.nodes.values()]
    return [alert for path in paths for alert in read_rows(path) if alert["rule"]["id"] == str(rule_id)]


def wait_for_alert(nodes: Cluster, rule_id: int, number: int = 1) -> list[dict[str, Any]]:
    nodes.wait(lambda: len(list_alerts(nodes, rule_id)) >= number, what=f"alert {number} of rule {rule_id}")
    return [alert["data"] for alert in list_alerts(nodes, rule_id)]


def wait_for_rule_count(nodes: Cluster, names: list[str], count: int) -> None:
    nodes.wait(lambda: all(nodes.ask(name, "status")["rules"] == count for name in names), what="the reload")


@pytest.mark.long
def test_guesses_across_nodes_and_changes_of_accounts_and_rules_raise_one_alert_each(tmp_path: Path) -> None:
    with served(tmp_path, 3) as (nodes, api, word):
        master, names = nodes.wait(nodes.master), list(api)
        worker = next(name for name in names if name != master)
        forged = b"G:garrison-audit:" + encode_audit_event("administrator added", "success", "x", "", {})
        send_datagram(nodes[worker].home, forged)
        for number in range(10):
            url = f"https://{nodes[names[number % 3]].address}:{nodes.api_port}/security/user/authenticate"
            assert httpx2.post(url, auth=("wazuh", "wrong"), verify=False, timeout=60).status_code == 401
        wait_for_alert(nodes, 201602)
        client_of(nodes, worker, word)
        assert wait_for_alert(nodes, 201606)[0]["dstuser"] == "wazuh"

        (user,) = items(api[worker].post("/security/users", json={"username": "eve1", "password": word}))
        api[worker].post(f"/security/users/{user['id']}/roles", role_ids=1)
        assert wait_for_alert(nodes, 201620)[0]["garrison"]["target"] == "eve1"

        count = nodes.ask(master, "status")["rules"]
        for name, text in (("a", RULE), ("b", RULE.replace(b"100500", b"100501"))):
            api[worker].put(f"/rules/files/{name}.xml", content=text)
        wait_for_rule_count(nodes, names, count + 2)
        api[worker].delete("/rules/files/a.xml")
        api[worker].put("/cluster/analysisd/reload")  # the other nodes may find the change first in this way
        assert wait_for_alert(nodes, 201622)[0]["srcuser"] == "wazuh"
        wait_for_rule_count(nodes, names, count + 1)

        decoder = b'<decoder name="door"><program_name>door</program_name></decoder>'
        api[worker].put("/decoders/files/door.xml", content=decoder)
        assert wait_for_alert(nodes, 201626)[0]["garrison"]["target"] == "etc/decoders/door.xml"
        nodes.change(worker, "issue", {"node": "w9", "role": "worker"})
        assert wait_for_alert(nodes, 201627)[0]["garrison"]["target"] == "w9 as worker"
        api[worker].post("/x/v1/enrollment/tokens", json={"name": "web", "groups": ["default"]})
        assert wait_for_alert(nodes, 201628)[0]["srcuser"] == "wazuh"

        nodes[master].kill()
        names.remove(master)
        master = nodes.wait(lambda: next((name for name in names if name == nodes.master_of(names)), None))
        (nodes[master].home / "etc/rules/b.xml").unlink()
        wait_for_alert(nodes, 201622, 2)
        wait_for_rule_count(nodes, names, count)
        api[worker].post("/x/v1/silences", json={"rule_id": 201623})
        assert wait_for_alert(nodes, 201623)[0]["garrison"]["silenced"] == "201623"
        wait_for_rule_count(nodes, names, count + 1)
        assert any("(new silences)" in notice for notice in nodes.ask(worker, "status")["notices"])
        counts = Counter(
            {201602: 1, 201606: 1, 201620: 1, 201622: 2, 201623: 1, 201626: 1, 201627: 1, 201628: 1}
        )
        assert {rule_id: len(list_alerts(nodes, rule_id)) for rule_id in counts} == counts
