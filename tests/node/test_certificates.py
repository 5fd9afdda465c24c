"""Clients of real nodes keep their trust through renewals and a new cluster key, and other end dates are named."""

from __future__ import annotations

import asyncio
import re
import shutil
import socket
import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.config.home import Home
from garrison.config.model import AuthConfig
from garrison.config.parse import parse_manager_config
from garrison.coordination.identity.server_certificate_store import ServerCertificates
from garrison.enrollment.tls_store import describe_tls_port
from garrison.node.certificate_watch import list_certificate_problems
from tests.support.api.client import ApiClient, first_password
from tests.support.certificates import make_self_signed_certificate, own_certificates
from tests.support.clock import FakeClock
from tests.support.cluster import KEY, Cluster, cluster

API_FILE, NOW = "api/configuration/ssl/server.crt", datetime.now(UTC)


def issue_at(home: Path, at: datetime) -> None:
    """Give both ports the files of a first start at this time."""
    for name in (API_FILE, "etc/sslmanager.cert"):
        (home / name).unlink(missing_ok=True)
        key = (home / name).with_suffix(".key")
        port = describe_tls_port(home, AuthConfig(ssl_manager_cert=name, ssl_manager_key=str(key)))
        ServerCertificates(Home(home), f"{KEY} wazuh".encode, FakeClock(at)).open_context(port)


def is_trusted(nodes: Cluster, name: str, trusted: Path) -> bool:
    """Return True if a strict client with this file accepts all three ports of the node."""
    context, address = ssl.create_default_context(cafile=trusted), nodes[name].address
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    try:
        for port in (nodes.api_port, nodes.console_port, nodes.enroll_port):
            with socket.create_connection((address, int(port)), 60) as connection:
                context.wrap_socket(connection, server_hostname=address).close()
    except ssl.SSLCertVerificationError:
        return False
    return True


@pytest.mark.long
def test_a_copy_from_the_first_start_verifies_all_nodes_after_renewals_and_a_new_key(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    with cluster(tmp_path, workers=1, has_api=True, has_console=True, start=False) as nodes:
        home, copy = nodes["w1"].home, tmp_path / "copy.crt"
        issue_at(nodes["m1"].home, NOW + timedelta(days=400))
        issue_at(home, NOW - timedelta(days=366))
        shutil.copy(home / API_FILE, copy)
        nodes.start()
        api = ApiClient(nodes["w1"].address, int(nodes.api_port), "wazuh", first_password(nodes["m1"].home))
        assert is_trusted(nodes, "m1", copy) and is_trusted(nodes, "w1", copy)
        monkeypatch.setenv("GARRISON_TOKEN", api.token)
        command = ["agents", "list", "--cluster", api.url, "--ca-file"]
        assert main([*command, str(copy)]) == 0

        certificate, key = make_self_signed_certificate(NOW - timedelta(days=366), nodes["w1"].address)
        (home / API_FILE).with_suffix(".key").unlink()
        (home / API_FILE).write_bytes(certificate)
        (home / API_FILE).with_suffix(".key").write_bytes(key)
        nodes.wait(lambda: f"{API_FILE} has expired" in nodes.try_garrison("m1", "cluster", "status").stdout)
        for name, words in (("m1", "cluster doctor"), ("w1", "cluster doctor"), ("w1", "check-config")):
            printed = " ".join(nodes.try_garrison(name, *words.split()).stdout.split())
            assert printed.count(f"{API_FILE} has expired") == 1 and "authority.crt" in printed
        metrics = api.client.get(f"{api.url}/x/v1/metrics", headers={"Authorization": f"Bearer {api.token}"})
        assert re.search(f'garrison_certificate_end_timestamp_seconds.*"{API_FILE}"', metrics.text)
        nodes.wait(lambda: not is_trusted(nodes, "w1", copy))
        assert main([*command, str(home / API_FILE)]) == 1
        assert "has expired. Check the clocks" in capsys.readouterr().err

        (home / API_FILE).unlink()
        rotation = nodes.garrison("m1", "cluster", "rotate-key")
        assert rotation.returncode == 0, rotation.stderr
        authority = home / "etc/certificates/authority.crt"
        nodes.wait(lambda: authority.read_text() not in copy.read_text())
        nodes.wait(lambda: all(is_trusted(nodes, name, authority) for name in nodes.nodes))
        assert all(is_trusted(nodes, name, file) for name in nodes.nodes for file in (copy, home / API_FILE))
        nodes.wait(lambda: "certificate" not in nodes.try_garrison("m1", "cluster", "status").stdout)


def test_a_running_node_renews_half_a_year_ahead_and_reports_a_failure(tmp_path: Path) -> None:
    clock, port = FakeClock(NOW), describe_tls_port(tmp_path, AuthConfig())
    store = own_certificates(tmp_path, clock)
    store.open_context(port)
    first = port.certificate.read_bytes()
    for days, is_renewed in ((184, False), (2, True)):
        asyncio.run(clock.advance(days * 86400))
        store.renew()
        assert (port.certificate.read_bytes() != first) is is_renewed and not store.list_problems()
    port.key.write_text("damaged")
    store.renew()
    assert "sslmanager.cert cannot be renewed" in store.list_problems()[0]


@pytest.mark.parametrize(
    ("age_days", "words"), [(319, ""), (321, "expires on"), (366, "has expired on"), (-2, "begins only on")]
)
def test_the_files_of_an_output_are_named_45_days_before_their_end(
    tmp_path: Path, age_days: int, words: str
) -> None:
    for name in ("ca.pem", "client.pem"):
        (tmp_path / name).write_bytes(make_self_signed_certificate(NOW - timedelta(days=age_days))[0])
    config = parse_manager_config(
        "<ossec_config><syslog_output><server>192.0.2.1</server><protocol>tls</protocol><ssl>"
        "<certificate_authorities><ca>ca.pem</ca></certificate_authorities><certificate>client.pem</certificate>"
        "</ssl></syslog_output></ossec_config>"
    ).config
    problems = list_certificate_problems(Home(tmp_path), config, NOW)
    assert [text.split()[2] for text in problems if words in text] == (
        ["ca.pem", "client.pem"] if words else []
    )
