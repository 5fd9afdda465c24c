"""Real nodes log users in through a real Keycloak over TLS. The first run downloads it into `build/peers`."""

from __future__ import annotations

import html
import json
import os
import re
import ssl
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import httpx2
import pytest

from tests.outputs.peers import certificate, program, running, wait
from tests.support.api.client import ApiClient, first_password
from tests.support.cluster import Cluster, cluster
from tests.support.ports import free_port

VERSION = "26.7.3"
CONSOLE = "https://console.example"
"""The address of a balancer. The test plays it, and gives the start and the callback to different nodes."""
SECRET, PASSWORD = "planted+client/secret", "planted-password"


def download_keycloak() -> Path:
    """Return the archive of the Maven distribution, or skip the test."""
    if not os.environ.get("GARRISON_JAVA_PEERS"):
        pytest.skip("needs a real Keycloak: run make test-peers")
    program("java")
    folder = Path(__file__).resolve().parents[3] / "build/peers/keycloak"
    archive = folder / f"keycloak-quarkus-dist-{VERSION}.tar.gz"
    if not archive.exists():
        folder.mkdir(parents=True, exist_ok=True)
        artifact = f"-Dartifact=org.keycloak:keycloak-quarkus-dist:{VERSION}:tar.gz"
        command = [program("mvn"), "-B", "-q", "dependency:copy", artifact, "-DoutputDirectory=new"]
        subprocess.run(command, cwd=folder, check=True)
        (folder / "new" / archive.name).rename(archive)
    return archive


def build_client(name: str, mapper: str = "", **config: str) -> dict[str, Any]:
    settings = {"id.token.claim": "true", "claim.name": "groups", **config}
    mappers = [{"name": name, "protocol": "openid-connect", "protocolMapper": mapper, "config": settings}]
    return {
        "clientId": name,
        "secret": SECRET,
        "redirectUris": [f"{CONSOLE}/login/oidc/callback"],
        "attributes": {"pkce.code.challenge.method": "S256"},
        "protocolMappers": mappers if mapper else [],
    }


REALM = {
    "realm": "company",
    "enabled": True,
    "roles": {"realm": [{"name": "analyst"}]},
    "groups": [{"name": "soc", "subGroups": [{"name": "tier1"}]}],
    "users": [
        {
            "username": "ann",
            "enabled": True,
            "email": "ann@example.org",
            "firstName": "Ann",
            "lastName": "Lee",
            "credentials": [{"type": "password", "value": PASSWORD}],
            "groups": ["/soc/tier1"],
            "realmRoles": ["analyst"],
        }
    ],
    "clients": [
        build_client("default"),
        build_client("paths", "oidc-group-membership-mapper", **{"full.path": "true"}),
        build_client("names", "oidc-group-membership-mapper", **{"full.path": "false"}),
        build_client(
            "roles",
            "oidc-usermodel-realm-role-mapper",
            multivalued="true",
            **{"claim.name": "realm_access.roles"},
        ),
    ],
}


@contextmanager
def keycloak(archive: Path, folder: Path, authority: Path) -> Iterator[str]:
    """Yield the issuer. The archive is unpacked anew, because only a first start replaces the script with Java."""
    subprocess.run([program("tar"), "xzf", archive], cwd=folder, check=True)
    home, port = folder / f"keycloak-{VERSION}", free_port()
    (home / "data/import").mkdir(parents=True)
    (home / "data/import/company-realm.json").write_text(json.dumps(REALM))
    command = [
        "env", "JAVA_OPTS_APPEND=-XX:TieredStopAtLevel=1", home / "bin/kc.sh", "start-dev", "--import-realm",
        "--http-host=127.0.0.1", f"--http-port={free_port()}", f"--https-port={port}",
        f"--https-certificate-file={authority}", f"--https-certificate-key-file={authority.with_suffix('.key')}",
    ]  # fmt: skip
    issuer, tls = f"https://127.0.0.1:{port}/realms/company", ssl.create_default_context(cafile=authority)
    with running(command, port, folder):
        wait(lambda: httpx2.get(issuer, verify=tls, timeout=120, trust_env=False).is_success, 400)
        yield issuer


def log_in(nodes: Cluster) -> tuple[httpx2.Response, str]:
    """Return the console's answer to the callback, and the page `/account` afterwards."""
    first, second = (f"https://{nodes[name].address}:{nodes.console_port}" for name in ("m1", "w1"))
    with httpx2.Client(verify=False, timeout=120, trust_env=False) as client:
        start = client.get(f"{first}/login/oidc")
        assert start.status_code == 303, start.text
        answer = client.get(start.headers["location"])
        if form := re.search(r'action="([^"]+)"', answer.text):
            answer = client.post(html.unescape(form[1]), data={"username": "ann", "password": PASSWORD})
        callback = answer.headers["location"].replace(CONSOLE, second)
        result = client.get(callback, headers=get_cookies(start))
        assert client.get(callback, headers=get_cookies(start)).status_code == 403, "a replay"
        return result, client.get(f"{first}/account", headers=get_cookies(result)).text


def get_cookies(response: httpx2.Response) -> dict[str, str]:
    return {"cookie": "; ".join(line.partition(";")[0] for line in response.headers.get_list("set-cookie"))}


def test_groups_and_realm_roles_of_keycloak_give_roles_on_every_node(tmp_path: Path) -> None:
    archive, authority = download_keycloak(), certificate(tmp_path)
    with cluster(tmp_path / "nodes", masters=1, workers=1, has_console=True) as nodes:
        password = first_password(nodes["m1"].home)
        with keycloak(archive, tmp_path, authority) as issuer:
            api, worker = (
                ApiClient(nodes[name].address, int(nodes.api_port), "wazuh", password)
                for name in ("m1", "w1")
            )
            common = {"issuer": issuer, "client_secret": SECRET, "console_urls": [CONSOLE]}
            common |= {
                "ca_certificates": authority.read_text(),
                "scopes": "openid profile",
                "groups_claim": "groups",
            }
            for changes, group, refusal in (
                ({"client_id": "default"}, "/soc", "no group of oidc:ann"),
                ({"client_id": "default", "scopes": "openid groups"}, "/soc", "invalid_scope"),
                ({"client_id": "paths", "client_secret": "wrong"}, "/soc", "check its id and secret"),
                ({"client_id": "paths"}, "/soc", "no group of oidc:ann"),
                ({"client_id": "paths"}, "/soc/tier1", ""),
                ({"client_id": "names"}, "tier1", ""),
                ({"client_id": "roles", "groups_claim": "realm_access.roles"}, "analyst", ""),
            ):
                api.ask("PUT", "/x/v1/oidc", json=common | changes)
                api.ask("PUT", "/x/v1/oidc/groups", group=group, role_ids=2)
                nodes.wait(
                    lambda: api.get("/x/v1/oidc") == worker.get("/x/v1/oidc"),
                    what="the settings on both nodes",
                )
                result, account = log_in(nodes)
                assert result.status_code == (403 if refusal else 200) and refusal in result.text, (
                    changes,
                    result.text,
                )
                assert ("oidc:ann" in account) == (not refusal), changes
        down = httpx2.get(
            f"https://{nodes['w1'].address}:{nodes.console_port}/login/oidc", verify=False, timeout=120
        )
        assert down.status_code == 503 and "Connection refused" in down.text
        assert ApiClient(nodes["w1"].address, int(nodes.api_port), "wazuh", password).get(
            "/security/users/me"
        )
        assert all(SECRET not in node.log() for node in nodes.nodes.values())
