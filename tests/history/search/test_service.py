"""The limits of a search: number, time and access."""

from __future__ import annotations

import asyncio
import contextlib
import signal
from pathlib import Path

import duckdb
import pytest

from garrison.core.errors import CoordinationError, Refused
from garrison.core.tasks import Stop, start_task
from garrison.history.database import HistoryDatabase
from garrison.history.search import service
from garrison.history.search.messages import FindAlerts, FoundAlerts, decode_reply, encode_request
from tests.history.search.written import NOON, alert, file_of, find, lines_of, wanted


def searching() -> list[str]:
    """Return the command lines of this process's children, without those of other tests; empty for a zombie."""
    found = []
    for children in Path("/proc/self/task").glob("*/children"):
        for child in children.read_text().split():
            with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # it has just exited
                found.append(Path(f"/proc/{child}/cmdline").read_text().replace("\0", " "))
    return [words for words in found if "multiprocessing" not in words]


@pytest.mark.parametrize(
    "words",
    [
        "SELECT * FROM read_text('/etc/passwd')",
        "SELECT * FROM read_csv('/dev/../etc/passwd')",
        "SELECT * FROM glob('/etc/*')",
        "SELECT * FROM read_text('https://127.0.0.1/x')",
        "COPY (SELECT 1) TO '{here}/x'",
        "COPY (SELECT 1) TO '{here}/history/../x'",
        "ATTACH '{here}/x.db'",
        "INSTALL httpfs",
        "LOAD httpfs",
        "SET enable_external_access = true",
        "SET allowed_paths = ['/etc/passwd']",
        "SET memory_limit = '99GB'",
        "RESET lock_configuration",
    ],
)
def test_the_search_database_refuses_file_access_and_setting_changes(tmp_path: Path, words: str) -> None:
    engine = HistoryDatabase(tmp_path).duck
    with pytest.raises((duckdb.PermissionException, duckdb.InvalidInputException)):
        engine.execute(words.format(here=tmp_path))
    assert not list(tmp_path.iterdir())


def test_timed_out_search_returns_the_newest_alerts_as_a_partial_result(tmp_path: Path) -> None:
    """The newest block is always read; the one before it is not."""
    alerts = (alert(NOON + second, log=b"x" * 60_000) for second in range(150))
    file_of(tmp_path, "2026-11-25").write_bytes(lines_of(alerts))
    found = find(tmp_path, want=200, within_s=1e-6)
    assert 0 < found.matched < 150
    assert found.hits[0].at_ms == (NOON + 149) * 1000
    assert found.reached * 1000 == found.hits[-1].at_ms
    whole = find(tmp_path, want=200)
    assert (whole.matched, whole.reached) == (150, NOON - 3600)


def test_search_is_rejected_with_a_retry_message_when_the_node_is_busy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(service, "MAX_CONCURRENT_SEARCHES", 0)
    monkeypatch.setattr(service, "QUEUE_TIMEOUT_S", 0.01)
    with pytest.raises(Refused, match="try again") as refused:
        find(tmp_path)
    assert refused.value.code == 6001
    monkeypatch.setattr(service, "MAX_QUEUED_SEARCHES", 0)
    with pytest.raises(Refused, match="too many"):
        find(tmp_path)


def test_a_search_that_hangs_is_stopped(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(service, "START_TIMEOUT_S", 0.001)
    with pytest.raises(CoordinationError, match="too long"):
        find(tmp_path, within_s=0.001)
    assert not searching()


def test_crashed_search_process_raises_an_error(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(service, "MODULE", "garrison.history.search.nothing_of_that_name")
    with pytest.raises(CoordinationError, match="exits immediately"):
        find(tmp_path)


def test_the_search_service_rejects_a_malformed_search_request(tmp_path: Path) -> None:
    with pytest.raises(Refused):
        asyncio.run(service.SearchService(tmp_path).run_encoded_request(b"SELECT 1"))


def test_a_filter_with_100000_readable_agents_is_accepted(tmp_path: Path) -> None:
    file_of(tmp_path, "2026-11-25").write_bytes(lines_of([alert(NOON)]))
    many = tuple(f"{number:08}" for number in range(100_000))
    assert find(tmp_path, wanted(readable=many)).matched == 0


def test_searches_reuse_one_fork_server_and_leave_no_child_processes(tmp_path: Path) -> None:
    """Each request has its own child; none remains at the end."""
    file_of(tmp_path, "2026-11-25").write_bytes(lines_of([alert(NOON)]))
    data = encode_request(FindAlerts(filter=wanted(), want=5, within_s=30))

    async def request() -> None:
        searches, stop = service.SearchService(tmp_path), Stop()
        running = start_task(searches.run(stop), name="search")
        for reply in await asyncio.gather(*(searches.run_encoded_request(data) for _ in range(3))):
            assert decode_reply(reply, FoundAlerts).matched == 1
        first = searches._fork_server
        assert first is not None
        assert decode_reply(await searches.run_encoded_request(data), FoundAlerts).matched == 1
        assert searches._fork_server is first
        first.process.send_signal(signal.SIGKILL)
        assert decode_reply(await searches.run_encoded_request(data), FoundAlerts).matched == 1
        stop.set()
        await running

    asyncio.run(request())
    assert not searching()
