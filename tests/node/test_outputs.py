"""A real node with the four output sections of 4.x: delivery, status, test alerts, a kill and a reload."""

from __future__ import annotations

import re
import socket
from pathlib import Path

import httpx2
import pytest

from garrison.outputs.destinations.http_client import basic_auth_header
from tests.outputs.peers import MailServer
from tests.ruleset.logins import bad_login
from tests.support.api.client import ApiClient, first_password
from tests.support.cluster import cluster
from tests.support.json_lines import read_rows
from tests.support.ports import free_port

SECTIONS = """<ossec_config>{mail}
  <remote><connection>syslog</connection><port>{port}</port><protocol>tcp</protocol><allowed-ips>127.0.0.0/8</allowed-ips></remote>
  <alerts><email_alert_level>4</email_alert_level></alerts>
  <email_alerts><email_to>soc@x</email_to><group>sshd,</group><do_not_delay /></email_alerts>
  <integration><name>custom-a</name><group>sshd</group><alert_format>json</alert_format></integration>
  <syslog_output><server>127.0.0.1</server><port>{syslog}</port><group>sshd</group></syslog_output>
  <indexer><enabled>yes</enabled><hosts><host>http://127.0.0.1:{silent}</host></hosts></indexer>
</ossec_config>"""


def upload_events(api: ApiClient) -> None:
    """Send one failed login through `POST /events`, and meet each limit of this operation."""
    line = "Dec 10 06:55:46 gate sshd[1]: Invalid user posted from 192.0.2.7 port 22"
    data = api.post("/events", json={"events": ["", line, "é" * 40_000]})["data"]
    assert data["affected_items"] == [line]
    assert [item["id"] for item in data["failed_items"]] == [["é" * 40_000], [""]]
    headers = {"Authorization": f"Bearer {api.token}", "Content-Type": "application/json"}
    half = api.client.post(f"{api.url}/events", content=rb'{"events":["\ud800"]}', headers=headers)
    assert half.json()["data"]["failed_items"][0]["error"]["code"] == 1012
    for wrong in ([], [7], ["x"] * 101):
        api.post("/events", json={"events": wrong}, expect=400)
    for _ in range(29):
        api.post("/events", json={"events": ["x\0\n"]})
    assert api.post("/events", json={"events": ["x"]}, expect=429)["error"] == 6005


def export_log(url: str, certificate: Path, password: str, line: str) -> None:
    """Send a line with the exporter of OpenTelemetry's Python SDK."""
    from opentelemetry.exporter.otlp.proto.http import Compression
    from opentelemetry.exporter.otlp.proto.http.log_exporter import OTLPLogExporter
    from opentelemetry.sdk.logs import LoggerProvider
    from opentelemetry.sdk.logs.export import SimpleLogRecordProcessor
    from opentelemetry.sdk.resources import Resource

    login = {"Authorization": basic_auth_header("wazuh", password)}
    exporter = OTLPLogExporter(
        f"{url}/x/v1/otlp/logs", str(certificate), headers=login, timeout=60, compression=Compression.Gzip
    )
    provider = LoggerProvider(Resource({"service.name": "sshd", "host.name": "gate"}))
    provider.add_log_record_processor(SimpleLogRecordProcessor(exporter))
    provider.get_logger("auth").emit(body=line)
    provider.shutdown()


@pytest.mark.long
def test_each_wazuh_output_type_delivers_alerts_independently_on_a_running_node(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("REQUESTS_CA_BUNDLE", "CURL_CA_BUNDLE"):  # they override the exporter's certificate file
        monkeypatch.delenv(name, raising=False)
    smtp, port = MailServer(tmp_path), free_port()
    with (
        smtp.running,
        socket.socket(type=socket.SOCK_DGRAM) as syslog,
        socket.create_server(("127.0.0.1", 0)) as silent,
        cluster(tmp_path, start=False, has_console=True) as nodes,
    ):
        node, conf, script = (
            nodes["m1"],
            nodes["m1"].home / "etc/ossec.conf",
            nodes["m1"].home / "integrations/custom-a",
        )
        syslog.bind(("127.0.0.1", 0))
        syslog.settimeout(60)
        conf.write_text(
            conf.read_text()
            + SECTIONS.format(
                mail=smtp.section(), port=port, syslog=syslog.getsockname()[1], silent=silent.getsockname()[1]
            )
        )
        with (node.home / "etc/local_internal_options.conf").open("a") as options:
            options.write("garrison.analyzers=1\n")
        nodes.start()
        with socket.create_connection(("127.0.0.1", port)) as link:
            link.sendall(bad_login("first") + b"\n")
        assert b"Invalid user first" in syslog.recv(9000)
        nodes.wait(lambda: smtp.mails("soc@x"))
        nodes.wait(lambda: "custom-a" in str(nodes.ask("m1", "status")["problems"]))
        assert re.search(
            r"custom-a +m1 +failing .* integrations/custom-a",
            nodes.garrison("m1", "cluster", "status").stdout,
        )
        for words, reason in (
            (["custom-a"], "No such file"),
            (["x"], "it has custom-a, indexer"),
            (["x", "--node", "m9"], "no node 'm9'"),
        ):
            done = nodes.garrison("m1", "outputs", "test", *words)
            assert done.returncode == 1 and reason in done.stderr

        node.kill()
        script.write_text('#!/bin/sh\ncat "$1" >>seen\n')
        script.chmod(0o750)
        nodes.start()
        assert nodes.wait(lambda: read_rows(node.home / "seen"))[0]["data"]["srcuser"] == "first"

        password, url = first_password(node.home), f"https://{node.address}:{nodes.console_port}"
        api = ApiClient(nodes["m1"].address, int(nodes.api_port), "wazuh", password)
        with httpx2.Client(
            verify=False, base_url=url, headers={"Origin": url}, timeout=90, follow_redirects=True
        ) as browser:
            browser.post("/login", data={"user": "wazuh", "password": password})
            proof = re.findall(r'test-output">\s*<input[^>]* value="([^"]+)', browser.get("/nodes").text)[0]
            page = browser.post("/nodes/m1/test-output", data={"proof": proof, "output": "custom-a"})
        assert "custom-a delivered the test alert." in page.text and len(read_rows(node.home / "seen")) == 2
        assert (
            'garrison_output_delivered_total{output="custom-a"} 1'
            in api.client.get(f"{api.url}/metrics", headers={"Authorization": f"Bearer {api.token}"}).text
        )

        upload_events(api)
        uploaded = nodes.wait(lambda: read_rows(node.home / "seen")[2:])[0]
        assert (uploaded["location"], uploaded["data"]["srcuser"]) == ("API-Webhook", "posted")
        line = "Dec 10 06:55:46 gate sshd[1]: Invalid user exported from 192.0.2.8 port 22"
        export_log(api.url, node.home / "api/configuration/ssl/server.crt", password, line)
        exported = read_rows(node.home / "logs/alerts/alerts.json")[-1]  # written before the answer
        assert (exported["location"], exported["data"]["srcuser"]) == ("otlp/gate/sshd/wazuh", "exported")
        assert "sends again: 0" in nodes.garrison("m1", "outputs", "resend", "custom-a").stdout

        conf.write_text(conf.read_text().replace("<indexer><enabled>yes", "<indexer><enabled>no"))
        assert "outputs" in nodes.ask("m1", "reload")["reloaded"]
        listed = nodes.garrison("m1", "outputs", "list").stdout.splitlines()
        assert [line.split()[0] for line in listed] == [
            "OUTPUT",
            "custom-a",
            "mail-soc-x",
            "syslog-127.0.0.1",
        ]
