"""Planted secrets of a real node do not appear for readers, tools and logs, and their files have strict permissions."""

from __future__ import annotations

import asyncio
import hashlib
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import httpx2
import pyotp
import pytest

from garrison.access.rights_table import ROLES
from garrison.api.route_table import build_all_routes
from garrison.console.page_table import all_page_routes
from garrison.registry.model import Agent
from tests.cli.diagnose.test_command import archive_texts
from tests.config.test_masked import SECRET_SECTIONS
from tests.node.cluster.test_drain import enroll
from tests.support.api.client import ApiClient, first_password
from tests.support.cluster import KEY, Cluster, cluster
from tests.support.peers.stock_agent import StockAgent

ENROLLMENT, AGENT_KEY = "Planted-Enrollment-7Qx", "c0ffee" * 10 + "1234"
HOOK, API_KEY, USER_PASSWORD = "https://hooks.example/planted-hook", "planted-api-key", "Planted.Passw0rd"
CLIENT_SECRET, FEED_KEY, FEED_TOKEN = "planted-client-secret", "planted-feed-key", "planted-feed-token"
INTEGRATION = (
    f"<integration><name>slack</name><hook_url>{HOOK}</hook_url><api_key>{API_KEY}</api_key></integration>"
)
NAMES = {
    "decision": "0" * 16,
    "block_id": "0" * 16,
    "notification": "on-call",
    "cve": "CVE-2024-6387",
    "field": "name",
    "agent_id": "001",
    "group_id": "default",
    "preset": "linux-server",
    "node_id": "m1",
    "component": "com",
    "configuration": "cluster",
    "file_name": "agent.conf",
    "filename": "local_rules.xml",
    "requirement": "gdpr",
    "policy_id": "x",
    "version": "1",
    "job": "0" * 16,
    "digest": "a" * 64,
    "user_id": "1",
    "role_id": "1",
    "rule_id": "1",
    "token": "9f31c0aa",
    "token_name": "web",
    "session_id": "0" * 32,
    "enrollment_token_id": "1",
    "incident_id": "1",
    "silence_id": "1",
    "search_id": "0" * 24,
    "feed_name": "m1",
    "upload": "0" * 16,
    "database": "city",
}
QUERIES = {"/x/v1/files/versions": "file=etc/authd.pass", "/x/v1/drift/diff": "node=m1&file=etc/ossec.conf"}
TOOLS = (
    "garrison cluster status",
    "garrison cluster journal",
    "garrison cluster drift --all",
    "garrison cluster identities",
    "garrison cluster terms",
    "garrison cluster config history",
    "garrison agents show 001",
    "garrison check-config",
    "garrison users list --json",
    "garrison indicators show m1",
    "garrison outputs list",
    "garrison outputs test slack",
    "garrison balancer-config nginx",
    "cluster_control -l",
    "cluster_control -i",
    "agent_control -l",
    "agent_control -i 001",
    "agent_groups -l",
    "manage_agents -l",
)
"""`manage_agents -e` prints a key, because that is its purpose."""


@pytest.mark.long
@pytest.mark.invariant
def test_secrets_appear_in_no_api_response_tool_output_or_log(tmp_path: Path) -> None:
    with cluster(tmp_path, start=False, has_console=True) as nodes:
        home = nodes["m1"].home
        conf = home / "etc/ossec.conf"
        conf.write_text(conf.read_text().replace("</ossec_config>", f"{INTEGRATION}</ossec_config>", 1))
        (home / "etc/authd.pass").write_text(f"{ENROLLMENT}\n")
        (home / "etc/authd.pass").chmod(0o640)
        nodes.start()
        word = first_password(home)
        api = ApiClient(nodes["m1"].address, int(nodes.api_port), "wazuh", word)
        api.post("/agents/insert", json={"name": "web-1", "ip": "any", "key": AGENT_KEY})
        secrets = {
            "the cluster's key": KEY,
            "an agent's key": AGENT_KEY,
            "the enrollment password": ENROLLMENT,
            "an address with a secret": HOOK,
            "an integration's key": API_KEY,
            "the provider's client secret": CLIENT_SECRET,
            "a feed's key": FEED_KEY,
            "a token in a feed's URL": FEED_TOKEN,
            "a password of the API": word,
            "a new password of the API": USER_PASSWORD,
            "a password's hash": "scrypt$",
            "a private key": "PRIVATE KEY",
        }
        user = api.post("/security/users", json={"username": "reader", "password": USER_PASSWORD})
        number = user["data"]["affected_items"][0]["id"]
        api.ask("POST", f"/security/users/{number}/roles", role_ids=2)
        reader = client(nodes, "reader", USER_PASSWORD)
        assert reader is not None
        app = pyotp.TOTP(api.post("/x/v1/second-factor/secret")["data"]["secret"])
        owner = client(nodes, "wazuh-wui", first_password(home, "wazuh-wui"))
        assert owner is not None
        proof = {"password": first_password(home, "wazuh-wui"), "secret": app.secret, "code": app.now()}
        secrets["a recovery code"] = owner.put("/x/v1/second-factor", json=proof)["data"]["recovery_codes"][0]
        secrets["the secret of a second factor"] = app.secret
        provider = {"issuer": "http://127.0.0.1:9", "client_id": "a", "console_urls": ["https://console"]}
        assert CLIENT_SECRET not in str(
            api.put("/x/v1/oidc", json=provider | {"client_secret": CLIENT_SECRET})
        )
        feed = {"name": "m1", "url": f"http://127.0.0.1:9/list?token={FEED_TOKEN}", "auth": "bearer"}
        api.post("/x/v1/indicators/feeds", json=feed | {"key": FEED_KEY})
        nodes.wait(lambda: api.get("/x/v1/indicators/feeds/m1")["data"].get("last_fetch"))
        provoke(nodes, api)

        seen = {f"API {path}": text for path, text in answers(reader)}
        assert '"error":4000' in seen["API /agents/001/key"].replace(" ", "")
        seen |= {f"console {path}": text for path, text in pages(nodes)}
        seen |= {line: output(nodes, line) for line in TOOLS}
        seen |= {
            str(path): path.read_text(errors="replace")
            for path in (home / "logs").rglob("*")
            if path.is_file()
        }
        assert "missing" not in output(nodes, f"garrison diagnose {tmp_path}/report")
        seen |= {f"diagnose {name}": text for name, text in archive_texts(tmp_path / "report").items()}
        assert '"master": "m1"' in seen["diagnose figures/cluster_status.json"]
        seen["terminal"] = nodes["m1"].log()
        assert sum("web-1" in text for text in seen.values()) > 10, "they all see the agent, and not its key"
        found = [
            f"{name} in {place}"
            for place, text in seen.items()
            for name, secret in secrets.items()
            if secret in text
        ]
        assert not found, "\n".join(found)
        assert not list(open_files(home, secrets))


def client(nodes: Cluster, user: str, password: str) -> ApiClient | None:
    try:
        return ApiClient(nodes["m1"].address, int(nodes.api_port), user, password)
    except AssertionError:  # the node does not know the user yet
        return None


def provoke(nodes: Cluster, api: ApiClient) -> None:
    """Faults with secrets in them are reported without the secrets."""
    conf = (nodes["m1"].home / "etc/ossec.conf").read_text()
    for wrong in (
        conf.replace(KEY, KEY + "x"),
        conf.replace("<cluster>", "<cluster><nonsense>1</nonsense>"),
        conf.replace("</hook_url>", "</hook>"),
    ):
        assert api.put("/manager/configuration", content=wrong.encode())["data"]["failed_items"]
    assert client(nodes, "wazuh", API_KEY) is None
    pushed = nodes["m1"].home.parent / "pushed.conf"
    pushed.write_text(f"<ossec_config><global><api_key>{API_KEY}</api_key></global></ossec_config>")
    done = nodes.garrison("m1", "cluster", "config", "push", str(pushed))
    assert done.returncode != 0 and API_KEY not in done.stdout + done.stderr
    refused = api.answer("POST", "/agents/insert", 400, json={"name": "web-1", "ip": "any", "key": AGENT_KEY})
    assert AGENT_KEY not in refused.text


def answers(who: ApiClient) -> Iterator[tuple[str, str]]:
    """Return every read request of the API."""
    for route in build_all_routes():
        path = re.sub(r"\{(\w+)\}", lambda found: NAMES[found.group(1)], route.path)
        if route.method != "GET" or "authenticate" in path or path.endswith("/stream"):
            continue
        headers = {"Authorization": f"Bearer {who.token}"}
        yield path, who.client.get(f"{who.url}{path}?{QUERIES.get(path, '')}", headers=headers).text
    for query in ("raw=true", "section=integration", "section=cluster"):
        path = f"/manager/configuration?{query}"
        yield path, who.client.get(who.url + path, headers=headers).text


def pages(nodes: Cluster) -> Iterator[tuple[str, str]]:
    """Return every page of the console."""
    url = f"https://{nodes['m1'].address}:{nodes.console_port}"
    with httpx2.Client(verify=False, base_url=url, headers={"Origin": url}, timeout=90) as browser:
        form = {"user": "reader", "password": USER_PASSWORD}
        assert browser.post("/login", data=form).status_code == 303
        for place in all_page_routes():
            if place.method == "GET" and "stream" not in place.pattern.pattern:
                path = re.sub(r"\(\?P<(\w+)>\[\^/\]\+\)", page_name, place.pattern.pattern).replace("\\", "")
                reply = browser.get(path)
                is_out = "/login" in reply.headers.get("location", "")
                assert reply.status_code < 500 and not is_out, (path, reply.status_code)
                yield path, reply.text


def page_name(part: re.Match[str]) -> str:
    """Return a value for a named part of a page's path."""
    return PAGE_NAMES.get(part[1], "rules")


PAGE_NAMES = {"id": "001", "name": "m1", "group": "default", "file": "agent.conf", "number": "1"}


def output(nodes: Cluster, line: str) -> str:
    """Return the output of a tool."""
    program, *words = line.split()
    done: Any = nodes.garrison("m1", *words) if program == "garrison" else nodes.tool("m1", program, *words)
    return str(done.stdout + done.stderr)


def open_files(home: Path, secrets: dict[str, str]) -> Iterator[str]:
    """Return the files that every user of the host may read although they contain a secret."""
    for path in home.rglob("*"):
        if path.is_file() and path.stat().st_mode & 0o004:
            text = path.read_bytes()
            for name, secret in secrets.items():
                if secret.encode() in text and name != "a private key":
                    yield f"{path.relative_to(home)}: {name}"


GROUP_CONF = f"""<agent_config os='Linux'>
<localfile><log_format>syslog</log_format><location>/var/log/visible.log</location></localfile>
{"".join(SECRET_SECTIONS)}
</agent_config>"""
GROUP_FILES = {
    "agent.conf": GROUP_CONF,
    "agent.conf.old": GROUP_CONF,
    "broken.conf": "<agent_config><secret_key>PLANTED</secret>",
    "upload.sh": "curl -u me:PLANTED https://a.example/PLANTED < /dev/null\nexport API_TOKEN=PLANTED\n",
}


@pytest.mark.long
@pytest.mark.invariant
def test_no_shipped_role_reads_the_secrets_of_a_group_that_it_may_not_change(tmp_path: Path) -> None:
    with cluster(tmp_path, start=False, has_console=True) as nodes:
        home = nodes["m1"].home
        for name, text in GROUP_FILES.items():
            (home / "etc/shared/default" / name).write_text(text)
        nodes.start()
        api = ApiClient(nodes["m1"].address, int(nodes.api_port), "wazuh", first_password(home))
        nodes.wait(lambda: "PLANTED" in (api.find("/groups/default/files/merged.mg", raw="true") or ""))
        nodes.wait(lambda: "of a group has a fault" in output(nodes, "garrison cluster status"))
        merged = api.get("/groups")["data"]["affected_items"][0]["mergedSum"]
        sums = [hashlib.new(name, GROUP_CONF.encode()).hexdigest() for name in ("md5", "sha256")]
        secrets = ["PLANTED", merged, *sums]

        async def report_sums(agent: Agent) -> None:
            connection = await StockAgent(agent).connect(nodes.agent_port, nodes["m1"].address)
            await connection.hello()
            connection.keepalive(merged)
            await connection.receive()
            connection.close()

        asyncio.run(report_sums(enroll(nodes, 1)[0]))
        nodes.wait(lambda: merged in str(api.get("/agents")))
        requests, readers, shown = list(list_requests_in_each_format()), set(), {}
        for number, (role, _) in enumerate(ROLES, 1):
            user = api.post("/security/users", json={"username": role, "password": USER_PASSWORD})
            api.post(f"/security/users/{user['data']['affected_items'][0]['id']}/roles", role_ids=number)
            caller = ApiClient(nodes["m1"].address, int(nodes.api_port), role, USER_PASSWORD)
            for path, query in [*requests, *list_version_requests(caller)]:
                reply = caller.answer("GET", path, **query)
                assert reply.status_code not in (401, 429), (path, reply.text)
                if any(secret in reply.text and secret not in path for secret in secrets):
                    shown[role] = (path, query)
                if "visible.log" in reply.text and path.startswith("/x/v1/files/"):
                    readers.add(role)
            if role == "readonly":
                check_masked_sums(caller, merged)
        assert set(shown) == {"administrator", "agents_admin"}, shown
        assert readers - set(shown) == {"readonly", "agents_readonly", "analyst", "auditor"}


def list_version_requests(caller: ApiClient) -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield a request for each version that the caller can list, because each role has its own digests."""
    for query in ({"file": f"etc/shared/default/{name}"} for name in GROUP_FILES):
        listed = caller.answer("GET", "/x/v1/files/versions", **query).json().get("data", {})
        for item in listed.get("affected_items", ()):
            yield f"/x/v1/files/versions/{item['digest']}", query


def check_masked_sums(reader: ApiClient, true_sum: str) -> None:
    """The sums still compare and select, and no filter confirms a true one."""

    def list_items(path: str, **query: str) -> Any:
        return reader.get(path, **query)["data"]["affected_items"]

    shown = list_items("/groups")[0]["mergedSum"]
    assert [item["mergedSum"] for item in list_items("/agents", agents_list="001")] == [shown]
    for value, count in ((shown, 1), (true_sum, 0)):
        assert (
            len(list_items("/agents", q=f"mergedSum={value}"))
            == len(list_items("/agents", search=value))
            == count
        )
    file = "etc/shared/default/agent.conf"
    digest = list_items("/x/v1/files/versions", file=file)[0]["digest"]
    version = reader.answer("GET", f"/x/v1/files/versions/{digest}", file=file).text
    assert "visible.log" in version and "PLANTED" not in version
    guess = hashlib.sha256(GROUP_CONF.encode()).hexdigest()
    assert "visible.log" not in reader.answer("GET", f"/x/v1/files/versions/{guess}", file=file).text


def list_requests_in_each_format() -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the path and the query of each read operation, for each file of the group and each format."""
    for route in build_all_routes():
        if route.method != "GET" or "authenticate" in route.path or route.path.endswith("/stream"):
            continue
        taken = {parameter.name: parameter for parameter in (*route.path_values, *route.query)}
        formats = [
            {name: value}
            for name in taken.keys() & {"raw", "type", "format"}
            for value in taken[name].choices or ["true"]
        ]
        for file in [*GROUP_FILES, "merged.mg"] if taken.keys() & {"file", "file_name"} else [""]:
            digest = hashlib.sha256(GROUP_FILES.get(file, "").encode()).hexdigest()
            path = route.path.format_map(NAMES | {"file_name": file, "digest": digest})
            values = {"file": f"etc/shared/default/{file}", "node": "m1"}
            for chosen in ({}, *formats):
                yield path, {name: values[name] for name in taken.keys() & values} | chosen
