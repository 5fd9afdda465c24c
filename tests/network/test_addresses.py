"""Each node finds its own entry of `<nodes>` and announces an address at which the others reach it."""

from __future__ import annotations

import sys
from functools import partial
from pathlib import Path

import pytest

from tests.network.hosts import must
from tests.network.site import Host, Site

PUBLIC = "203.0.113.1"


def line_of(host: Host, element: str) -> int:
    lines = (host.home / "etc/ossec.conf").read_text().splitlines()
    return next(number for number, line in enumerate(lines, 1) if line.strip().startswith(f"<{element}>"))


def raises_alert(site: Site, agent: Host, node: Host) -> None:
    mark = agent.write_attack()
    site.wait(lambda: node.has_alert(mark), what=f"the alert of {agent.name}")


def behind_nat(site: Site, *, has_hairpin: bool) -> None:
    """A router forwards `PUBLIC` to the host m1. The host w1 is outside, and has no route to m1."""
    inside, router = site.host("m1", "192.0.2.1"), site.host("router", "192.0.2.254", PUBLIC)
    site.host("w1", "203.0.113.2")
    must(*site.network.words(inside.name, "ip", "route", "add", "default", "via", router.address))
    settings = ("ip_forward=1", "conf.all.send_redirects=0", "conf.eth0.send_redirects=0")
    must(*site.network.words(router.name, "sysctl", *(f"net.ipv4.{setting}" for setting in settings)))
    rules = [
        "add table ip nat",
        "add chain ip nat before { type nat hook prerouting priority -100; }",
        "add chain ip nat after { type nat hook postrouting priority 100; }",
        f"add rule ip nat before {'' if has_hairpin else 'ip saddr 203.0.113.0/24'} ip daddr {PUBLIC} dnat to 192.0.2.1",
        "add rule ip nat after ip saddr 192.0.2.0/24 masquerade",
    ]
    must(*site.network.words(router.name, "nft", "; ".join(rules)))


def test_a_cluster_forms_even_if_each_host_resolves_its_own_hostname_to_loopback(site: Site) -> None:
    names = ("mgr1", "mgr2", "mgr3")
    hosts = [site.host(name) for name in names]
    for host in hosts:
        lines = (f"{'127.0.1.1' if other is host else other.address} {other.name}" for other in hosts)
        site.network.set_names(host.name, *lines)
        site.manager(host.name, "--nodes", ",".join(names))
    hosts[2].configure("cluster", bind_addr=hosts[2].address)
    site.start(*hosts)
    assert site.wait_for_cluster(*hosts) is hosts[0]
    site.wait_until_healthy(*hosts)
    doctor = hosts[1].garrison("cluster", "doctor")
    assert doctor.returncode == 0 and doctor.stdout.count("answers") == 3 * 2 * 4, (
        doctor.stdout + doctor.stderr
    )


def test_a_cluster_forms_with_correct_node_addresses_when_ip_nonlocal_bind_is_enabled(site: Site) -> None:
    hosts = [site.host(name) for name in ("m1", "m2", "m3")]
    for host in hosts:
        must(*site.network.words(host.name, "sysctl", "net.ipv4.ip_nonlocal_bind=1"))
        site.manager(host.name, "--nodes", "192.0.2.1,192.0.2.2,192.0.2.3")
    site.start(*hosts)
    site.wait_for_cluster(*hosts)
    assert {name: row["address"] for name, row in hosts[0].nodes().items()} == {
        host.name: host.address for host in hosts
    }
    site.wait_until_healthy(hosts[2])


def test_a_master_bound_to_an_ip_recognizes_its_own_hostname_in_the_cluster_node_list(site: Site) -> None:
    master, worker = site.host("m"), site.host("w")
    site.network.set_names("m", "192.0.2.1 master.example.org")
    site.manager("m", "--bind", "192.0.2.1", "--nodes", "master.example.org")
    site.manager("w", "--node-type", "worker", "--nodes", "192.0.2.1")
    worker.configure("cluster", bind_addr="192.0.2.1")  # copied from the master, as 4.x allows
    assert "<nodes>" not in master.garrison("check-config").stdout
    site.start(master, worker)
    assert site.wait_for_cluster(master, worker) is master
    assert master.nodes()["w"]["address"] == worker.address
    site.wait_until_healthy(master, worker)


def test_start_and_status_report_the_outdated_config_line_after_the_host_ip_changes(site: Site) -> None:
    master = site.manager("m")
    site.start(master)
    master.ask("add_agent", name="known")
    master.stop()
    site.network.set_addresses("m", "192.0.2.7")
    line = line_of(master, "nodes")
    assert f"ossec.conf:{line}: warning: no entry of <nodes>" in master.garrison("check-config").stdout
    start = master.tool("garrison-control", "start")
    for done, status in (
        (start, 1),
        (master.garrison("cluster", "status"), 2),
        (master.garrison("cluster", "doctor"), 2),
    ):
        text = done.stdout + done.stderr
        assert done.returncode == status, text
        assert "no entry of <nodes> is this host (192.0.2.7)" in text and f"line {line} of" in text
    assert "ERROR: no entry of <nodes> is this host" in (master.home / "logs/ossec.log").read_text()
    health = partial(
        master.run, sys.executable, str(Path(__file__).parents[2] / "deploy/container/garrison-health")
    )
    site.wait(lambda: "no entry of <nodes>" in health().stderr, what="the health check of a container")
    master.configure("cluster", nodes="<node>192.0.2.7</node>")
    assert master.tool("garrison-control", "restart").returncode == 0
    site.wait_until_healthy(master)
    assert "known" in (master.home / "etc/client.keys").read_text()


def test_member_joins_automatically_when_its_hostname_resolves_only_after_startup(site: Site) -> None:
    master = site.manager("m", "--nodes", "m.example.org")
    master.start()
    site.wait(lambda: master.ask("status")["refusal"])
    site.network.set_names("m", "192.0.2.1 m.example.org")
    site.wait_for_cluster(master)
    site.wait_until_healthy(master)


@pytest.mark.parametrize("bind", ["::", "0.0.0.0"])
def test_an_ipv6_only_cluster_forms_enrolls_agents_and_accepts_connections_on_every_port(
    site: Site, bind: str
) -> None:
    master, worker = site.host("m", "2001:db8::1"), site.host("w", "2001:db8::2")
    site.host("a1", "2001:db8::11")
    site.manager("m", "--bind", bind, *(("--nodes", "2001:db8::1") if bind == "::" else ()))
    site.manager("w", "--bind", bind, "--node-type", "worker", "--nodes", "2001:db8::1")
    site.start(master, worker)
    agent = site.agent("a1", "[2001:db8::2]:1514")
    assert agent.tool("agent-auth", "-m", master.address, "-A", "a1").returncode == 0
    site.start(agent)
    site.wait(lambda: master.active_agents() == {"a1": "w"})
    raises_alert(site, agent, worker)
    assert master.nodes()["w"]["address"] == worker.address
    for port in (55000, 8443):
        assert agent.run("bash", "-c", f"</dev/tcp/{master.address}/{port}").returncode == 0
    site.wait_until_healthy(master, worker)
    assert worker.garrison("cluster", "doctor").returncode == 0


def test_status_and_doctor_warn_when_an_ipv6_node_listens_on_ipv4_only(site: Site) -> None:
    master = site.host("m", "2001:db8::1")
    site.manager("m")
    master.configure("remote", ipv6="no")
    site.start(master)
    for command in ("status", "doctor"):
        assert "port 1514 listens on IPv4 only" in master.garrison("cluster", command).stdout


def test_dual_stack_node_registers_ipv4_and_ipv6_agents_with_their_source_addresses(site: Site) -> None:
    master = site.host("m", "192.0.2.1", "2001:db8::1")
    site.manager("m")
    master.configure("auth", use_source_ip="yes")
    master.configure("remote", protocol="tcp,udp")
    site.start(master)
    agents = []
    for name, address, server, protocol in (
        ("tcp4", "192.0.2.11", "192.0.2.1", "tcp"),
        ("udp4", "192.0.2.12", "192.0.2.1", "udp"),
        ("udp6", "2001:db8::13", "[2001:db8::1]:1514", "udp"),
    ):
        site.host(name, address)
        agents.append(site.agent(name, server))
        agents[-1].configure("server", protocol=protocol)
    site.start(*agents)
    site.wait(lambda: len(master.active_agents()) == 3)
    for agent in agents:
        raises_alert(site, agent, master)
    keys = (master.home / "etc/client.keys").read_text()
    assert " tcp4 192.0.2.11 " in keys and " udp6 2001:0DB8:" in keys
    assert "::ffff" not in (master.log() + (master.home / "logs/alerts/alerts.json").read_text()).lower()


def test_a_multihomed_worker_advertises_the_ip_that_routes_to_the_master_once_dns_resolves(
    site: Site,
) -> None:
    master, worker = site.host("m", "192.0.2.1"), site.host("w", "198.51.100.2", "192.0.2.2")
    site.network.set_names("m", "192.0.2.1 master.example.org")
    site.manager("m", "--nodes", "master.example.org")
    site.manager("w", "--node-type", "worker", "--nodes", "master.example.org")
    site.start(master)
    worker.start()
    site.wait(lambda: "No connection to the cluster engine" in worker.log())
    assert "the name master.example.org does not resolve" in worker.garrison("cluster", "doctor").stdout
    site.network.set_names("w", "192.0.2.1 master.example.org")
    site.wait_for_cluster(master, worker)
    assert "192.0.2.2" in master.tool("cluster_control", "-l").stdout
    assert "server 192.0.2.2:1514" in master.garrison("balancer-config", "nginx").stdout


def test_killed_worker_rejoins_from_a_new_ip_and_a_duplicate_node_name_is_rejected(site: Site) -> None:
    master = site.manager("m")
    worker, twin = (
        site.manager(name, "--node-type", "worker", "--nodes", master.address) for name in ("w", "twin")
    )
    site.start(master, worker)
    worker.kill()
    site.network.set_addresses("w", "192.0.2.64")
    site.start(worker)
    site.wait(lambda: master.nodes().get("w", {}).get("address") == "192.0.2.64")
    twin.configure("cluster", node_name="w")
    start = twin.tool("garrison-control", "start")
    assert start.returncode == 1 and "'w' is already in use by 192.0.2.64" in start.stderr, start.stdout
    assert "a running node of this name announces 192.0.2.64" in twin.garrison("cluster", "doctor").stdout
    assert worker.is_ready()


def test_a_master_behind_hairpin_nat_recognizes_its_public_ip_in_the_node_list_by_probing_it(
    site: Site,
) -> None:
    behind_nat(site, has_hairpin=True)
    master = site.manager("m1", "--nodes", PUBLIC)
    worker = site.manager("w1", "--node-type", "worker", "--nodes", PUBLIC)
    site.start(master, worker)
    site.wait_until_healthy(master, worker)
    for host in (master, worker):
        assert host.garrison("cluster", "drift").returncode == 0
        assert (doctor := host.garrison("cluster", "doctor")).returncode == 0, doctor.stdout


def test_a_master_behind_nat_without_hairpinning_starts_only_if_advertised_addr_is_set(site: Site) -> None:
    behind_nat(site, has_hairpin=False)
    master = site.manager("m1", "--nodes", PUBLIC)
    worker = site.manager("w1", "--node-type", "worker", "--nodes", PUBLIC)
    start = master.tool("garrison-control", "start")
    assert start.returncode == 1 and "<advertised_addr>" in start.stderr

    master.configure("cluster", nodes="<node>192.0.2.1</node>")
    assert master.tool("garrison-control", "restart").returncode == 0
    site.start(worker)
    site.wait_until_healthy(worker)
    assert "behind NAT names its entry in <advertised_addr>" in worker.garrison("cluster", "doctor").stdout

    master.configure("cluster", nodes=f"<node>{PUBLIC}</node>", advertised_addr=PUBLIC)
    assert master.tool("garrison-control", "restart").returncode == 0
    site.wait_until_healthy(master, worker)
    assert worker.garrison("cluster", "drift").returncode == 0
    assert worker.nodes()["m1"]["address"] == PUBLIC
