"""The own host of real nodes: scripts that answer through the event socket, logs, scans and commands."""

from __future__ import annotations

import asyncio
import shutil
from pathlib import Path
from typing import Any

import pytest

from garrison.hosts.reader import read_hosts
from garrison.hosts.schema import derive_node_host_id, store_path
from garrison.hosts.store.batch import HostBatch, encode_host_batch
from garrison.hosts.tables import FIM_TABLES
from garrison.registry.statuses.model import AgentStatus
from tests.local.test_event_socket import send_datagram
from tests.node.cluster.test_drain import enroll
from tests.node.test_responding import RESPONSE, configure, heard, is_active
from tests.support.cluster import Cluster, cluster
from tests.support.idle_node import idle_node
from tests.support.json_lines import read_rows
from tests.support.peers.stock_agent import StockAgent
from tests.support.played import played
from tests.support.wait import until

WRAPPER = '#!/bin/sh\nexec "$(dirname "$0")/../framework/python/bin/python3" "$0.py" "$@"\n'
LOOKUP = """import json, socket, sys
import requests

agent = json.load(open(sys.argv[1]))["agent"]
with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
    text = f'1:[{agent["id"]}] ({agent["name"]}) any->lookup:{{"lookup":"listed"}}'
    sender.sendto(text.encode(), "queue/sockets/queue")
"""
INTEGRATION = """<integration>
  <name>custom-lookup</name><group>authentication_failed,syscheck</group><alert_format>json</alert_format>
</integration>"""
RULES = """<group name="site,">
  <rule id="100040" level="12">
    <decoded_as>json</decoded_as><field name="lookup">listed</field><description>It is listed.</description>
  </rule>
  <rule id="100041" level="5"><match>own mark</match><description>A line of the own host.</description></rule>
</group>"""
FAILED_LOGIN = b"1:/x:Nov 25 10:00:00 gate sshd[9]: Failed password for root from 203.0.113.9 port 4242 ssh2"
NEW_FILE = (
    b'8:syscheck:{"type":"event","data":{"path":"/srv/new","mode":"realtime","type":"added","timestamp":1,'
    b'"attributes":{"type":"file","size":1,"hash_md5":"0cc175b9c0f1b6a831c399e269772661","checksum":"a"}}}'
)
OWN_HOST = """<ossec_config>
  <logging><log_format>plain,json</log_format></logging>
  <localfile><log_format>syslog</log_format><location>{folder}/app.log</location></localfile>
  <localfile><log_format>audit</log_format><location>{folder}/audit.log</location></localfile>
  <syscheck><directories realtime="yes">{folder}/watched</directories></syscheck>
  <wodle name="command"><tag>mark</tag><command>echo own mark of a command</command><interval>1d</interval></wodle>
  <wodle name="command"><tag>hang</tag><command>sleep 500</command><timeout>1</timeout><interval>1d</interval></wodle>
</ossec_config>"""


def read_alerts(nodes: Cluster, node: str, rule_id: int) -> list[dict[str, Any]]:
    rows = read_rows(nodes[node].home / "logs/alerts/alerts.json")
    return [row for row in rows if row["rule"]["id"] == str(rule_id)]


@pytest.mark.long
def test_a_script_answers_through_the_socket_and_the_response_runs_on_the_agent_of_the_alert(
    tmp_path: Path,
) -> None:
    with cluster(tmp_path, workers=1, start=False) as nodes:
        configure(nodes, INTEGRATION + RESPONSE.format(place="local", agent="001", rule=100040, timeout=0))
        (nodes["m1"].home / "etc/rules/own.xml").write_text(RULES)
        for node in nodes.nodes.values():
            shutil.rmtree(node.home / "framework")  # as in a home of an earlier release
            (node.home / "integrations/custom-lookup.py").write_text(LOOKUP)
            (node.home / "integrations/custom-lookup").write_text(WRAPPER)
            (node.home / "integrations/custom-lookup").chmod(0o750)
        nodes.start()
        (agent,) = enroll(nodes, 1)
        nodes.wait(lambda: nodes.ask("w1", "status")["rules"] == nodes.ask("m1", "status")["rules"])

        async def play() -> None:
            stock = await StockAgent(agent).connect(nodes.agent_port, nodes["w1"].address)
            try:
                await stock.hello()
                stock.keepalive()
                await heard(stock)
                await until(lambda: is_active(nodes, agent.id))
                for cause in (
                    lambda: stock.send(FAILED_LOGIN),
                    lambda: stock.send(NEW_FILE),
                    lambda: send_datagram(nodes["m1"].home, b'1:[001] (x) any->lookup:{"lookup":"listed"}'),
                ):
                    cause()
                    while not (order := await heard(stock)):
                        pass
                    alert: dict[str, Any] = order["parameters"]["alert"]
                    assert (alert["rule"]["id"], alert["location"]) == ("100040", "lookup")
                    assert (alert["agent"]["id"], alert["agent"]["name"]) == (agent.id, agent.name)
            finally:
                stock.close()

        asyncio.run(play())


@pytest.mark.long
def test_each_node_watches_its_own_host_also_after_a_kill(tmp_path: Path) -> None:
    with cluster(tmp_path, workers=1, start=False, options={"garrison.start_alert": 1}) as nodes:
        (nodes["m1"].home / "etc/rules/own.xml").write_text(RULES)
        for name, node in nodes.nodes.items():
            folder = tmp_path / f"{name}-host"
            (folder / "watched").mkdir(parents=True)
            (folder / "watched" / name).touch()
            (folder / "app.log").touch()
            (folder / "audit.log").touch()
            with (node.home / "etc/ossec.conf").open("a") as file:
                file.write(OWN_HOST.format(folder=folder))
        nodes.start()

        def count_files(node: str) -> int:
            if not (path := store_path(nodes["m1"].home)).exists():
                return 0
            with read_hosts(path) as hosts:
                number = int(derive_node_host_id(node))
                return sum(hosts.get_table_metadata(table, number).rows for table in FIM_TABLES)

        nodes.wait(lambda: "its command 'hang' failed" in str(nodes.ask("m1", "status")["problems"]))
        nodes.wait(lambda: (count_files("m1"), count_files("w1")) == (1, 1), what="the states of both hosts")
        nodes.wait(lambda: read_alerts(nodes, "m1", 100041) and read_alerts(nodes, "m1", 201506))
        assert read_alerts(nodes, "m1", 100041)[0]["location"] == "command_mark"
        assert nodes.ask("m1", "scan_agent", {"id": "000"}) == {"reached": ["000"], "missed": []}
        conf = nodes["m1"].home / "etc/ossec.conf"
        conf.write_text(conf.read_text().replace("app.log", "other.log"))
        assert nodes.ask("m1", "reload")["needs_restart"] == ["localfile"]
        nodes["w1"].kill()
        (tmp_path / "w1-host/app.log").write_text("own mark of a file\n")
        (tmp_path / "w1-host/watched/new").touch()
        record = f'type=EXECVE msg=audit(1795600000.123:45): a1="{"a" * 7000}"\n'
        (tmp_path / "w1-host/audit.log").write_text(record * 10)
        nodes.start("w1")
        nodes.wait(lambda: "audit.log" in str(read_alerts(nodes, "w1", 201510)), what="the split audit event")
        (alert,) = nodes.wait(
            lambda: [row for row in read_alerts(nodes, "w1", 100041) if row["location"].endswith("app.log")]
        )
        assert alert["agent"]["id"] == "000" and "ip" not in alert["agent"]
        nodes.wait(lambda: (count_files("m1"), count_files("w1")) == (1, 2), what="the new file")
        lines = read_rows(nodes["w1"].home / "logs/ossec.json")
        assert {("wazuh-managerd", "info"), ("wazuh-logcollector", "info")} <= {
            (line["tag"], line["level"]) for line in lines
        }


@played
async def test_a_stored_status_does_not_give_the_host_of_a_node_to_a_restricted_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("garrison.hosts.replication.service.AGENT_STATUS_WAIT_S", 0)
    node, host, accepted = idle_node(tmp_path), derive_node_host_id("m1"), list[str]()
    monkeypatch.setattr(node.events.hosts, "enqueue_message", lambda agent, *_: accepted.append(agent))
    node.data.status_table.by_id[host] = AgentStatus(id=host, state="active", node="w1")
    batch = HostBatch(messages=[(int(host), "d", b"{}")])
    await node.events.hosts.append_from_restricted_node("w1", encode_host_batch(batch))
    assert accepted == []
