"""Silences on real nodes: concurrent authors, the command line, and an end that passes without a master."""

from __future__ import annotations

import json
import socket
from concurrent.futures import ThreadPoolExecutor
from datetime import datetime
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from tests.node.test_alerts import OWN_ALERTS, SYSLOG
from tests.node.test_api import client_of
from tests.ruleset.logins import bad_login
from tests.support.api.client import first_password
from tests.support.cluster import cluster
from tests.support.forked import run_garrison
from tests.support.ports import free_ports

pytestmark = pytest.mark.long


def test_silence_stops_only_its_alerts_and_ends_on_a_restarted_worker_without_a_master(
    tmp_path: Path,
) -> None:
    (port,), numbers = free_ports(1), count()
    with cluster(tmp_path, workers=1, start=False, has_api=True) as nodes:
        home = nodes["w1"].home
        conf = home / "etc/ossec.conf"
        conf.write_text(conf.read_text().replace("</ossec_config>", SYSLOG.format(port=port)))
        with (home / "etc/local_internal_options.conf").open("a") as file:
            file.write(OWN_ALERTS)
        nodes.start()

        def find_alert(user: str) -> Any:
            path = home / "logs/alerts/alerts.json"
            lines = path.read_text().split("\n")[:-1] if path.exists() else []
            return next((json.loads(line) for line in lines if f"user {user} from" in line), None)

        def log_in(name: str) -> Any:
            """Return the alert of a failed login, or None. The alert of a later login proves that none is pending."""
            user, marker = f"{name}{next(numbers)}", f"marker{next(numbers)}"
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
                for text in (user, marker):
                    sock.sendto(bad_login(text), ("127.0.0.1", port))
            nodes.wait(lambda: find_alert(marker), what="the marker's alert")
            return find_alert(user)

        rule = log_in("first")["rule"]["id"]
        password = first_password(nodes["m1"].home)
        apis = [client_of(nodes, name, password) for name in ("m1", "w1")]

        def add_silence(number: int) -> Any:
            body = {"rule_id": int(rule), "conditions": [f"user=other{number}"]}
            return apis[number % 2].post("/x/v1/silences", json=body)

        with ThreadPoolExecutor(2) as pool:
            assert len(list(pool.map(add_silence, range(2)))) == 2
        fields = nodes.garrison("m1", "incidents", "silence", rule, "--fields")
        assert "program=sshd" in fields.stdout, fields.stderr
        words = ("incidents", "silence", rule, "--yes", "--json")
        brief = nodes.garrison("w1", *words, "--when=user^=brief", "--until", "15s", "--no-rehearsal")
        until = datetime.fromisoformat(json.loads(brief.stdout)["until"])
        remote = {
            "GARRISON_CLUSTER": apis[1].url,
            "GARRISON_TOKEN": apis[1].token,
            "GARRISON_CA_FILE": str(home / "api/configuration/ssl/server.crt"),
        }
        saved = run_garrison(
            (*words, "--when=user^=quiet", "--when=program=sshd", "--until", "30d", "--reason", "a test"),
            remote,
        )
        assert saved.returncode == 0, saved.stderr
        listed = json.loads(run_garrison(("incidents", "silences", "--json"), remote).stdout)
        assert [silence["id"] for silence in listed] == [119000, 119001, 119002, 119003]
        assert (listed[-1]["author"], listed[-1]["reason"]) == ("wazuh", "a test")
        assert "silence added" in nodes.garrison("m1", "cluster", "journal").stdout
        nodes.wait(lambda: log_in("quiet") is None, what="the silence on the worker")

        nodes["m1"].kill()
        nodes["w1"].stop()
        nodes["w1"].start()

        def is_heard() -> bool:
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
                sock.sendto(bad_login("again"), ("127.0.0.1", port))
            return find_alert("again") is not None

        nodes.wait(is_heard, what="the restarted worker")
        alert = nodes.wait(lambda: log_in("brief"), what="the end of the silence")
        assert datetime.fromisoformat(alert["timestamp"]) >= until
        assert log_in("quiet") is None and log_in("unquiet") is not None

        nodes.start("m1")
        assert (
            nodes.garrison("m1", "incidents", "unsilence", "--ended").stdout == "Silence 119002 is removed.\n"
        )
        assert nodes.garrison("m1", "incidents", "unsilence", "119003").returncode == 0
        nodes.wait(lambda: log_in("quiet"), what="the alerts after the undo")
