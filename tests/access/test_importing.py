"""A restore brings users into a new cluster, and never undoes a change of a cluster in use."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from pathlib import Path

from garrison.access.importing import import_users
from garrison.access.model import User, build_initial_security, encode_security, revoke_tokens
from garrison.access.rights_table import USERS
from garrison.config.home import Home
from tests.support.api.node import api_node
from tests.support.wait import until

NEW, FORMER = (build_initial_security(dict.fromkeys(USERS, password)) for password in ("new", "former"))
SAVED = replace(
    FORMER,
    users={**FORMER.users, 100: User(id=100, name="alice", password="a", roles=(1,))},
    highest={**FORMER.highest, "users": 100},
)


def test_a_new_cluster_imports_all_users_and_a_second_import_changes_nothing() -> None:
    imported, report = import_users(NEW, SAVED, should_replace_existing=False)
    assert imported.users == SAVED.users and report.users == 3 and imported.generation > NEW.generation
    logged_out = revoke_tokens(imported, users=[100])
    again, report = import_users(logged_out, SAVED, should_replace_existing=False)
    assert again == logged_out and not report.users and not report.differences


def test_import_does_not_overwrite_a_built_in_user_changed_in_the_new_cluster() -> None:
    imported, report = import_users(revoke_tokens(NEW, users=[1]), SAVED, should_replace_existing=False)
    assert [user.password for user in imported.users.values()] == ["new", "former", "a"]
    assert report.kept == [NEW.users[1].name]


def test_import_restores_a_deleted_user_only_in_replace_mode() -> None:
    present = replace(SAVED, users=FORMER.users)
    kept, report = import_users(present, SAVED, should_replace_existing=False)
    assert kept == present and report.differences == ["users 'alice'"]
    assert import_users(present, SAVED, should_replace_existing=True)[0].users == SAVED.users


def test_a_node_imports_the_users_of_a_restored_backup_at_its_first_start(tmp_path: Path) -> None:
    async def work() -> None:
        async with api_node(tmp_path / "master") as master:
            waiting = Home(tmp_path / "other").restored_users
            waiting.parent.mkdir(parents=True)
            waiting.write_bytes(encode_security(SAVED))
            async with api_node(tmp_path / "other", hub=master.hub, name="other", is_master=False):
                await until(
                    lambda: master.store.current_security().users == SAVED.users and not waiting.exists()
                )

    asyncio.run(work())
