"""A damaged small file never looks like a decision: the node mends it, or refuses to start and names it."""

from __future__ import annotations

import json
import re
from collections.abc import Callable
from pathlib import Path

import pytest

from tests.node.cluster.test_config_push import push
from tests.support.cluster import KEY, Cluster, cluster
from tests.support.ports import is_listening

PASSWORD = "the-password\n"
PUSHED = "<ossec_config>\n<auth><use_password>yes</use_password></auth>\n</ossec_config>\n"


def change_digits(text: bytes) -> bytes:
    """Return the text with other keys, ids and digests, so that it still has its form."""
    changed = re.sub(rb"[0-9a-f]{32,}", lambda match: match[0][::-1], text)
    return changed if changed != text else b"\xff\0" + text[2:]


DAMAGES: dict[str, Callable[[bytes], bytes]] = {
    "empty": lambda text: b"",
    "cut": lambda text: text[: text.rfind(b"\n", 0, -1) + 1 or len(text) // 2],
    "garbled": change_digits,
}

MENDED = (
    "etc/client.keys",
    "etc/pushed/ossec.conf",
    "logs/history/identity.json",
    "queue/agents-timestamp",
    "queue/clock.json",
    "queue/drained.json",
    "queue/known_nodes.json",
    "queue/memberships.json",
    "queue/origin.json",
    "queue/pushed.json",
    "queue/registry.json",
    "queue/shared-base.json",
    "queue/shared-memory-salt",
)
REFUSED = {"queue/formats.json": None, "queue/engine/also-trusted.key": f"new {KEY[::-1]}\n"}
"""The files that stop a start, with a content for those that exist only for a while."""


def read_decisions(nodes: Cluster, name: str) -> tuple[object, ...]:
    home, status = nodes[name].home, nodes.ask(name, "status")
    texts = ("etc/client.keys", "etc/authd.pass", "etc/lists/kept", "etc/pushed/ossec.conf")
    return (
        [(home / path).read_bytes() for path in texts],
        json.loads((home / "queue/memberships.json").read_bytes())["pasts"],
        is_listening(nodes[name].address, nodes.agent_port),
        status["alarms"],
        list(home.glob("queue/former/*")),
    )


@pytest.mark.long
@pytest.mark.parametrize("damage", DAMAGES)
def test_damaged_files_change_no_decision(tmp_path: Path, damage: str) -> None:
    with cluster(tmp_path, masters=1, workers=1) as nodes:
        master, worker = nodes["m1"], nodes["w1"]
        (master.home / "etc/authd.pass").write_text(PASSWORD)
        (master.home / "etc/lists/kept").write_text("a:b\n")
        for name in ("gone", "kept", "last"):
            nodes.change("m1", "add_agent", {"name": name})
        nodes.change("m1", "remove_agent", {"id": "001", "purge": True})
        assert push(nodes, "m1", tmp_path, PUSHED)[0] == 0
        nodes.change("m1", "drain", {"node": "w1"})
        for path in (*MENDED, "etc/authd.pass", "etc/lists/kept"):
            nodes.wait((worker.home / path).exists, what=path)
        nodes.wait(lambda: "gone" not in (keys := (worker.home / MENDED[0]).read_text()) and "last" in keys)
        nodes.wait(lambda: read_decisions(nodes, "m1")[:2] == read_decisions(nodes, "w1")[:2])
        nodes.wait(lambda: not is_listening(worker.address, nodes.agent_port))
        before = {name: read_decisions(nodes, name) for name in nodes.nodes}
        worker.stop()
        master.stop()

        for path, content in REFUSED.items():
            whole = content.encode() if content else (worker.home / path).read_bytes()
            damaged = b"\xff" + whole if damage == "garbled" else DAMAGES[damage](whole)
            (worker.home / path).write_bytes(damaged)
            done = nodes.garrison("w1", "node")
            assert done.returncode == 1 and path in done.stderr
            (worker.home / path).unlink()

        def harm(home: Path, *paths: str) -> None:
            for path in filter(Path.exists, (home / path for path in paths)):
                path.write_bytes(DAMAGES[damage](path.read_bytes()))

        harm(worker.home, "queue/drained.json")
        nodes.start("w1")
        assert not is_listening(worker.address, nodes.agent_port), "it stays drained without its master"
        worker.stop()

        harm(worker.home, *MENDED, "etc/authd.pass")
        # Only an empty password differs from one that the operator has written on the master.
        harm(master.home, *MENDED, *["etc/authd.pass"] * (damage == "empty"))
        nodes.start()
        for name in nodes.nodes:
            nodes.wait(
                lambda name=name: "Using password" in nodes[name].log().rpartition("Started (pid")[2],
                what=f"{name} uses the pushed setting",
            )
            nodes.wait(lambda name=name: is_as_before(nodes, name, before[name]), what=f"{name} is as before")


def is_as_before(nodes: Cluster, name: str, decisions: tuple[object, ...]) -> bool:
    try:
        return nodes.is_ready(name) and read_decisions(nodes, name) == decisions
    except ValueError:  # the file of the memberships is not written again yet
        return False
