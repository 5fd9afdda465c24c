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


def test_the_nodes_of_a_cluster_have_one_password(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        master = Node(hub, tmp_path / "m", "master", lambda: True)
        worker = Node(hub, tmp_path / "w", "worker", lambda: False)
        of_master, of_worker = password_of(master, may_make=True), password_of(worker, may_make=False)
        async with running(master, worker):
            assert of_worker.current() is None and "the cluster has no password" in of_worker.fault()
            made = of_master.current()
            assert made is not None and re.fullmatch("[0-9a-f]{32}", made)
            await master.files.round()
            await until(lambda: of_worker.current() == made)
            assert of_master.fault() == of_worker.fault() == ""

    asyncio.run(scene())


def test_the_log_says_where_the_password_is_and_not_what_it_is(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    made = PasswordFile(tmp_path / "etc/authd.pass").current()
    assert made is not None and made not in caplog.text and f"{tmp_path}/etc/authd.pass" in caplog.text
    assert (tmp_path / "etc/authd.pass").stat().st_mode & 0o777 == 0o640


def test_a_file_is_read_again_when_it_changes(tmp_path: Path) -> None:
    path = tmp_path / "authd.pass"
    path.write_text("first\r\nsecond\n")
    password = PasswordFile(path, lambda: False)
    assert password.current() == "first"
    path.write_text("another one\n")
    assert password.current() == "another one"
    path.write_text("")
    with pytest.raises(ConfigError, match="no password"):
        password.current()
    assert "write one into its first line" in password.fault()
    path.unlink()
    assert password.current() is None
