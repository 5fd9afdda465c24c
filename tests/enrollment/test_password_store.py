"""The cluster creates one enrollment password, and no log contains it."""

from __future__ import annotations

import asyncio
import logging
import re
from pathlib import Path

import pytest

from garrison.core.errors import ConfigError
from garrison.enrollment.password_store import PasswordFile
from tests.filesync.test_sync import Node, running
from tests.support.memory_coordination import Hub
from tests.support.wait import until


def password_of(node: Node, *, may_make: bool) -> PasswordFile:
    return PasswordFile(node.root / "etc/authd.pass", lambda: may_make)


def test_master_generates_the_enrollment_password_and_replicates_it_to_workers(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        master = Node(hub, tmp_path / "m", "master", lambda: True)
        worker = Node(hub, tmp_path / "w", "worker", lambda: False)
        of_master, of_worker = password_of(master, may_make=True), password_of(worker, may_make=False)
        async with running(master, worker):
            assert (
                of_worker.get_password() is None
                and "the cluster has no password" in of_worker.describe_missing_password()
            )
            made = of_master.get_password()
            assert made is not None and re.fullmatch("[0-9a-f]{32}", made)
            await master.files.run_sync_round()
            await until(lambda: of_worker.get_password() == made)
            assert of_master.describe_missing_password() == of_worker.describe_missing_password() == ""

    asyncio.run(scene())


def test_log_contains_the_password_file_path_but_not_the_password(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    made = PasswordFile(tmp_path / "etc/authd.pass").get_password()
    assert made is not None and made not in caplog.text and f"{tmp_path}/etc/authd.pass" in caplog.text
    assert (tmp_path / "etc/authd.pass").stat().st_mode & 0o777 == 0o640


def test_password_file_is_reloaded_when_it_changes(tmp_path: Path) -> None:
    path = tmp_path / "authd.pass"
    path.write_text("first\r\nsecond\n")
    password = PasswordFile(path, lambda: False)
    assert password.get_password() == "first"
    path.write_text("another one\n")
    assert password.get_password() == "another one"
    path.write_text("")
    with pytest.raises(ConfigError, match="no password"):
        password.get_password()
    assert "write one into its first line" in password.describe_missing_password()
    path.unlink()
    assert password.get_password() is None
