"""A running node makes the same archives and alerts of 5,344 recorded messages as a stock manager 4.14.7.

Each message enters as it did there: on port 1514, as a syslog datagram, or through the event socket. A mark follows
it, so that the lines of the node's files belong to one message each. `DIFFERENCES` lists all that may differ.
"""

from __future__ import annotations

import asyncio
import json
import lzma
import shutil
import socket
from collections.abc import Iterable, Iterator
from contextlib import ExitStack, chdir
from itertools import groupby, product
from pathlib import Path
from typing import Any

import pytest

from garrison.registry.model import Agent
from tests.support.cluster import Cluster, cluster
from tests.support.peers.stock_agent import UNAME, StockAgent
from tests.support.ports import free_ports
from tests.support.reference import copy_full_ruleset, reference_path
from tests.support.shifted_node import stop_clock

MARK = b"end of a recorded message"
MARK_RULE = f"""<group name="mark,">
  <rule id="199999" level="3"><match>^{MARK.decode()}$</match><description>A mark.</description></rule>
</group>"""
SETTINGS = """<ossec_config>
  <global><logall_json>yes</logall_json></global>
  <remote>
    <connection>syslog</connection><port>{port}</port><protocol>udp</protocol>
    <allowed-ips>127.0.0.9</allowed-ips>
  </remote>
  <ruleset><compatibility>{mode}</compatibility>{lists}</ruleset>
</ossec_config>"""
FILES = {"archives": "logs/archives/archives.json", "alerts": "logs/alerts/alerts.json"}
NOT_RECORDED = (
    "/timestamp", "/id", "/manager/", "/cluster/", "/rule/firedtimes", "/rule/mitre/tactic", "/rule/mitre/technique",
)  # fmt: skip

HEADERS = "Log headers that only Garrison reads"
SENDER = "`<hostname>` tests the address"
STARTER = "the rule and the fields of the [starter layer]"
EXTENSIONS = (HEADERS, SENDER, STARTER)
"""A strict ruleset lacks these differences."""
HEADER_PARTS = ("/predecoder/program_name", "/predecoder/timestamp")
ANY_MEMBER = ("",)
DIFFERENCES: list[tuple[str, str, Iterable[int], tuple[str, ...]]] = [
    # the words of docs/differences.md, the run, its messages, and the members that differ
    (HEADERS, "b", (*range(409, 418), 419, 420, 583, 618, 629, 654), HEADER_PARTS),
    (HEADERS, "c", (1186, 1187, 1190, 1203, 1216, 1217), HEADER_PARTS),
    (HEADERS, "b", (593, *range(599, 608), 616, 653), ANY_MEMBER),
    ("names its host twice", "b", (648,), ("/data/srcip", "/predecoder/program_name")),
    (STARTER, "b", (24, *range(409, 418), 419, 420), ("/decoder", "/data/a")),  # its decoder, and no rule
    (STARTER, "b", (162, 165, 168, *range(169, 203, 3)), ("/decoder", "/data/")),
    (STARTER, "b", (396, 403, 404, 405, 533, 538, *range(539, 564, 2)), ("/decoder", "/data/")),
    (HEADERS, "b", (656, 1777), ("/rule/", "/previous_output", "/log_span_seconds")),  # they count such lines
    ("`log_span_seconds`", "b", (1047,), ("/log_span_seconds",)),
    ("`log_span_seconds`", "c", (1889,), ("/log_span_seconds",)),
    ("`dropped_fields`", "b", (34,), ("/data/dropped_fields",)),
    ("`dropped_fields`", "c", (165,), ("/data/dropped_fields",)),
    ("`rule.mitre.current_id`", "b", (2809,), ("/rule/mitre/current_id",)),
    (
        "`rule.mitre.current_id`", "c",
        (193, *range(316, 320), 322, 323, *range(357, 361), 363, 364, *range(503, 510), 559, 1094, 1096),
        ("/rule/mitre/current_id",),
    ),
    ("A firewall event", "c", (*range(726, 732), 1616), ("archives count",)),
    (SENDER, "d", (5,), ("/rule/", "alerts count")),
    ("A syslog message loses", "d", (29,), ("/full_log", "/data/srcport")),
]  # fmt: skip
REAL_HOSTS = "HOSTNAME XXX.XXX.XXX.XXX ether fw1 fw1.example.org host host1 localhost mx1 srv srv-1 vc1 web-1 web1 zuse"
HOST_DIFFERENCES = [
    *((None, host) for host in REAL_HOSTS.split()),
    *((word, None) for word in ("Info:", "Warn:", "filterlog:", "filterlog[97530]:")),
]
"""The stock `predecoder.hostname` and Garrison's, which is the real host of every form of header."""


def read_run(run: str) -> list[Any]:
    with lzma.open(reference_path("spec/vectors/alerts/recorded.jsonl.xz"), "rt") as file:
        return [row for row in map(json.loads, file) if row["run"] == run]


def install_ruleset(home: Path, further_rules: str, syslog_port: int, mode: str) -> None:
    full = reference_path("ruleset/full")
    copy_full_ruleset(home / "ruleset")  # beside the starter ruleset
    shutil.copytree(full / "lists", home / "etc/lists", dirs_exist_ok=True)
    (home / "etc/rules/local_rules.xml").write_text(further_rules + MARK_RULE)
    names = json.loads((full / "ruleset.json").read_text())["lists"]
    with (home / "etc/ossec.conf").open("a") as file:
        file.write(
            SETTINGS.format(
                port=syslog_port, mode=mode, lists="".join(f"<list>{name}</list>" for name in names)
            )
        )


async def send_all(nodes: Cluster, rows: list[Any], labels: dict[str, str], syslog_port: int) -> None:
    """Send the messages in order. A sender begins when the messages of the one before it are archived."""
    node, agents, sent = nodes["m1"], dict[str, StockAgent](), 0
    archive, names = node.home / FILES["archives"], list(dict.fromkeys(row["agent"] for row in rows))
    with ExitStack() as stack:
        syslog = stack.enter_context(socket.socket(socket.AF_INET, socket.SOCK_DGRAM))
        syslog.bind(("127.0.0.9", 0))
        local = stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM))
        with chdir(node.home):  # the whole path can be too long for a socket
            local.connect("queue/sockets/queue")
        for name, own_rows in groupby(rows, lambda row: row["agent"]):
            if name not in (*agents, "syslog", "local"):
                number = names.index(name) + 1
                agent = Agent(id=f"{number:03}", name=name, ip="any", key=f"{number:064x}")
                nodes.change("m1", "add_agent", {"name": name, "id": agent.id, "key": agent.key})
                agents[name] = await StockAgent(agent).connect(nodes.agent_port, node.address)
                stack.callback(agents[name].close)
                await agents[name].hello()
                keepalive = f'#!-{UNAME}\n{labels.get(name, "")}x merged.mg\n#"_agent_ip":192.0.2.7\n'
                agents[name].send(keepalive.encode())
                await agents[name].receive()
            for row in own_rows:
                sent += 1
                for message in (row["message"].encode("utf-8", "surrogateescape"), b"1:mark:" + MARK):
                    if name == "syslog":
                        syslog.sendto(message.split(b":", 2)[2], (node.address, syslog_port))
                    elif name == "local":
                        local.send(message)
                    else:
                        agents[name].send(message)
            await asyncio.to_thread(nodes.wait, lambda sent=sent: count_marks(archive) == sent, 300, name)


def count_marks(path: Path) -> int:
    return path.read_bytes().count(b'"full_log":"%b"' % MARK) if path.exists() else 0


def split_at_marks(path: Path) -> Iterator[list[Any]]:
    """Yield the objects of each message."""
    objects: list[Any] = []
    for line in path.read_bytes().split(b"\n")[:-1]:
        record = json.loads(line.decode("utf-8", "surrogateescape"))
        if record.get("full_log") == MARK.decode():
            yield objects
            objects = []
        else:
            if record["agent"]["id"] == "000":
                assert record["agent"]["name"] == record["manager"]["name"]
                record["agent"]["name"] = "manager"
            objects.append(record)


def flatten(value: Any, path: str = "") -> dict[str, Any]:
    if not isinstance(value, dict) or not value:
        return {} if path.startswith(NOT_RECORDED) else {path: value}
    return {
        key: leaf for name, below in value.items() for key, leaf in flatten(below, f"{path}/{name}").items()
    }


def compare(kind: str, stock: list[Any], own: list[Any]) -> dict[str, tuple[Any, Any]]:
    """Return the members that differ, each with the stock value and Garrison's."""
    if len(stock) != len(own):
        return {f"{kind} count": (len(stock), len(own))}
    return {
        path: (first.get(path), second.get(path))
        for first, second in zip(map(flatten, stock), map(flatten, own), strict=True)
        for path in sorted(first | second)
        if first.get(path) != second.get(path)
        and not (path == "/predecoder/hostname" and (first.get(path), second.get(path)) in HOST_DIFFERENCES)
    }


@pytest.mark.long
@pytest.mark.parametrize(("run", "mode"), [*product("abcd", ["extended"]), *product("bd", ["strict"])])
def test_recorded_messages_give_the_stock_objects(
    run: str, mode: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    head, *rows = read_run(run)
    monkeypatch.setenv("TZ", "UTC")
    with cluster(tmp_path, start=False) as nodes:
        home, (syslog_port,) = nodes["m1"].home, free_ports(1)
        install_ruleset(home, head["rules"], syslog_port, mode)
        stop_clock(nodes["m1"])
        nodes.start()
        asyncio.run(send_all(nodes, rows, head["labels"], syslog_port))
    found: dict[int, dict[str, tuple[Any, Any]]] = {}
    for kind, path in FILES.items():
        for row, own in zip(rows, split_at_marks(home / path), strict=True):
            first_layer = [one for one in own if "layer" not in one.get("rule", {})]
            if mode == "extended" and kind == "archives" and own != first_layer:
                assert len(own) == 1 and "rule" not in row[kind][0], row["n"]
            elif differences := compare(kind, row[kind], first_layer):
                found[row["n"]] = differences | found.get(row["n"], {})
    for words, of_run, numbers, members in DIFFERENCES:
        applies = of_run == run and not (mode == "strict" and words in EXTENSIONS)
        for number in numbers if applies else ():
            assert number in found, f"message {number} no longer differs"
            found[number] = {
                path: pair for path, pair in found[number].items() if not path.startswith(members)
            }
    assert {number: differences for number, differences in found.items() if differences} == {}


def test_the_documents_name_each_difference() -> None:
    page = (Path(__file__).parents[2] / "docs/differences.md").read_text()
    assert [words for words, *_ in DIFFERENCES if words not in page] == []
