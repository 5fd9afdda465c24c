"""The site cases about Windows, from port 1514 of a running node to its files, its API and its tools."""

from __future__ import annotations

import asyncio
import json
import shutil
import subprocess
from collections.abc import Callable, Sequence
from functools import partial
from itertools import product
from pathlib import Path
from typing import Any

import pytest

from garrison.history.search.values import get_field_texts
from garrison.registry.model import Agent
from tests.node.cluster.test_drain import enroll
from tests.node.test_api import client_of, rows
from tests.support.api.client import first_password
from tests.support.cluster import Cluster, cluster
from tests.support.json_lines import read_rows
from tests.support.peers.stock_agent import StockAgent
from tests.support.reference import reference_path
from tests.support.windows_vectors import read_windows_vectors

pytestmark = pytest.mark.long

ARCHIVES = "<ossec_config><global><logall_json>yes</logall_json></global></ossec_config>"
DROPPED_FILE = r"C:\Users\ana\AppData\Local\Temp\invoice.exe"


def send(nodes: Cluster, agent: Agent, messages: Sequence[str], is_done: Callable[[], Any]) -> None:
    async def send_and_wait() -> None:
        stock = await StockAgent(agent).connect(nodes.agent_port, nodes["m1"].address)
        try:
            await stock.hello()
            stock.send(*map(str.encode, messages))
            await asyncio.to_thread(nodes.wait, is_done, 180, "the events")
        finally:
            stock.close()

    asyncio.run(send_and_wait())


def test_rules_and_files_get_the_stock_form_and_people_get_the_plain_one(tmp_path: Path) -> None:
    case, vectors = reference_path("cases/sites/21-windows-values"), read_windows_vectors()
    cases = read_rows(case / "tests/cases.jsonl")
    with cluster(tmp_path, start=False, has_api=True) as nodes:
        home = nodes["m1"].home

        def read_records(kind: str, agent: Agent) -> list[Any]:
            records = read_rows(home / f"logs/{kind}/{kind}.json")
            return [
                row for row in records if (row["agent"]["id"], row["location"]) == (agent.id, "EventChannel")
            ]

        for folder in ("rules", "decoders"):
            shutil.copytree(
                reference_path(f"ruleset/{folder}"), home / "ruleset" / folder, dirs_exist_ok=True
            )
        (home / "ruleset/rules/0215-policy_rules.xml").unlink()
        shutil.copytree(case / "rules", home / "etc/rules", dirs_exist_ok=True)
        with (home / "etc/ossec.conf").open("a") as file:
            file.write(ARCHIVES)
        nodes.start()
        first, second = enroll(nodes, 2)

        messages = [f"f:EventChannel:{row['log']}" for row in cases]
        send(nodes, first, messages, lambda: len(read_records("alerts", first)) >= len(cases))
        alerts = read_records("alerts", first)
        assert [int(alert["rule"]["id"]) for alert in alerts] == [row["expected_rule"] for row in cases]
        assert alerts[0]["data"]["win"]["eventdata"]["image"] == r"C:\\Apps\\mail.exe"
        assert alerts[0]["has_escapes"] is True

        api = client_of(nodes, "m1", first_password(home))
        for path in ("/x/v1/alerts", "/x/v1/events"):
            query = f"data.win.eventdata.targetFilename={DROPPED_FILE}"
            (found,) = nodes.wait(lambda path=path, query=query: rows(api.get(path, q=query)), what=path)  # type: ignore[misc]
            assert found["data"]["win"]["eventdata"]["targetFilename"] == DROPPED_FILE
            assert len(rows(api.get(path, text="export > all &&"))) == 1
            top = api.get(f"{path}/count", q=query, by="file.path,data.win.eventdata.image")["data"]["groups"]
            assert [group["values"] for group in top] == [[DROPPED_FILE, r"C:\Apps\mail.exe"]]

        stored = reference_path("cases/sites/28-stored-windows-event/event.json").read_text()
        tool = [str(home / "bin/wazuh-logtest"), "-U", "60122:5:windows_eventchannel"]
        tested = subprocess.run(tool, input=stored, capture_output=True, text=True, timeout=120, check=False)
        assert tested.returncode == 0 and "rule 60000 needs no change" in tested.stderr, tested.stderr

        messages = [f"f:EventChannel:{vector['message']}" for vector in vectors]
        send(nodes, second, messages, lambda: len(read_records("archives", second)) >= len(vectors))
        archived = [json.dumps(record["data"]["win"]) for record in read_records("archives", second)]
        assert archived == [json.dumps(vector["win"]) for vector in vectors]


def test_files_registry_values_and_forwarded_events_of_a_windows_agent_are_found_by_name(
    tmp_path: Path,
) -> None:
    messages = reference_path("cases/sites/27-windows-hosts/messages.txt").read_text().splitlines()
    computers = [f"pc{number}" for number in range(1, 10)]
    with cluster(tmp_path, has_api=True) as nodes:
        (agent,) = enroll(nodes, 1)
        api = client_of(nodes, "m1", first_password(nodes["m1"].home))

        def find_files(pattern: str) -> list[Any]:
            return list(json.loads(nodes.garrison("m1", "hosts", "--file", pattern, "--json").stdout or "[]"))

        def find_incident() -> Any:
            found = rows(api.find("/x/v1/incidents", host="pc9"))
            return found and found[0]

        unix_file = messages[0].replace(r"c:\\users\\ana\\downloads\\", "/opt/")
        send(nodes, agent, [*messages, unix_file], lambda: len(find_files("*")) == 4 and find_incident())
        assert (
            "tool.exe" in nodes.garrison("m1", "hosts", "--file", r"C:\Users\ana\Downloads\tool.exe").stdout
        )
        assert [len(find_files(pattern)) for pattern in ("*tool.exe", "*TOOL.exe", r"*\run\backup")] == [
            2,
            1,
            1,
        ]
        table = nodes.garrison("m1", "hosts", "--file", r"*Example\Run*").stdout
        assert r"Run\Updater" in table and r"Run\Backup" in table
        hosts = api.get(f"/x/v1/incidents/{find_incident()['id']}")["data"]["hosts"]
        assert {(host["id"], host["name"]) for host in hosts} >= {(agent.id, name) for name in computers}
        assert "pc1" in nodes.garrison("m1", "incidents", "list").stdout


def test_rules_and_searches_take_both_forms_of_a_name_with_blanks(tmp_path: Path) -> None:
    names = ("threat Name", "threatName")
    conditions = "".join(f'<field name="win.eventdata.{name}">^Sample</field>' for name in names)
    description = " ".join(f"$(win.eventdata.{name})" for name in names)
    xml = "<Event><System/><EventData><Data Name='Threat Name'>Sample</Data></EventData></Event>"
    with cluster(tmp_path, start=False, has_api=True) as nodes:
        home = nodes["m1"].home
        (home / "etc/rules/names.xml").write_text(
            f'<group name="g,"><rule id="100900" level="9"><category>ossec</category>{conditions}'
            f"<description>{description}</description></rule></group>"
        )
        with (home / "etc/ossec.conf").open("a") as file:
            file.write(ARCHIVES)
        nodes.start()

        def read_alerts() -> list[Any]:
            return [
                row for row in read_rows(home / "logs/alerts/alerts.json") if row["rule"]["id"] == "100900"
            ]

        (first, second), message = enroll(nodes, 2), f"f:EventChannel:{json.dumps({'Event': xml})}"
        send(nodes, first, [message], read_alerts)
        conf, option = home / "etc/ossec.conf", "<windows_field_names>joined</windows_field_names>"
        conf.write_text(conf.read_text().replace("</ruleset>", f"{option}</ruleset>"))
        nodes.ask("m1", "reload")
        send(nodes, second, [message], lambda: len(read_alerts()) == 2)
        for alert, name in zip(read_alerts(), names, strict=True):
            assert alert["data"]["win"]["eventdata"] == {name: "Sample"}
            assert alert["rule"]["description"] == "Sample Sample"
            assert get_field_texts(alert, "data.win.eventdata.threatName") == ["Sample"]
        api = client_of(nodes, "m1", first_password(home))
        for path, name in product(("/x/v1/alerts", "/x/v1/events"), names):
            field = f"data.win.eventdata.{name}"
            search = partial(api.get, path, q=f"{field}=sample", sort=field, columns=field)
            nodes.wait(lambda search=search: len(rows(search())) == 2, what=path)  # type: ignore[misc]
            assert str(search()["data"]["columns"][field]).count("Sample") == 2
            groups = api.get(f"{path}/count", q="location=EventChannel", by=field)
            assert [group["values"] for group in groups["data"]["groups"]] == [["Sample"]]
