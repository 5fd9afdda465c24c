"""A node leaves an engine member that has gone dark, and returns to its own member when that works again."""

from __future__ import annotations

import os
import signal
from pathlib import Path

import pytest
import uvloop

from garrison.coordination import connection, session
from tests.support.engine import engines, linked
from tests.support.played import played
from tests.support.wait import until

pytestmark = pytest.mark.engine


def test_a_silent_member_is_given_up_without_waiting_for_the_end_of_tls(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(session, "PING_INTERVAL_S", 0.5)

    async def play() -> None:
        async with engines(tmp_path) as (member,), linked(member, "w1") as link:
            pid = int(member.settings.pid_path.read_text())
            os.kill(pid, signal.SIGSTOP)
            try:
                await until(lambda: not link.is_connected(), within_s=25.0)  # the end of TLS has 30 s
            finally:
                os.kill(pid, signal.SIGCONT)
            await until(link.is_connected)

    uvloop.run(play())


@played
async def test_an_unreadable_certificate_is_logged_and_ends_no_session(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async with engines(tmp_path) as (member,), linked(member, "w1") as link:
        member.files.key.unlink()
        assert not await link._reaches_leader(f"{member.settings.bind_address}:{member.settings.port}")
        assert link.is_connected() and "cannot return to the cluster engine" in caplog.text


@pytest.mark.long
@played
async def test_a_node_returns_to_its_own_member_but_not_to_one_without_a_leader(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connection, "RETURN_INTERVAL_S", 0.5)
    async with engines(tmp_path, 3) as members, linked(members[0], "n0", members, is_local=True) as link:
        local = f"{members[0].settings.bind_address}:{members[0].settings.port}"
        await members[0].end()
        await until(lambda: link.get_connected_member() not in (None, local), what="another member")
        members[0].begin()
        await until(lambda: link.get_connected_member() == local, what="the return")

        for member in members[1:]:
            await member.end()

        async def has_no_leader() -> bool:
            return not await link._reaches_leader(local)

        await until(has_no_leader)
