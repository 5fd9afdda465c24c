"""Each guide begins with an example, and a real node with one agent prints the output that the guide shows."""

from __future__ import annotations

import os
import re
import shutil
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.cluster import Cluster, cluster
from tests.support.examples import find_examples, has_shape
from tests.support.forked import Forked, run_garrison
from tests.support.places import write_database
from tests.support.ports import free_ports

DOCS = Path(__file__).resolve().parents[1] / "docs"

READING = (
    "incidents", "history", "cli", "rehearsal", "own-host", "senders", "operations", "troubleshooting", "members",
    "maintenance", "upgrade", "balancers", "logins", "logtest", "container-logs", "outputs",
)  # fmt: skip
"""These examples change nothing that another one shows. The test repeats them until the node has caught up."""

CHANGING = (
    "backups", "shared-configuration", "enrollment", "audit-events", "api", "mcp", "shippers", "customers", "host-sources",
    "keys", "notifications", "places", "sigma", "writing-rules", "silences", "rule-sets",
)  # fmt: skip
"""These examples run once, in this order."""

NOT_RUN = {
    "hosts": "tests/cli/test_hosts.py runs its examples",
    "layers": "its example needs the stock ruleset",
    "indicators": "its example shows a look back while it runs",
    "install": "make test-packages runs its commands",
    "kubernetes": "make test-kubernetes runs its example",
    "migrate": "it needs a stock manager",
    "agent-upgrades": "it needs an outdated stock agent",
    "cloud-logs": "it needs a cloud account",
    "active-responses": "a block would change the firewall of this host",
    "agent-scans": "the output depends on this host",
    "vulnerabilities": "the output depends on this host",
    "processes": "the output depends on this host",
    "benchmarks": "it puts load on this host",
    "console": "it begins with a picture",
    "reports": "it begins with a picture",
}

SIGMA_RULE = """\
title: A user asks for the own name
id: 6f1c2a54-0b7e-4d0c-9a55-3c1e8b7d2f10
logsource: {product: linux, category: process_creation}
detection: {selection: {Image|endswith: /whoami}, condition: selection}
level: low
"""


def read_example(guide: str) -> list[tuple[str, str]]:
    """Return the commands and outputs of the guide's first block, which must stand before its first section."""
    beginning = (DOCS / f"{guide}.md").read_text("utf-8").partition("\n## ")[0]
    return find_examples(beginning.partition("```console\n")[2].partition("```")[0])


class Site:
    """The node m1 and the agent web01, with the files and events that the guides speak of."""

    def __init__(self, nodes: Cluster) -> None:
        self.nodes = nodes
        self.folder = nodes.folder
        self.node = nodes["m1"]

    def run(self, command: str) -> str:
        """Return the output and the errors of a shell command."""
        variables = {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "GARRISON_HOME": str(self.node.home),
            "no_proxy": "*",
        }
        command = command.replace("localhost:55000", f"{self.node.address}:{self.nodes.api_port}")
        return subprocess.run(
            ["bash", "-c", command], cwd=self.folder, env=os.environ | variables, timeout=120, check=False,
            stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, encoding="utf-8",
        ).stdout  # fmt: skip

    def wait_for(self, command: str, shown: str) -> None:
        """Repeat a command until its output has the shown shape."""
        output = ""

        def is_shown() -> bool:
            nonlocal output
            output = self.run(command)
            return has_shape(output, shown)

        try:
            self.nodes.wait(is_shown, within_s=30)
        except AssertionError:
            pytest.fail(f"$ {command}\n{output}\nThe guide shows:\n{shown}")

    def write_log(self, name: str, host: str, *messages: str) -> None:
        """Append messages of sshd to a log, once its reader follows it."""

        def append(*lines: str) -> None:
            with (self.folder / name).open("a") as file:
                file.writelines(f"{time.strftime('%b %d %T')} {host} {line}\n" for line in lines)

        def is_followed() -> bool:
            append(f"probe: {name}")
            return "probe: " in self.nodes.garrison("m1", "search", "--events", name).stdout

        self.nodes.wait(is_followed, what=f"{name} is followed")
        append(*(f"sshd[9]: {message}" for message in messages))


@contextmanager
def open_site(nodes: Cluster) -> Iterator[Site]:
    """Start the node and the agent, and let an attacker guess a password."""
    folder, address = nodes.folder, nodes.members[0]
    shutil.rmtree(folder / "m1", ignore_errors=True)  # the status would remark on a node without a password
    node = nodes.add("m1", address, "master", "--password", "secret")
    (syslog_port,) = free_ports(1)
    for name in ("auth.log", "devices.log"):
        (folder / name).touch()
    (folder / "whoami.yml").write_text(SIGMA_RULE)
    samples = re.findall(
        r"^Nov .* shop\[7\].*\n", (DOCS / "writing-rules.md").read_text("utf-8"), re.MULTILINE
    )
    (folder / "samples.log").write_text("".join(samples[:2]))
    write_database(folder / "city.mmdb")
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as peer:
        peer.bind((address, 0))
        with (node.home / "etc/ossec.conf").open("a") as file:
            file.write(
                f"""<ossec_config>
                <localfile><log_format>syslog</log_format><location>{folder}/devices.log</location></localfile>
                <remote><connection>syslog</connection><protocol>udp</protocol><port>{syslog_port}</port>
                  <local_ip>{address}</local_ip><allowed-ips>{address}</allowed-ips></remote>
                <syslog_output><output_name>siem</output_name><server>{address}</server>
                  <port>{peer.getsockname()[1]}</port></syslog_output>
                </ossec_config>"""
            )
        nodes.start()
        made = run_garrison([
            "init", "agent", "--home", str(folder / "web01"), "--name", "web01", "--log", str(folder / "auth.log"),
            "--manager", f"{address}:{nodes.agent_port}", "--enroll-port", str(nodes.enroll_port),
            "--password", "secret",
        ])  # fmt: skip
        assert made.returncode == 0, made.stderr
        log = folder / "agent.log"
        agent = Forked(["agent", "--home", str(folder / "web01")], out=log, err=log)
        try:
            site = Site(nodes)
            attempt = "password for root from 203.0.113.9 port 4242 ssh2"
            site.write_log("auth.log", "web01", *[f"Failed {attempt}"] * 10, f"Accepted {attempt}")
            site.write_log("devices.log", "gate", "Invalid user eve from 198.51.100.7 port 4242")
            message = "sshd[9]: Invalid user admin from 192.0.2.66 port 4242"
            peer.sendto(f"<38>{time.strftime('%b %d %T')} switch1 {message}".encode(), (address, syslog_port))
            yield site
        finally:
            agent.kill()
            agent.wait(60)


def test_each_guide_has_an_example_that_runs_or_a_reason_against_it() -> None:
    tasks = (DOCS / "index.md").read_text("utf-8").partition("## Set up")[2].partition("## Reference")[0]
    guides = re.findall(r"^\* \[.*?\]\((.*?)\.md\)", tasks, re.MULTILINE)
    assert sorted(guides) == sorted([*READING, *CHANGING, *NOT_RUN])
    assert [guide for guide in (*READING, *CHANGING) if not any(out for _, out in read_example(guide))] == []


@pytest.mark.parametrize(
    ("output", "is_same"),
    [
        ("ID   WAITING\n17   1.5 KiB  ok\nmore\nkey: abc\n", True),
        ("ID WAITING\n- ok\nkey: x y\n", True),
        ("ID QUEUED\n1 0 B ok\nkey: abc\n", False),
        ("ID WAITING\n1 0 B down\nkey: abc\n", False),
        ("ID WAITING\n1 0 B ok\nkey: abc\nERROR\n", False),
        ("", False),
    ],
)
def test_an_output_keeps_its_shape_with_other_figures_but_not_with_other_words(
    output: str, is_same: bool
) -> None:
    assert has_shape(output, "ID  WAITING\n1   0 B  ok\n...\nkey: …\n") is is_same


@pytest.mark.long
def test_the_first_example_of_each_guide_prints_the_shown_output(tmp_path: Path) -> None:
    with cluster(tmp_path, start=False, has_api=True) as nodes, open_site(nodes) as site:
        for guide in READING:
            for command, shown in read_example(guide):
                site.wait_for(command, shown)
        for guide in CHANGING:
            for command, shown in read_example(guide):
                if command.startswith(("garrison search", "curl")):
                    site.wait_for(command, shown)
                else:
                    output = site.run(command)
                    assert has_shape(output, shown), f"{guide}.md: $ {command}\n{output}"
