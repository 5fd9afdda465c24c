"""Syslog senders over UDP, TCP and IPv6 appear in alerts with their own address; unknown senders are ignored."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from tests.ruleset.logins import bad_login
from tests.support.cluster import cluster
from tests.support.json_lines import read_rows
from tests.support.ports import free_ports


def blocks(port: int, port_6: int) -> str:
    return f"""
  <remote>
    <connection>syslog</connection>
    <port>{port}</port>
    <protocol>tcp,udp</protocol>
    <allowed-ips>127.0.0.0/8</allowed-ips>
    <denied-ips>127.0.0.66</denied-ips>
  </remote>
  <remote>
    <connection>syslog</connection>
    <port>{port_6}</port>
    <protocol>udp</protocol>
    <ipv6>yes</ipv6>
    <allowed-ips>::1/128</allowed-ips>
  </remote>
"""


@pytest.mark.long
def test_alerts_show_the_address_of_each_allowed_syslog_sender(tmp_path: Path) -> None:
    port, port_6 = free_ports(2)
    with cluster(tmp_path, start=False) as nodes:
        conf = nodes["m1"].home / "etc/ossec.conf"
        text = conf.read_text()
        assert text.count("</ossec_config>") == 1
        conf.write_text(text.replace("</ossec_config>", blocks(port, port_6) + "</ossec_config>"))
        nodes.start()

        def alerts() -> dict[str, str]:
            rows = read_rows(nodes["m1"].home / "logs/alerts/alerts.json")
            return {
                row["data"]["srcuser"]: row["location"] for row in rows if "srcuser" in row.get("data", {})
            }

        for source, user in (("127.0.0.66", "stranger"), ("127.0.0.5", "datagram")):
            with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
                sock.bind((source, 0))
                sock.sendto(bad_login(user), ("127.0.0.1", port))
        with socket.create_connection(("127.0.0.1", port), source_address=("127.0.0.6", 0)) as link:
            link.sendall(bad_login("stream") + b"\n")
        if socket.has_ipv6 and _has_loopback_6():
            with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as sock:
                sock.sendto(bad_login("six"), ("::1", port_6))
            nodes.wait(lambda: alerts().get("six") == "::1", what="the sender over IPv6")
        nodes.wait(lambda: alerts().keys() >= {"datagram", "stream"}, what="both senders")
        assert (alerts()["datagram"], alerts()["stream"]) == ("127.0.0.5", "127.0.0.6")
        nodes.wait(lambda: "'127.0.0.66' not allowed" in nodes["m1"].log(), what="a word about the stranger")
        assert "stranger" not in alerts()


def _has_loopback_6() -> bool:
    with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as sock:
        try:
            sock.bind(("::1", 0))
        except OSError:
            return False
    return True
