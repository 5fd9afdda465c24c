"""The HTTP API of three real nodes: each node answers for all, also after the loss of the master."""

from __future__ import annotations

import base64
import hashlib
import signal
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx2
import pytest

from garrison.api.route_table import build_all_routes
from tests.support.api.client import NOT_REACHED, ApiClient, first_password
from tests.support.cluster import KEY, Cluster, cluster

RULE = b'<group name="lab,"><rule id="100500" level="5"><match>hello there</match><description>greeting</description></rule></group>'
AGENT_CONF = b"<agent_config><localfile><location>/x</location><log_format>syslog</log_format></localfile></agent_config>"


@contextmanager
def served(folder: Path, masters: int) -> Iterator[tuple[Cluster, dict[str, ApiClient], str]]:
    """A cluster whose nodes serve the API, with an administrator and a password."""
    with cluster(folder, masters=masters, has_api=True) as nodes:
        homes = [node.home for node in nodes.nodes.values()]
        word = next(filter(None, map(first_password, homes)), "")
        assert sum(bool(first_password(home)) for home in homes) == 1
        yield nodes, {name: client_of(nodes, name, word) for name in nodes.nodes}, word


def client_of(nodes: Cluster, name: str, word: str) -> ApiClient:
    def try_it() -> ApiClient | None:
        try:
            return ApiClient(nodes[name].address, int(nodes.api_port), "wazuh", word)
        except (httpx2.TransportError, AssertionError):
            return None

    return nodes.wait(try_it, what=f"the API of {name}")


def rows(found: Any) -> list[Any]:
    """Return the items of an answer; empty when there are none yet."""
    return [] if found is None else list(found["data"]["affected_items"])


def items(answer: Any) -> list[Any]:
    assert answer["error"] == 0, answer
    return list(answer["data"]["affected_items"])


@pytest.mark.long
def test_the_api_of_any_node_returns_cluster_wide_data_and_forwards_requests_to_other_nodes(
    tmp_path: Path,
) -> None:
    with served(tmp_path, 3) as (nodes, api, word):
        master = nodes.wait(nodes.master)
        workers = [name for name in api if name != master]
        one, other = api[workers[0]], api[workers[1]]
        assert [row["name"] for row in items(one.get("/cluster/nodes")) if row["type"] == "master"] == [
            master
        ]
        assert {row["info"]["name"] for row in items(one.get("/cluster/healthcheck"))} == set(api)
        for name in api:
            assert items(other.get(f"/cluster/{name}/status"))[0]["wazuh-clusterd"] == "running"
            assert items(other.get(f"/cluster/{name}/logs", limit=3))
            assert (
                items(other.get(f"/cluster/{name}/configuration", section="cluster"))[0]["cluster"][
                    "node_name"
                ]
                == name
            )

        made = one.post("/agents", json={"name": "web-1", "ip": "192.0.2.7"})["data"]
        assert base64.b64decode(made["key"]).startswith(b"001 web-1 192.0.2.7 ")
        nodes.wait(
            lambda: [row["name"] for row in rows(other.find("/agents", agents_list="001"))] == ["web-1"],
            what="the agent at another node",
        )
        assert one.post("/agents", json={"name": "web-1"}, expect=400)["error"] == 1705
        assert one.post("/groups", json={"group_id": "mail"})["error"] == 0
        nodes.wait(lambda: other.get("/groups", groups_list="mail")["error"] == 0)
        assert items(other.put("/agents/001/group/mail")) == ["001"]
        nodes.wait(
            lambda: [row["id"] for row in rows(one.find("/groups/mail/agents"))] == ["001"],
            what="the group's agent at another node",
        )
        conf = "/groups/mail/configuration"
        assert one.put(conf, content=AGENT_CONF, kind="application/xml")["error"] == 0
        wanted = AGENT_CONF.decode()
        nodes.wait(
            lambda: other.find("/groups/mail/files/agent.conf", raw="true") == wanted, what="bytes everywhere"
        )
        seen = {"content": AGENT_CONF, "kind": "application/xml"}
        assert other.put(conf, **seen, if_match="0" * 64, expect=412)["error"] == 412
        assert other.put(conf, **seen, if_match=hashlib.sha256(AGENT_CONF).hexdigest())["error"] == 0
        assert items(one.put("/rules/files/lab.xml", content=RULE)) == ["etc/rules/lab.xml"]
        nodes.wait(lambda: other.get("/rules/files/lab.xml", raw="true") == RULE.decode())
        bad = one.put("/rules/files/lab.xml", content=RULE.replace(b"level", b"lvl"), overwrite="true")
        assert bad["data"]["failed_items"][0]["error"]["code"] == 1113
        assert other.get("/rules/files/lab.xml", raw="true") == RULE.decode()
        assert items(one.put("/lists/files/scanners", content=b"192.0.2.7:scanner\n"))
        nodes.wait(lambda: all(row["synced"] for row in items(one.get("/cluster/ruleset/synchronization"))))

        said = one.put("/logtest", json={"event": "hello there", "log_format": "syslog", "location": "x"})[
            "data"
        ]
        assert said["output"]["rule"]["id"] == "100500" and said["alert"] is True
        again = {"event": "hello there", "log_format": "syslog", "location": "x", "token": said["token"]}
        more = other.put("/logtest", json=again)["data"]
        assert more["token"] == said["token"] and more["output"]["rule"]["firedtimes"] == 2
        assert other.delete(f"/logtest/sessions/{said['token']}")["data"]["codemsg"] == 0

        assert (
            one.put("/cluster/node99/configuration", content=b"x")["data"]["failed_items"][0]["error"]["code"]
            == 1730
        )
        told = ("file changed", "etc/rules/lab.xml", "api:wazuh")
        nodes.wait(
            lambda: all(text in nodes.garrison(master, "cluster", "journal").stdout for text in told),
            what="the journal",
        )
        gone = other.delete("/agents", agents_list="001", status="all", older_than="0s")
        assert items(gone) == ["001"]
        _a_new_master_takes_over(nodes, api, word, master)


def _a_new_master_takes_over(nodes: Cluster, api: dict[str, ApiClient], word: str, master: str) -> None:
    """After the master is killed, reads continue, a write waits for the next master, and tokens stay valid."""
    left = [name for name in api if name != master]
    nodes[master].signal(signal.SIGKILL)
    one = api[left[0]]
    began = time.monotonic()
    assert items(one.get("/agents", limit=1)) and time.monotonic() - began < 10

    def is_made() -> bool:
        """The next master carries out the write. After a long election the caller must repeat it."""
        done = one.answer("POST", "/groups", json={"group_id": "after"})
        is_there = done.status_code != 200 and done.json()["error"] == 1711  # the first answer was lost
        assert is_there or done.status_code == 200 or done.json()["error"] == NOT_REACHED, done.text
        return is_there or done.status_code == 200

    nodes.wait(is_made, what="a write at the next master")
    nodes.wait(lambda: nodes.master_of(left) in left, what="a new master")
    nodes.wait(lambda: api[left[1]].get("/groups", groups_list="after")["error"] == 0)
    nodes.wait(lambda: api[left[1]].answer("PUT", "/security/user/revoke").status_code in (200, 401))
    nodes.wait(
        lambda: (
            one.client.get(f"{one.url}/", headers={"Authorization": f"Bearer {one.token}"}).status_code == 401
        )
    )
    client_of(nodes, left[0], word).get("/")


@pytest.mark.long
@pytest.mark.invariant
def test_single_node_serves_every_read_endpoint_without_leaking_secrets(tmp_path: Path) -> None:
    with served(tmp_path, 1) as (nodes, clients, word):
        api, home = clients["m1"], nodes["m1"].home
        policy = {
            "actions": ["manager:read", "cluster:read"],
            "resources": ["*:*:*", "node:id:*"],
            "effect": "allow",
        }
        user = items(
            api.post("/security/users", json={"username": "reader", "password": "Another.Passw0rd"})
        )[0]
        role = items(api.post("/security/roles", json={"name": "reading"}))[0]
        made = items(api.post("/security/policies", json={"name": "reading", "policy": policy}))[0]
        api.ask("POST", f"/security/roles/{role['id']}/policies", policy_ids=made["id"])
        api.ask("POST", f"/security/users/{user['id']}/roles", role_ids=role["id"])
        reader = ApiClient(nodes["m1"].address, int(nodes.api_port), "reader", "Another.Passw0rd")
        texts: dict[str, list[str]] = {"wazuh": [], "reader": []}
        for found in build_all_routes():
            path = found.path
            for name, value in {
                "agent_id": "000",
                "group_id": "default",
                "node_id": "m1",
                "component": "com" if "config" in path else "logcollector",
                "configuration": "cluster",
                "file_name": "agent.conf",
                "filename": "none" if "lists" in path else "8100-sshd.xml",
                "requirement": "gdpr",
                "policy_id": "x",
                "version": "0",
            }.items():
                path = path.replace(f"{{{name}}}", value)
            if found.method != "GET" or "authenticate" in path or path.endswith("/stream"):
                continue  # a stream does not end
            for name, who in (("wazuh", api), ("reader", reader)):
                headers = {"Authorization": f"Bearer {who.token}"}
                reply = who.client.get(who.url + path, headers=headers)
                expected = {200, 400, 403, 404} if found.is_experimental or who is reader else {200, 400}
                assert reply.status_code in expected, (path, reply.text)
                texts[name].append(reply.text)
        raw = reader.get("/manager/configuration", raw="true")
        assert "<key>*****</key>" in raw and f"<key>{KEY}</key>" in api.get(
            "/manager/configuration", raw="true"
        )
        for secret in (KEY, word, "scrypt$", "BEGIN PRIVATE KEY", "BEGIN EC PRIVATE"):
            seen = texts["reader"] if secret == KEY else texts["reader"] + texts["wazuh"]
            assert not any(secret in text for text in seen), secret
            assert secret not in (home / "logs/ossec.log").read_text() + nodes["m1"].log()
        _configuration_is_changed(nodes, api, word)


def _configuration_is_changed(nodes: Cluster, api: ApiClient, word: str) -> None:
    home = nodes["m1"].home
    before = (home / "etc/ossec.conf").read_bytes()
    for wrong, code in (
        (b"<ossec_config>", 1113),
        (b"<agent_config></agent_config>", 1125),
        (before.replace(b"</ossec_config>", b"<nothing><a>1</a></nothing></ossec_config>"), 1908),
        (before.replace(b"<node_name>m1<", b"<node_name>m9<"), 1127),
    ):
        found = api.put("/manager/configuration", content=wrong)
        assert found["data"]["failed_items"][0]["error"]["code"] == code, found
        assert (home / "etc/ossec.conf").read_bytes() == before
    changed = before.replace(b"<logall>no<", b"<logall>yes<")
    assert changed != before and items(api.put("/manager/configuration", content=changed)) == ["m1"]
    assert items(api.put("/manager/restart", expect=202)) == ["m1"]
    process = nodes["m1"].process
    assert process is not None
    nodes.wait(
        lambda: (home / "logs/ossec.log").read_text().count("Started (pid") == 2, what="the second life"
    )
    assert process.poll() is None
    after = client_of(nodes, "m1", word)
    found = items(after.get("/manager/configuration/analysis/global"))[0]
    assert found["global"]["logall"] == "yes"


@pytest.mark.parametrize("port", ["0", "x", "70000"])
def test_init_refuses_an_invalid_api_port(tmp_path: Path, port: str) -> None:
    with cluster(tmp_path, start=False) as nodes:
        done = nodes.garrison(
            "m1", "init", "manager", "--home", str(tmp_path / "x"), "--key", KEY, "--api-port", port
        )
        assert done.returncode == 1 and "--api-port" in done.stderr and not (tmp_path / "x").exists()
