"""A child that answers requests, through a canceled request and its own death."""

import asyncio
from pathlib import Path

import pytest

from garrison.core.request_process import RequestProcess
from garrison.core.tasks import start_task

CHILD = """
from garrison.core.request_process import serve_requests
seen = []
serve_requests(lambda request: seen.append(request or exit()) or b"".join(seen))
"""


def test_replies_match_their_requests_after_a_cancellation_or_child_crash(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "child.py").write_text(CHILD)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")

    async def play() -> None:
        process = RequestProcess("child")
        assert await process.send_request(b"a", 60) == b"a"
        canceled = start_task(process.send_request(b"b", 60), name="canceled")
        await asyncio.sleep(0)
        canceled.cancel()
        assert await process.send_request(b"c", 60) == b"abc"
        with pytest.raises(ChildProcessError):
            await process.send_request(b"", 60)
        assert await process.send_request(b"d", 60) == b"d"
        await process.shut_down()

    asyncio.run(play())
