"""Agents with the default timers leave a dark or frozen node within 15 s, and stay with a node that is only slow."""

from __future__ import annotations

import time

import pytest

from tests.network.site import Host, Site

FAILOVER_S = 15
CONNECTED = "(4102): Connected to the server"


def cluster(site: Site, worker_options: str = "") -> tuple[Host, Host]:
    """A running master and a running worker, both with TCP and UDP."""
    master = site.manager("m1", "--nodes", "192.0.2.1")
    worker = site.manager("w1", "--node-type", "worker", "--nodes", master.address)
    for node in (master, worker):
        node.configure("remote", protocol="tcp,udp")
    (worker.home / "etc/local_internal_options.conf").write_text(worker_options)
    site.start(master, worker)
    site.wait_for_cluster(master, worker)
    return master, worker


def agent(site: Site, name: str, *servers: str, protocol: str = "tcp") -> Host:
    """A running agent that enrolls at the master."""
    host = site.agent(name, *servers, options=("--no-scan",))
    path = host.home / "etc/ossec.conf"
    path.write_text(path.read_text().replace("<protocol>tcp<", f"<protocol>{protocol}<"))
    host.configure("client", notify_time="10", **{"time-reconnect": "60"})
    host.configure("enrollment", manager_address=site.hosts["m1"].address, delay_after_enrollment="1")
    host.start()
    return host


def wait_until_on(site: Site, node: Host, *agents: Host, within_s: float = 60) -> None:
    wanted = {host.name: node.name for host in agents}.items()
    site.wait(lambda: site.hosts["m1"].active_agents().items() >= wanted, within_s, f"agents on {node.name}")


@pytest.mark.parametrize("fault", ["switch_off", "freeze"])
def test_agents_fail_over_and_produce_alerts_within_15_s_after_their_node_fails(
    site: Site, fault: str
) -> None:
    master, worker = cluster(site)
    silent = site.host("silent")
    site.network.drop("silent", "tcp dport 1514")
    upstream = f"server {worker.address}:1514; server {master.address}:1514;"
    balancer = site.nginx_with_stream(
        "lb", f"upstream n {{ {upstream} }} server {{ listen 1514; proxy_pass n; }}"
    )
    agents = [
        agent(site, "tcp", worker.address, master.address),
        agent(site, "udp", worker.address, master.address, protocol="udp"),
        agent(site, "third", worker.address, silent.address, master.address),
        agent(site, "balanced", balancer.address),
    ]
    wait_until_on(site, worker, *agents)

    getattr(worker, fault)()
    began, marks = time.monotonic(), [host.write_attack() for host in agents]
    site.wait(lambda: all(map(master.has_alert, marks)), FAILOVER_S, "the alerts on the master")
    print(f"{fault}: the last alert came after {time.monotonic() - began:.1f} s")
    assert all(host.log().count("Requesting a key") == 1 for host in agents)

    if fault == "freeze":
        wait_until_on(site, master, *agents)
        connections = [host.log().count(CONNECTED) for host in agents]
        worker.thaw()
        site.watch(lambda: list(master.active_agents().values()) == ["m1"] * 4, 15, "the agents stay on m1")
        assert [host.log().count(CONNECTED) for host in agents] == connections


def test_failover_from_a_powered_off_master_is_not_delayed_by_an_agent_with_an_unknown_key(
    site: Site,
) -> None:
    master, worker = cluster(site)
    known = agent(site, "known", master.address, worker.address)
    wait_until_on(site, master, known)
    stranger = site.agent("stranger", worker.address, options=("--no-scan",))
    stranger.configure("enrollment", enabled="no")
    stranger.configure("server", retry_interval="1")
    (stranger.home / "etc/client.keys").write_text(f"900 stranger any {'ab' * 32}\n")

    master.switch_off()
    stranger.start()
    mark = known.write_attack()
    site.wait(lambda: worker.has_alert(mark), FAILOVER_S, "the alert on the worker")
    site.wait(lambda: "could not be looked up" in worker.log(), what="the stranger has reached the worker")


def test_agents_fail_over_when_their_node_stops_but_not_on_backpressure_or_congestion(
    site: Site,
) -> None:
    master, worker = cluster(site, "garrison.agent_eps=10\n")
    throttled, distant = (
        agent(site, name, worker.address, master.address) for name in ("throttled", "distant")
    )
    udp = agent(site, "udp", worker.address, master.address, protocol="udp")
    agents = (throttled, distant, udp)
    wait_until_on(site, worker, *agents)

    site.network.limit_rate("distant", "32kbit", both_ways=True)
    for _ in range(1000):
        last_mark = throttled.write_attack()
    noise = distant.run(
        "sh", "-c", f"openssl rand -base64 120000 | tr -d '\\n' | fold -w 50000 >>{distant.home}/auth.log"
    )
    assert noise.returncode == 0
    site.watch(lambda: all(host.log().count(CONNECTED) == 1 for host in agents), 25, "no agent reconnects")
    assert not worker.has_alert(last_mark), "the backpressure lasted"
    site.network.lift_rate_limit("distant")

    worker.stop()
    wait_until_on(site, master, *agents, within_s=FAILOVER_S)
    site.start(worker)
    wait_until_on(site, worker, *agents, within_s=30)
