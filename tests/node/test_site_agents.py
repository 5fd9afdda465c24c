"""The site cases about Garrison's agent, with a real node and a real agent."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.node.cluster.test_drain import enroll
from tests.support.cluster import Cluster, cluster
from tests.support.json_lines import read_rows
from tests.support.own_host import is_heard, require_tools, run_on_own_host
from tests.support.reference import copy_full_ruleset, reference_path

GARRISON = (sys.executable, "-P", "-m", "garrison.cli.main")
"""A command of its own, because forked nodes would not be in the namespaces of the test."""
DOCS = Path(__file__).resolve().parents[2] / "docs/active-responses.md"
RESPONSE = """<command><name>{name}</name><executable>{name}</executable></command>
<active-response><command>{name}</command><location>local</location><rules_id>100100</rules_id></active-response>"""
RULE = '<group name="site,"><rule id="100100" level="5"><match>take a note</match><description>Note</description></rule></group>'


def append(path: Path, text: str) -> None:
    with path.open("a") as file:
        file.write(text)


def create_agent(nodes: Cluster, home: Path, *logs: Path) -> None:
    words = ["init", "agent", "--home", str(home), "--manager", f"{nodes['m1'].address}:{nodes.agent_port}"]
    subprocess.run([*GARRISON, *words, *(f"--log={log}" for log in logs)], check=True, timeout=120)
    (home / "etc/client.keys").write_text(enroll(nodes, 1)[0].entry.format_line() + "\n")


@contextmanager
def running_agent(home: Path) -> Iterator[None]:
    process = subprocess.Popen([*GARRISON, "agent", "--home", str(home)])
    try:
        yield
    finally:
        process.terminate()
        process.wait(120)


def list_alerts(nodes: Cluster) -> list[dict[str, Any]]:
    return read_rows(nodes["m1"].home / "logs/alerts/alerts.json")


def wait_for_alert(nodes: Cluster, rule: int) -> dict[str, Any]:
    def find_alert() -> dict[str, Any] | None:
        return next((alert for alert in list_alerts(nodes) if alert["rule"]["id"] == str(rule)), None)

    return nodes.wait(find_alert, what=f"an alert of rule {rule}")


def read_text(path: Path) -> str:
    return path.read_text() if path.exists() else ""


@pytest.mark.long
def test_changed_files_and_a_new_pod_log_raise_alerts_after_a_stop_of_the_agent(tmp_path: Path) -> None:
    files_case = reference_path("cases/sites/06-files-changed-while-stopped")
    pods_case = reference_path("cases/sites/07-pod-logs")
    home, site, containers = tmp_path / "agent", tmp_path / "site", tmp_path / "containers"
    site.mkdir(), containers.mkdir()
    (site / "changed").write_text("one"), (site / "deleted").write_text("one")

    def list_changes() -> list[tuple[str, str]]:
        changes = [alert["syscheck"] for alert in list_alerts(nodes) if "syscheck" in alert]
        return sorted((Path(change["path"]).name, change["event"]) for change in changes)

    with cluster(tmp_path, start=False) as nodes:
        shutil.copytree(pods_case / "rules", nodes["m1"].home / "etc/rules", dirs_exist_ok=True)
        nodes.start()
        tested = nodes.garrison("m1", "rules", "test", str(pods_case / "tests/cases.jsonl"))
        assert tested.returncode == 0, tested.stdout + tested.stderr
        create_agent(nodes, home, containers / "*.log")
        append(
            home / "etc/ossec.conf", (files_case / "agent.conf").read_text().replace("/srv/site", str(site))
        )
        with running_agent(home):
            nodes.wait(lambda: "scan ended" in read_text(home / "logs/ossec.log"), what="the first scan")
        (site / "changed").write_text("two"), (site / "deleted").unlink(), (site / "added").write_text("one")
        pieces = ['stdout P {"event":', "stderr F between", 'stdout F "payout"}']
        append(
            containers / f"pay-1_shop_api-{'ab' * 32}.log",
            "".join(f"2026-11-25T10:00:00.123456789Z {piece}\n" for piece in pieces),
        )
        with running_agent(home):
            pod = wait_for_alert(nodes, 100070)["data"]["kubernetes"]
            nodes.wait(lambda: len(list_changes()) >= 3, what="three changes")
    assert (pod["namespace_name"], pod["pod_name"], pod["container_name"]) == ("shop", "pay-1", "api")
    assert list_changes() == [("added", "added"), ("changed", "modified"), ("deleted", "deleted")]


@pytest.mark.long
def test_the_documented_response_blocks_an_attacker_and_the_stock_ruleset_reports_responses(
    tmp_path: Path,
) -> None:
    require_tools("nft")
    case = reference_path("cases/sites/09-responses-on-our-agent")
    home, log, attacker = tmp_path / "agent", tmp_path / "auth.log", "203.0.113.7"
    example = re.findall(r"```xml\n(.*?)```", DOCS.read_text(), re.DOTALL)[0]
    responses = RESPONSE.format(name="note.sh") + RESPONSE.format(name="missing")

    def scene() -> None:
        with cluster(tmp_path, start=False, program=GARRISON) as nodes:
            manager = nodes["m1"].home
            copy_full_ruleset(manager / "ruleset")
            (manager / "etc/rules/own.xml").write_text(RULE)
            append(manager / "etc/ossec.conf", f"<ossec_config>{example}{responses}</ossec_config>")
            nodes.start()
            create_agent(nodes, home, log, home / "logs/active-responses.log")
            Path(shutil.copy(case / "note.sh", home / "active-response/bin")).chmod(0o750)
            with running_agent(home):
                nodes.wait(lambda: "note.sh0" in read_text(home / "etc/shared/ar.conf"), what="ar.conf")
                append(log, "Nov 25 10:00:00 web app: take a note\n")
                noted = wait_for_alert(nodes, 657)
                assert noted["data"]["parameters"]["program"] == "active-response/bin/note.sh"
                assert "'missing0': its program is missing" in wait_for_alert(nodes, 201509)["full_log"]
                assert is_heard(attacker)
                append(
                    log,
                    f"Nov 25 10:00:00 web sshd[7]: Failed password for root from {attacker} port 22 ssh2\n"
                    * 8,
                )
                blocked = wait_for_alert(nodes, 651)
                assert attacker in json.dumps(blocked["data"]) and not is_heard(attacker)

    run_on_own_host(scene)
