"""Every Python child gets the same start, channel and end, on both event loops."""

import asyncio
import os
import select
import signal
import socket
import subprocess
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import pytest
import uvloop

import garrison
from garrison.core.frames import encode_frame
from garrison.core.process import ChildProcess, ParentChannel, close_pipes_and_wait, python_command, spawn

CHILD = """
import os, signal
from garrison.core.process import begin_child

parent = begin_child()
print("a library prints")
for request in parent:
    if request == b"niceness":
        request = b"%d" % os.nice(0)
    elif request == b"exit":
        raise SystemExit(3)
    parent.send(request)
    while request == b"flood":
        parent.send(bytes(100_000))
    if request == b"hang":
        signal.pause()
"""

PARENT = """
import asyncio, signal
from garrison.core.process import spawn

async def main():
    child = await spawn("child", is_quiet=True)
    child.channel.send(b"hang")
    await child.receive()
    print(child.pid, flush=True)
    signal.pause()

asyncio.run(main())
"""

Run = Callable[[Coroutine[Any, Any, None]], None]
on_both_loops = pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])


@pytest.fixture(autouse=True)
def modules(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "child.py").write_text(CHILD)
    (tmp_path / "parent.py").write_text(PARENT)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")


async def exchange(child: ChildProcess, request: bytes) -> bytes:
    child.channel.send(request)
    return await child.receive()


@on_both_loops
def test_low_priority_child_process_is_niced_and_ignores_sigint_sigterm_and_sighup(run: Run) -> None:
    async def play() -> None:
        child = await spawn("child", niceness=3)
        assert int(await exchange(child, b"niceness")) == min(os.nice(0) + 3, 19)
        for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
            child.send_signal(number)
        for message in (b"", b"two\nlines", bytes(1 << 20)):
            assert await exchange(child, message) == message
        assert await child.shut_down(timeout_s=60) == 0

    run(play())


@on_both_loops
def test_every_request_to_an_exited_child_raises_an_error_with_the_exit_status(run: Run) -> None:
    async def play() -> None:
        child = await spawn("child")
        for _ in range(2):
            with pytest.raises(ChildProcessError, match="ended with status 3"):
                await exchange(child, b"exit")
        assert await child.shut_down() == 3

    run(play())


@on_both_loops
def test_oversized_reply_terminates_the_child_and_raises_an_error_with_size_and_limit(run: Run) -> None:
    async def play() -> None:
        child = await spawn("child", max_reply_bytes=4)
        with pytest.raises(ChildProcessError, match="has 5 bytes; the limit is 4"):
            await exchange(child, b"12345")
        assert child.has_exited

    run(play())


@on_both_loops
@pytest.mark.parametrize(
    ("request_", "within_s", "code"), [(b"hang", 0.01, -signal.SIGKILL), (b"flood", 60, 0)]
)
def test_stopping_a_child_completes_even_if_it_hangs_or_has_unread_replies(
    run: Run, request_: bytes, within_s: float, code: int
) -> None:
    async def play() -> None:
        child = await spawn("child")
        await exchange(child, request_)
        assert await child.shut_down(within_s) == code

    run(play())


def test_child_process_does_not_import_modules_from_the_working_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "current").mkdir()
    (tmp_path / "current/child.py").write_text("raise SystemExit(9)")
    monkeypatch.chdir(tmp_path / "current")

    async def play() -> None:
        child = await spawn("child")
        assert await exchange(child, b"a") == b"a"
        await child.shut_down()

    asyncio.run(play())


def test_hung_child_process_exits_when_its_parent_is_killed() -> None:
    with subprocess.Popen(python_command("parent"), stdout=subprocess.PIPE) as parent:
        assert parent.stdout is not None
        try:
            child = os.pidfd_open(int(parent.stdout.readline()))
        finally:
            parent.kill()
    has_exited = select.select([child], [], [], 60)[0]
    os.close(child)
    assert has_exited


def test_a_child_process_discards_a_truncated_final_request_from_its_parent() -> None:
    parent_end, child_end = socket.socketpair()
    with child_end:
        with parent_end:
            parent_end.sendall(encode_frame(b"whole") + encode_frame(b"cut off")[:-1])
        assert list(ParentChannel(child_end)) == [b"whole"]


def test_only_allowlisted_source_modules_spawn_python_subprocesses() -> None:
    root = Path(garrison.__file__).parent
    users = {
        str(path.relative_to(root)) for path in root.rglob("*.py") if "python_command(" in path.read_text()
    }
    assert users == {"core/process.py", "cli/control.py", "bench/own_nodes.py"}, "these two start whole nodes"


@on_both_loops
def test_a_killed_program_is_reaped_although_nobody_reads_its_output(run: Run) -> None:
    async def scenario() -> None:
        program = await asyncio.create_subprocess_exec("yes", stdout=asyncio.subprocess.PIPE, limit=1)
        assert program.stdout is not None and await program.stdout.read(1) == b"y"  # the rest pauses the pipe
        program.kill()
        assert await close_pipes_and_wait(program) == -signal.SIGKILL
        assert await close_pipes_and_wait(program) == -signal.SIGKILL

    run(scenario())
