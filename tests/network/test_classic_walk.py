"""The tutorial for people who know 4.x works with nothing but the blocks that it prints."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.network.site import Host, Site

PAGE = (Path(__file__).resolve().parents[2] / "docs/first-cluster.md").read_text("utf-8")
CLUSTER, CLIENT = re.findall(r"```xml\n(.*?)\n```", PAGE, re.DOTALL)
(STREAM,) = re.findall(r"```nginx\nstream \{\n(.*?)\n\}\n```", PAGE, re.DOTALL)


def replace_block(host: Host, name: str, block: str) -> None:
    path = host.home / "etc/ossec.conf"
    path.write_text(re.sub(rf"<{name}>.*</{name}>", block, path.read_text(), flags=re.DOTALL))


@pytest.mark.slow  # so that it runs first
def test_tutorial_forms_a_three_node_cluster_with_agent_failover_with_and_without_nginx(site: Site) -> None:
    names = ("master", "worker1", "worker2")
    managers = master, first, second = [
        site.manager(name, "--key", name[-1] * 32, "--password", f"secret-of-{name}") for name in names
    ]
    for host in managers:
        host.configure("cluster", node_name="node01")
    site.start(*managers)
    for host in (first, master, second):
        host.stop()
        block = CLUSTER.replace("<node_name>master", f"<node_name>{host.name}")
        replace_block(
            host, "cluster", block if host is master else block.replace("_type>master", "_type>worker")
        )
        host.start()
    assert site.wait_for_cluster(*managers) is master
    site.wait_until_healthy(*managers)
    assert "node01" not in master.garrison("cluster", "status").stdout

    agent = site.agent("web01", first.address)
    replace_block(agent, "client", CLIENT)
    assert (
        agent.tool("agent-auth", "-m", master.address, "-A", "web01", "-P", "secret-of-master").returncode
        == 0
    )
    agent.start()
    site.wait(lambda: master.active_agents() == {"web01": "worker1"})
    first.switch_off()
    mark = agent.write_attack()
    site.wait(lambda: second.has_alert(mark), within_s=15, what="the alert on the next node")

    first.switch_on()
    site.wait_for_cluster(*managers)
    site.wait(first.is_ready)
    balancer = site.nginx_with_stream("nginx", STREAM)
    assert "(hash)" in master.garrison("cluster", "doctor", "--through", balancer.address).stdout
    agent.stop()
    replace_block(
        agent,
        "client",
        re.sub(
            r"<server>.*</server>",
            f"<server><address>{balancer.address}</address></server>",
            CLIENT,
            flags=re.DOTALL,
        ),
    )
    agent.start()
    mark = agent.write_attack()
    chosen = site.wait(lambda: next((host for host in managers if host.has_alert(mark)), None))
    assert chosen is not master, "the hash of this agent's address chooses a worker"
    chosen.switch_off()
    mark = agent.write_attack()
    others = [host for host in managers if host is not chosen]
    site.wait(
        lambda: any(host.has_alert(mark) for host in others), within_s=60, what="the alert behind nginx"
    )
