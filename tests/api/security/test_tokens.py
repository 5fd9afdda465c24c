"""Named tokens: their rights, their end, and their stored form."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path

import pytest

from garrison.access.change import add_named_token, add_user, delete_named_token
from garrison.access.importing import import_users
from garrison.access.model import build_initial_security, token_to_user
from garrison.access.newer_copy import build_newer_copy_marker
from garrison.access.rights_table import USERS
from garrison.api.backend.tools import LocalApiCallHandler
from garrison.api.security.accounts import TOKEN_LOOKUPS_BURST
from garrison.cluster.control.client import CallApi
from garrison.coordination.table_id import TableCopy
from garrison.core.errors import Refused
from tests.support.api.node import ApiNode, api_node
from tests.support.wait import until

TOKENS, ME = "/x/v1/tokens", "/security/users/me"
NEW = build_initial_security(dict.fromkeys(USERS, "hash"))
WITH_TOKEN, TOKEN = add_named_token(NEW, "edge", "a" * 64, 8, created_at=5, expires_at=9)


async def create_token(node: ApiNode, name: str, **members: str) -> str:
    return str((await node.call("POST", TOKENS, body={"name": name, **members}))["data"]["token"])


def test_a_token_works_on_every_node_until_it_is_revoked_and_only_its_hash_is_stored(tmp_path: Path) -> None:
    async def work() -> None:
        async with (
            api_node(tmp_path / "1") as first,
            api_node(tmp_path / "2", hub=first.hub, clock=first.clock, name="n2", is_master=False) as second,
        ):
            token = await create_token(first, "edge")
            await second.call("GET", ME, token=token)
            await second.call("GET", ME, token=token[:-64] + "0" * 64, status=401)
            listed = await first.call("GET", TOKENS)
            assert [item["role"] for item in listed["data"]["affected_items"]] == ["events_ingest"]
            assert token[-64:] not in f"{listed} {first.store.export_security_json()!r} {first.cluster.notes}"
            assert (await first.call("POST", TOKENS, body={"name": "edge"}, status=400))["error"] == 5091
            await first.call("DELETE", f"{TOKENS}/edge")
            await until(lambda: not second.store.current_security().tokens)
            await second.call("GET", ME, token=token, status=401)
            await first.call("DELETE", f"{TOKENS}/edge", status=404)
            assert [note[1] for note in first.cluster.notes] == [
                "POST /x/v1/tokens name=edge",
                "DELETE /x/v1/tokens/edge",
            ]

    asyncio.run(work())


def test_the_default_token_may_only_ingest_also_in_the_mode_black(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            token = await create_token(node, "edge")
            await node.call("PUT", "/security/config", body={"rbac_mode": "black"})
            rights = await node.call("GET", f"{ME}/policies", token=token)
            assert rights["data"] == {"event:ingest": {"*:*:*": "allow"}, "rbac_mode": "white"}
            await node.call("POST", TOKENS, body={"name": "more"}, token=token, status=403)
            await node.call("DELETE", "/security/user/authenticate", token=token, status=403)
            await node.call("POST", "/x/v1/token", token=token, status=401)

    asyncio.run(work())


def test_a_token_ends_at_its_end_date_and_a_past_date_is_refused(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            token = await create_token(node, "reports", role="readonly", expires="1m")
            await node.call("GET", "/x/v1/lost-agents", token=token)
            await node.clock.advance(60)
            assert "expired" in (await node.call("GET", ME, token=token, status=401))["detail"]
            assert (await node.call("GET", TOKENS))["data"]["affected_items"][0]["is_expired"]
            for end in ("2001-01-01", "2999-13-01", "0s"):
                refusal = await node.call("POST", TOKENS, body={"name": "x", "expires": end}, status=400)
                assert refusal["error"] == 5093

    asyncio.run(work())


def test_a_caller_cannot_give_a_token_a_role_that_it_may_not_grant(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            policy = {
                "actions": ["security:create", "security:update"],
                "resources": ["*:*:*", "role:id:2", "role:id:8"],
            }
            limited = await node.user_with("limited", {**policy, "effect": "allow"})
            for role, status in (
                ("administrator", 403),
                ("readonly", 403),
                ("absent", 404),
                ("events_ingest", 200),
            ):
                await node.call(
                    "POST", TOKENS, body={"name": "a", "role": role}, token=limited, status=status
                )
            call_locally = LocalApiCallHandler(node.application)._run_local_api_call_without_token
            for role, status in (("users_admin", 403), ("readonly", 200)):
                assert (await call_locally(CallApi("POST", TOKENS, {"name": "b", "role": role})))[0] == status

    asyncio.run(work())


def test_a_token_that_is_newer_than_the_nodes_copy_gets_503_when_the_engine_is_not_asked(
    tmp_path: Path,
) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            for status in [401] * TOKEN_LOOKUPS_BURST + [503]:
                await node.call("GET", ME, token="garrison_500_" + "0" * 64, status=status)
            await node.call("GET", ME, token="garrison_1_" + "0" * 64, status=401)

    asyncio.run(work())


def test_a_backup_brings_tokens_into_a_new_cluster_but_no_revoked_token_back() -> None:
    assert import_users(NEW, WITH_TOKEN, should_replace_existing=False)[0].tokens == WITH_TOKEN.tokens
    revoked, _ = delete_named_token(WITH_TOKEN, "edge")
    kept, report = import_users(revoked, WITH_TOKEN, should_replace_existing=False)
    assert kept == revoked and report.differences == ["tokens 'edge'"]


def test_a_newer_copy_of_the_users_confirms_only_the_tokens_that_it_has() -> None:
    for newer, is_confirmed in ((WITH_TOKEN, True), (replace(WITH_TOKEN, tokens={}), False)):
        marker = build_newer_copy_marker(newer, TableCopy(), "table")
        assert marker.has_identical_user(WITH_TOKEN, token_to_user(TOKEN)) is is_confirmed


def test_a_token_and_a_user_cannot_have_the_same_name() -> None:
    with pytest.raises(Refused, match="edge is taken"):
        add_user(WITH_TOKEN, "edge", "hash")
    with pytest.raises(Refused, match="edge is taken"):
        add_named_token(add_user(NEW, "edge", "hash")[0], "edge", "a" * 64, 8, created_at=5, expires_at=0)


def test_a_node_that_is_cut_off_accepts_a_token_for_five_minutes(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path) as node:
            token = await create_token(node, "edge")
            await node.clock.advance(600)
            node.hub.cut_all()
            await node.clock.advance(230)
            await node.call("GET", ME, token=token)
            await node.clock.advance(71)
            assert "was revoked" in (await node.call("GET", ME, token=token, status=503))["detail"]
            node.hub.heal_all()
            await node.call("GET", ME, token=token)

    asyncio.run(work())
