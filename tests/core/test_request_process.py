"""A child that answers requests, through a canceled request and its own death."""

import asyncio
from pathlib import Path

import pytest

from garrison.core.request_process import RequestProcess
from garrison.core.tasks import start

CHILD = """
from garrison.core.request_process import serve_requests
seen = []
serve_requests(lambda request: seen.append(request or exit()) or b"".join(seen))
"""


def test_each_request_gets_its_own_reply(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "child.py").write_text(CHILD)
    monkeypatch.setenv("PYTHONPATH", str(tmp_path), prepend=":")

    async def play() -> None:
        process = RequestProcess("child")
        assert await process.exchange(b"a", 60) == b"a"
        canceled = start(process.exchange(b"b", 60), name="canceled")
        await asyncio.sleep(0)
        canceled.cancel()
        assert await process.exchange(b"c", 60) == b"abc"
        with pytest.raises(ChildProcessError):
            await process.exchange(b"", 60)
        assert await process.exchange(b"d", 60) == b"d"
        await process.end()

    asyncio.run(play())
