"""An agent whose manager's name has a silent address, and an agent on a slow link."""

from __future__ import annotations

import os
import time

from tests.network.site import Site


def test_agent_skips_an_unresponsive_manager_ip_and_downloads_3_mb_over_a_1_mbit_link(site: Site) -> None:
    node = site.manager("m1", "--nodes", "192.0.2.1")
    silent = site.host("silent")
    site.network.drop("silent", "meta l4proto tcp")
    site.start(node)
    agent = site.agent("a1", "managers.example.org", options=("--no-scan",))
    site.network.set_names("a1", *(f"{host.address} managers.example.org" for host in (silent, node)))
    agent.configure("enrollment", delay_after_enrollment="1")
    agent.configure("client", notify_time="5")
    site.start(agent)
    site.wait(lambda: "configuration has been updated" in agent.log(), 30, "the agent is served")
    assert "(1208)" not in agent.log() and "(1216)" not in agent.log()

    site.network.limit_rate("a1", "1mbit")
    before, began = site.network.received_bytes("a1"), time.monotonic()
    content = "".join(os.urandom(32).hex() + "\n" for _ in range(46_000))
    (node.home / "etc/shared/default/list.txt").write_text(content)
    site.wait((agent.home / "etc/shared/list.txt").exists, 60, "the file is on the agent")
    received = site.network.received_bytes("a1") - before
    print(f"{received} bytes in {time.monotonic() - began:.1f} s")
    assert received < len(content) and "(1246)" not in node.log() and agent.log().count("(4102)") == 1
