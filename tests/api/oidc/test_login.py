"""Logins through a provider with scripted faults: roles, names, and each refusal."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import jwt
import pytest

from garrison.api.oidc import provider_client
from garrison.api.oidc.ticket import LIFETIME_S
from garrison.api.security import accounts
from tests.outputs.peers import HttpReceiver, certificate
from tests.support.api.node import ApiNode, api_node
from tests.support.peers.provider import CLIENT_SECRET, ScriptedProvider, new_key
from tests.support.played import played
from tests.support.ports import free_port

OIDC = "/x/v1/oidc"
READONLY = 2
DISCOVERY = "/.well-known/openid-configuration"


async def post(node: ApiNode, step: str, body: dict[str, Any]) -> Any:
    """Return the `data` of a public operation, or the text of its refusal."""
    reply = await node.raw("POST", f"{OIDC}/{step}", body=body)
    assert reply.status in (200, 403, 503) and CLIENT_SECRET.encode() not in reply.body, reply.body
    return json.loads(reply.body)["data" if reply.status == 200 else "detail"]


@dataclass
class Lab:
    node: ApiNode
    provider: ScriptedProvider

    async def visit_provider(self) -> Any:
        """Return the body of the callback, or the text of the refusal."""
        start = await post(self.node, "login", {})
        return (
            start
            if isinstance(start, str)
            else {"ticket": start["ticket"], **self.provider.authorize(start["url"])}
        )

    async def log_in(self) -> Any:
        answer = await self.visit_provider()
        return answer if isinstance(answer, str) else await post(self.node, "callback", answer)

    async def run_test(self) -> Any:
        start = (await self.node.call("POST", f"{OIDC}/test", body={}))["data"]
        return await post(
            self.node, "callback", {"ticket": start["ticket"], **self.provider.authorize(start["url"])}
        )

    async def configure(self, status: int = 200, **changes: Any) -> Any:
        return await self.node.call("PUT", OIDC, body=self.provider.settings | changes, status=status)

    async def get_roles(self, grant: Any) -> list[str]:
        me = await self.node.call("GET", "/security/users/me", token=grant["token"])
        return [role["name"] for role in me["data"]["affected_items"][0]["roles"]]

    async def assert_ended(self, grant: Any) -> None:
        await self.node.call("GET", "/security/users/me", token=grant["token"], status=401)


@asynccontextmanager
async def oidc_lab(folder: Path, tls: Path | None = None) -> AsyncIterator[Lab]:
    async with api_node(folder) as node:
        with ScriptedProvider(lambda: node.clock.now().timestamp(), tls) as provider:
            lab = Lab(node, provider)
            await lab.configure()
            await node.call("PUT", f"{OIDC}/groups", {"group": "/soc/tier1", "role_ids": READONLY})
            yield lab


@played
async def test_another_node_finishes_the_login_and_a_rotated_key_works_at_once(tmp_path: Path) -> None:
    async with (
        oidc_lab(tmp_path / "1") as lab,
        api_node(
            tmp_path / "2", hub=lab.node.hub, clock=lab.node.clock, name="node02", is_master=False
        ) as other,
    ):
        grant = await post(other, "callback", await lab.visit_provider())
        assert (grant["user"], await lab.get_roles(grant)) == ("oidc:ann", ["readonly"])
        lab.provider.key = new_key()
        assert await lab.get_roles(await lab.log_in()) == ["readonly"]


def set_claims(**claims: Any) -> Callable[[ScriptedProvider], None]:
    return lambda provider: provider.claims.update(claims)


def sign_with(key: Any, algorithm: str) -> Callable[[ScriptedProvider], None]:
    def change(provider: ScriptedProvider) -> None:
        provider.sign = lambda claims: jwt.encode(claims, key, algorithm)

    return change


def answer_with(path: str, status: int, body: Any) -> Callable[[ScriptedProvider], None]:
    return lambda provider: provider.answers.update({path: (status, body)})


FAULTS: list[tuple[Callable[[ScriptedProvider], None], str]] = [
    (set_claims(iss="https://other.example"), "the issuer of the ID token is wrong"),
    (set_claims(aud="other"), "the audience of the ID token is wrong"),
    (set_claims(aud=["garrison", "other"], azp="other"), "the audience of the ID token is wrong"),
    (set_claims(aud=["garrison", "other"]), "the audience of the ID token is wrong"),
    (set_claims(sub=7), "the claim sub of the ID token is missing or invalid"),
    (set_claims(exp="never"), "the claim exp of the ID token is missing or invalid"),
    (answer_with("/token", 200, [7]), "not that of an OpenID Connect provider"),
    (answer_with("/keys", 200, {"keys": [7, []]}), "matches no key"),
    (set_claims(nonce="other"), "the nonce of the ID token is wrong"),
    (set_claims(exp=1_700_000_000), "the ID token has expired"),
    (set_claims(iat=4_000_000_000), "the ID token is not valid yet"),
    (set_claims(iat=None), "the claim iat of the ID token is missing or invalid"),
    (set_claims(nbf="soon"), "the claim nbf of the ID token is missing or invalid"),
    (set_claims(sub=""), "the claim sub of the ID token is missing or invalid"),
    (set_claims(preferred_username=None), "sent no name in the claim preferred_username"),
    (set_claims(preferred_username="ann\u202e"), "has invisible characters"),
    (set_claims(groups=["/soc", {"a": 1}]), "no group of oidc:ann has a role here"),
    (sign_with(new_key(), "ES256"), "the signature of the token matches no key"),
    (sign_with(None, "none"), "the token has no signature with a public key"),
    (sign_with(CLIENT_SECRET * 2, "HS256"), "the token has no signature with a public key"),
    (lambda provider: provider.userinfo.update(sub="2"), "userinfo describes another account"),
    (lambda provider: provider.discovery.update(issuer="https://x"), "the provider calls itself https://x"),
    (lambda provider: provider.discovery.update(jwks_uri="http://x/"), "an address without https"),
    (answer_with("/token", 401, {"error": "invalid_client"}), "check its id and secret"),
    (answer_with("/token", 400, {"error": "x", "error_description": CLIENT_SECRET}), "refuses the login: x"),
    (answer_with("/token", 200, {"access_token": "a"}), "sent no ID token"),
    (answer_with("/token", 502, b"<html>"), "status 502 at /token"),
    (answer_with("/keys", 200, [7]), "matches no key"),
    (answer_with("/userinfo", 200, []), "not that of an OpenID Connect provider"),
    (answer_with(DISCOVERY, 200, b" " * (1 << 20)), "more than 256 KiB"),
    (answer_with(DISCOVERY, 302, b""), "status 302"),
]


@played
async def test_each_fault_of_the_provider_gives_its_own_refusal_and_no_session(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        provider = lab.provider
        claims, discovery, sign = dict(provider.claims), dict(provider.discovery), provider.sign
        for break_provider, reason in FAULTS:
            break_provider(provider)
            refusal = await lab.log_in()
            assert isinstance(refusal, str) and reason in refusal, (reason, refusal)
            provider.claims, provider.discovery, provider.sign = dict(claims), dict(discovery), sign
            provider.answers, provider.userinfo = {}, {}
        assert (await lab.node.call("GET", OIDC))["data"]["users"] == []
        assert "the issuer of the ID token is wrong" in [
            event.get("reason") for event in lab.node.audit.take("login")
        ]
        assert await lab.get_roles(await lab.log_in()) == ["readonly"]


@played
async def test_foreign_altered_replayed_and_late_callbacks_are_refused(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        own, foreign = await lab.visit_provider(), await lab.visit_provider()
        for changes, reason in (
            ({"state": foreign["state"]}, "the state is wrong"),
            ({"state": "é"}, "the state is wrong"),
            ({"ticket": own["ticket"].replace("login", "test")}, "the state is wrong"),
            ({"ticket": ""}, "no login under way"),
            ({"code": foreign["code"]}, "refuses the code"),
            ({"error": "access_denied"}, "the provider refuses the login: access_denied"),
        ):
            assert reason in await post(lab.node, "callback", own | changes)
        assert "token" in await post(lab.node, "callback", own)
        assert "refuses the code: it is used" in await post(lab.node, "callback", own)
        late = await lab.visit_provider()
        await lab.node.clock.advance(LIFETIME_S)
        assert "more than ten minutes" in await post(lab.node, "callback", late)


@played
async def test_local_administrator_logs_in_while_the_provider_is_down_or_silent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with oidc_lab(tmp_path) as lab:
        await lab.configure(issuer=f"http://127.0.0.1:{free_port()}")
        assert await lab.log_in() == "this node cannot use the provider: Connection refused"
        with HttpReceiver([]) as silent:
            monkeypatch.setattr(provider_client, "TIMEOUT_S", 0.05)
            await lab.configure(issuer=silent.url)
            assert "no answer within 0.05 seconds" in await lab.log_in()
        assert await lab.node.token_of("wazuh", lab.node.words["wazuh"])


@played
async def test_provider_with_a_private_authority_needs_the_ca_file(tmp_path: Path) -> None:
    authority = certificate(tmp_path)
    async with oidc_lab(tmp_path, authority) as lab:
        assert "certificate is not trusted" in await lab.log_in()
        await lab.configure(
            400, ca_certificates=authority.read_text() + authority.with_suffix(".key").read_text()
        )
        await lab.configure(ca_certificates=authority.read_text())
        assert await lab.get_roles(await lab.log_in()) == ["readonly"]


@played
async def test_names_of_local_administrators_and_the_mode_black_give_no_rights(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        await lab.node.call("PUT", "/security/config", body={"rbac_mode": "black"})
        for name in ("wazuh", "admin", "elastic"):
            lab.provider.claims = {
                "sub": name,
                "preferred_username": name,
                "user_name": name,
                "username": name,
            }
            assert "has a role here" in await lab.log_in()
            lab.provider.userinfo = {"groups": "/soc/tier1"}
            grant = await lab.log_in()
            assert (grant["user"], await lab.get_roles(grant)) == (f"oidc:{name}", ["readonly"])
            await lab.node.call(
                "POST", "/security/roles", body={"name": "x"}, token=grant["token"], status=403
            )
            lab.provider.userinfo = {}


@played
async def test_second_account_gets_a_name_only_after_its_release(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        first = await lab.log_in()
        lab.provider.claims |= {"sub": "2", "preferred_username": "Ann"}
        assert "the name oidc:ann belongs to another account" in await lab.log_in()
        await lab.node.call("DELETE", f"{OIDC}/users", {"name": "oidc:ann"})
        lab.provider.claims["preferred_username"] = "ann"
        assert await lab.get_roles(await lab.log_in()) == ["readonly"]
        await lab.assert_ended(first)


@played
async def test_renamed_account_keeps_its_name_and_a_revocation_ends_all_its_sessions(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        first = await lab.log_in()
        lab.provider.claims["preferred_username"] = "boss"
        second = await lab.log_in()
        assert second["user"] == (await lab.run_test())["test"]["name"] == "oidc:ann"
        assert [user["name"] for user in (await lab.node.call("GET", OIDC))["data"]["users"]] == ["oidc:ann"]
        await lab.node.call("DELETE", "/x/v1/sessions", {"user": "oidc:ann"})
        for grant in (first, second):
            await lab.assert_ended(grant)
        await lab.node.call("DELETE", f"{OIDC}/users", {"name": "oidc:ann"})
        assert (await lab.log_in())["user"] == "oidc:boss"


@played
async def test_account_of_a_new_issuer_with_the_same_subject_gets_its_own_name(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        first = await lab.log_in()
        with ScriptedProvider(lambda: lab.node.clock.now().timestamp()) as lab.provider:
            lab.provider.claims["preferred_username"] = "bob"
            await lab.configure()
            assert (await lab.log_in())["user"] == "oidc:bob"
        await lab.assert_ended(first)


@played
async def test_unusable_other_keys_and_a_long_header_do_not_stop_a_login(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        provider, header = lab.provider, {"kid": "new", "x5c": ["A" * 2000]}
        (key,) = provider.answer("/keys", "", {})[1]["keys"]
        keys = [key | {"kid": "old", "crv": "brainpoolP256r1"}, key | {"kid": "new", "d": "unread"}]
        provider.answers["/keys"] = 200, {"keys": keys}
        provider.sign = lambda claims: jwt.encode(claims, provider.key, "ES256", header)
        assert await lab.get_roles(await lab.log_in()) == ["readonly"]


@played
async def test_plain_http_never_goes_through_a_proxy(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async with oidc_lab(tmp_path) as lab:
        with HttpReceiver() as proxy:
            monkeypatch.setenv("http_proxy", proxy.url)
            monkeypatch.setenv("no_proxy", "other.example")
            assert await lab.get_roles(await lab.log_in()) == ["readonly"]
            assert proxy.requests == []


@played
async def test_unusable_proxy_variable_gives_a_refusal_without_its_password(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with oidc_lab(tmp_path) as lab:
        await lab.configure(issuer=f"https://127.0.0.1:{free_port()}")
        monkeypatch.setenv("no_proxy", "other.example")
        for proxy in ("socks5://127.0.0.1:1", "ftp://127.0.0.1:1", "http://ann:secret/@127.0.0.1:1"):
            monkeypatch.setenv("https_proxy", proxy)
            assert await lab.log_in() == (
                "this node cannot use the provider: a proxy variable is invalid, or names no HTTP proxy"
            )


@played
async def test_null_for_an_optional_member_of_the_description_does_not_stop_a_login(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        nulls = dict.fromkeys(("userinfo_endpoint", "token_endpoint_auth_methods_supported"))
        lab.provider.answers[DISCOVERY] = 200, lab.provider.discovery | nulls
        assert await lab.get_roles(await lab.log_in()) == ["readonly"]


@played
async def test_flood_of_logins_waits_for_a_silent_provider_only_within_the_limit(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with oidc_lab(tmp_path) as lab:
        answer = await lab.visit_provider()
        is_waiting, is_released = asyncio.Event(), asyncio.Event()

        async def wait_for_provider(*arguments: object) -> str:
            is_waiting.set()
            await is_released.wait()
            return lab.provider.issuer

        monkeypatch.setattr(accounts, "MAX_PENDING_PROVIDER_LOGINS", 1)
        monkeypatch.setattr(provider_client, "fetch_authorization_url", wait_for_provider)
        async with asyncio.timeout(60), asyncio.TaskGroup() as tasks:
            tasks.create_task(post(lab.node, "login", {}))
            await is_waiting.wait()
            for step, body in (("login", {}), ("callback", answer)):
                assert (await lab.node.raw("POST", f"{OIDC}/{step}", body=body)).status == 429
            assert await lab.node.token_of("wazuh", lab.node.words["wazuh"])
            is_released.set()
        assert await lab.get_roles(await post(lab.node, "callback", answer)) == ["readonly"]


@played
async def test_unverified_email_address_is_no_name(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        await lab.configure(name_claim="email")
        lab.provider.claims |= {"email": "ann@example.org", "email_verified": False}
        assert "has not verified" in await lab.log_in()


@played
async def test_change_of_the_mapping_ends_sessions_and_a_new_label_does_not(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        first = await lab.log_in()
        await lab.configure(label="Company")
        assert await lab.get_roles(first) == ["readonly"]
        await lab.node.call("PUT", f"{OIDC}/groups", {"group": "/soc/tier1", "role_ids": 1})
        await lab.assert_ended(first)
        assert [event["target"] for event in lab.node.audit.take("administrator added")] == [
            "group:/soc/tier1"
        ]
        second = await lab.log_in()
        assert await lab.get_roles(second) == ["administrator"]
        await lab.node.call("PUT", f"{OIDC}/groups", {"group": "/soc/tier1", "role_ids": READONLY})
        await lab.assert_ended(first)
        third = await lab.log_in()
        await lab.node.call("DELETE", OIDC)
        await lab.assert_ended(third)


@played
async def test_report_of_a_test_has_claims_roles_and_hints_but_no_session(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        result = await lab.run_test()
        assert list(result) == ["test"] and result["test"]["id_token"]["groups"] == ["/soc/tier1"]
        assert (result["test"]["refusal"], result["test"]["roles"]) == (
            "",
            [{"id": READONLY, "name": "readonly"}],
        )
        for claims, hint in (
            ({"groups": ["tier1"]}, "sends tier1, but the mapping has /soc/tier1"),
            ({"groups": ["/soc/tier1/night"]}, "the subgroup /soc/tier1/night without its parent"),
            ({"groups": None}, "no group arrived in the claim groups"),
            ({"realm_access": {"roles": ["/soc/tier1"]}}, "the claim realm_access.roles arrived"),
            ({"_claim_names": {"groups": "src1"}}, "too many groups"),
        ):
            lab.provider.claims |= claims
            report = (await lab.run_test())["test"]
            assert "has a role here" in report["refusal"] and hint in report["hints"][-1], report
        await lab.configure(groups_claim="realm_access.roles")
        assert (await lab.run_test())["test"]["refusal"] == ""
        assert (await lab.node.call("GET", OIDC))["data"]["users"] == []


@played
async def test_settings_hide_the_secret_and_never_send_it_to_a_new_issuer(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        body = {name: value for name, value in lab.provider.settings.items() if name != "client_secret"}
        shown = await lab.node.call("PUT", OIDC, body=body)
        assert shown["data"]["has_client_secret"] and "token" in await lab.log_in()
        seen = (shown, await lab.node.call("GET", "/security/users"), lab.node.cluster.notes)
        assert CLIENT_SECRET not in repr((seen, lab.node.store.current_security()))
        await lab.node.call("PUT", OIDC, body=body | {"issuer": "https://other.example"}, status=400)
        authority = certificate(tmp_path).read_text()
        refusal = await lab.node.call("PUT", OIDC, body=body | {"ca_certificates": authority}, status=400)
        assert "needs the client secret again" in refusal["detail"]
        await lab.configure(ca_certificates=authority)
        await lab.node.call("PUT", OIDC, body=body | {"ca_certificates": authority.replace("\n", "\r\n")})
        for wrong in (
            {"issuer": "http://id.example"},
            {"console_urls": ["https://a/b"]},
            {"scopes": "email"},
        ):
            assert (await lab.configure(400, **wrong))["error"] == 6093


@played
async def test_caller_who_cannot_edit_roles_cannot_choose_the_provider(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        policy = {"actions": ["security:update_config"], "resources": ["*:*:*"], "effect": "allow"}
        token = await lab.node.user_with("operator", policy)
        refusal = await lab.node.call("PUT", OIDC, body=lab.provider.settings, token=token, status=403)
        assert "only a caller who may change roles" in refusal["detail"]


@played
async def test_caller_who_may_edit_only_other_roles_cannot_choose_the_provider(tmp_path: Path) -> None:
    async with oidc_lab(tmp_path) as lab:
        token = await lab.node.user_with(
            "delegate",
            {"actions": ["security:update_config"], "resources": ["*:*:*"], "effect": "allow"},
            {"actions": ["security:update"], "resources": [f"role:id:{READONLY}"], "effect": "allow"},
        )
        group = {"group": "admins", "role_ids": 1}
        await lab.node.call("PUT", OIDC, body=lab.provider.settings, token=token)
        await lab.node.call("PUT", f"{OIDC}/groups", group, token=token, status=403)
        await lab.node.call("PUT", f"{OIDC}/groups", group)
        own = lab.provider.settings | {"issuer": "https://other.example"}
        refusal = await lab.node.call("PUT", OIDC, body=own, token=token, status=403)
        assert "may change all mapped roles" in refusal["detail"]


@played
async def test_a_session_goes_on_while_the_provider_agrees_and_ends_after_its_refusal(tmp_path: Path) -> None:
    async with (
        oidc_lab(tmp_path / "1") as lab,
        api_node(tmp_path / "2", hub=lab.node.hub, clock=lab.node.clock, name="n2", is_master=False) as other,
    ):
        lab.provider.refresh_token = "planted-"
        grant = await lab.log_in()
        assert "planted-" not in f"{grant} {await lab.node.call('GET', '/x/v1/sessions')}"
        for _ in range(5):
            await lab.node.clock.advance(900)
            await asyncio.gather(
                *(node.call("GET", "/security/users/me", token=grant["token"]) for node in (lab.node, other))
            )
        assert lab.provider.refresh_token == "planted-rrrrr"
        lab.provider.refresh_token = ""
        await lab.node.clock.advance(300)
        await other.call("GET", "/security/users/me", token=grant["token"], status=401)
        await lab.assert_ended(grant)


@pytest.mark.parametrize("refresh_token", ["", "of a provider that is down"])
@played
async def test_a_session_that_the_provider_does_not_confirm_ends_after_an_hour(
    tmp_path: Path, refresh_token: str
) -> None:
    async with oidc_lab(tmp_path) as lab:
        lab.provider.refresh_token = refresh_token
        grant = await lab.log_in()
        lab.provider.answers["/token"] = (503, {})
        for _ in range(4):
            await lab.node.clock.advance(900)
            assert await lab.get_roles(grant) == ["readonly"]
        await lab.node.clock.advance(1)
        await lab.assert_ended(grant)
