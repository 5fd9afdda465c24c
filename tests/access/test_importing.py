"""A restore brings users into a new cluster, and never undoes a change of a cluster in use."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path

from garrison.access.importing import import_users
from garrison.access.model import User, encode_security, end_tokens, first_security
from garrison.access.rights_table import USERS
from garrison.config.home import Home
from tests.support.api.node import api_node
from tests.support.wait import until

NEW, FORMER = (first_security(dict.fromkeys(USERS, password)) for password in ("new", "former"))
SAVED = replace(
    FORMER,
    users={**FORMER.users, 100: User(id=100, name="alice", password="a", roles=(1,))},
    highest={**FORMER.highest, "users": 100},
)


def test_a_new_cluster_takes_all_users_once() -> None:
    imported, report = import_users(NEW, SAVED, is_replacing=False)
    assert imported.users == SAVED.users and report.users == 3 and imported.generation > NEW.generation
    logged_out = end_tokens(imported, users=[100])
    again, report = import_users(logged_out, SAVED, is_replacing=False)
    assert again == logged_out and not report.users and not report.differences


def test_a_built_in_user_that_was_changed_in_the_new_cluster_stays() -> None:
    imported, report = import_users(end_tokens(NEW, users=[1]), SAVED, is_replacing=False)
    assert [user.password for user in imported.users.values()] == ["new", "former", "a"]
    assert report.kept == [NEW.users[1].name]


def test_a_deleted_user_returns_only_when_the_operator_asks_for_it() -> None:
    present = replace(SAVED, users=FORMER.users)
    kept, report = import_users(present, SAVED, is_replacing=False)
    assert kept == present and report.differences == ["users 'alice'"]
    assert import_users(present, SAVED, is_replacing=True)[0].users == SAVED.users


def test_a_node_imports_waiting_users_at_its_first_start(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path / "master") as master:
            waiting = Home(tmp_path / "other").restored_users
            waiting.parent.mkdir(parents=True)
            waiting.write_bytes(encode_security(SAVED))
            async with api_node(tmp_path / "other", hub=master.hub, name="other", is_master=False):
                await until(lambda: master.store.security().users == SAVED.users and not waiting.exists())

    asyncio.run(work())
