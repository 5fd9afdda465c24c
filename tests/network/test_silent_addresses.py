"""Outputs and nodes reach a name whose first addresses drop all packets."""

from __future__ import annotations

import sys
from pathlib import Path

from tests.network.site import Host, Site

SILENT = [f"192.0.2.{number}" for number in range(11, 19)]
"""A client that waits a few seconds for each of them runs out of time."""

PORTS = (80, 514, 4222, 9092, 9200)

SECTIONS = f"""<ossec_config>
<indexer><enabled>yes</enabled><hosts><host>http://sink.example:9200</host></hosts></indexer>
<output><type>webhook</type><hook_url>http://sink.example/webhook</hook_url></output>
<output><type>message</type><hook_url>json://sink.example/message</hook_url></output>
<output><type>nats</type><server>sink.example:4222</server><subject>alerts</subject></output>
<output><type>kafka</type><server>sink.example:9092</server><topic>alerts</topic></output>
<syslog_output><server>sink.example</server><protocol>tcp</protocol><format>cef</format></syslog_output>
<global>
  <email_notification>yes</email_notification><smtp_server>mail.example</smtp_server>
  <email_from>node@example.org</email_from><email_to>soc@example.org</email_to>
</global>
<alerts><email_alert_level>1</email_alert_level></alerts>
<feeds><url>http://sink.example/feed</url><signer>{"3b" * 32}</signer></feeds>
<history><seal_after>5s</seal_after><s3>
  <url>s3://bucket</url><endpoint>http://sink.example</endpoint><access_key>a</access_key><secret_key>b</secret_key>
</s3></history>
</ossec_config>
"""


def hide_behind_silence(site: Site, client: Host, names: dict[str, Host]) -> None:
    """On `client`, each name has the SILENT addresses, and then that of its host."""
    site.host("silent", *SILENT)
    site.network.drop("silent", "meta l4proto tcp")
    lines = [f"{address} {name}" for name, host in names.items() for address in (*SILENT, host.address)]
    site.network.set_names(client.name, *lines)
    for name, host in names.items():
        assert client.run("getent", "ahostsv4", name).stdout.splitlines()[-1].split()[0] == host.address


def test_outputs_feeds_and_s3_fall_back_to_the_last_ip_of_a_hostname_if_others_time_out(site: Site) -> None:
    node = site.manager("m1", "--nodes", "192.0.2.1")
    sink, mail = site.host("sink", "192.0.2.21"), site.host("mail", "192.0.2.22")
    sink.command = (sys.executable, str(Path(__file__).with_name("receiver.py")), *map(str, PORTS))
    mail.command = ("/usr/bin/python3", "-Iu", "-m", "aiosmtpd", "--nosetuid", "--listen", "0.0.0.0:25")
    sink.home.mkdir()
    mail.home.mkdir()
    hide_behind_silence(site, node, {"sink.example": sink, "mail.example": mail})
    with (node.home / "etc/ossec.conf").open("a") as file:
        file.write(SECTIONS)
    agent = site.agent("a1", node.address, options=("--no-scan",))
    agent.configure("enrollment", delay_after_enrollment="1")
    site.start(sink, mail)
    site.wait(lambda: "listening" in sink.log())
    site.start(node)
    site.start(agent)
    site.wait(node.active_agents)
    mark = agent.write_attack()
    site.wait(lambda: node.has_alert(mark))

    signs = [
        "POST /webhook",
        "POST /message",
        "GET /feed",
        "GET /bucket",
        *(f"port {port}" for port in PORTS),
    ]
    site.wait(lambda: "To: soc@example.org" in mail.log(), what="the mail")
    for sign in signs:
        site.wait(lambda sign=sign: sign in sink.log(), what=sign)


def test_worker_joins_via_the_last_ip_of_the_master_hostname_if_other_ips_time_out(site: Site) -> None:
    worker = site.host("w1")
    master = site.host("m1", "192.0.2.21")
    site.network.set_names("m1", f"{master.address} master.example")
    hide_behind_silence(site, worker, {"master.example": master})
    site.manager("m1", "--nodes", "master.example")
    site.manager("w1", "--node-type", "worker", "--nodes", "master.example")
    site.start(master)
    worker.start()
    assert site.wait_for_cluster(master, worker) is master
    site.wait_until_healthy(master, worker)
