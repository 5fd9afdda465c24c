"""First-seen lines and kept logs survive a restart, with any host name."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

import pytest

from garrison.analysis import memory_store
from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.memory_store import MemoryStore
from garrison.analysis.run import Analyzer
from garrison.analysis.state import STORED, State
from garrison.core.errors import StoreError
from tests.analysis.lab import rule, source


def loaded(queue: Path, memory_bytes: int = 1 << 20) -> State:
    state = State(memory_bytes)
    MemoryStore(queue).load(state, 0.0)
    return state


def stored_logs(queue: Path, keys: Iterable[tuple[bytes, int]]) -> dict[tuple[bytes, int], bytes]:
    """Return the loaded logs of these hosts and rules, as a `check_diff` rule shows them for another log."""
    state, logs = loaded(queue), {}
    for host, rule_id in keys:
        root = rule(1, "", 'level="0" noalert="1"')
        program = compile_program(
            source("", base=f'<group name="g,">{root}{rule(rule_id, "<check_diff />")}</group>')
        )
        arrival = Arrival("1", b"[001] (%b) any->x" % host, b"another log", 0.0)
        verdict = Analyzer(program, host_name=b"m", state=state).analyze(arrival)
        if verdict is not None and verdict.previous_log is not None:
            logs[host, rule_id] = verdict.previous_log
    return logs


def test_fts_entries_are_restored_from_disk_with_their_agent_ids(tmp_path: Path) -> None:
    store = MemoryStore(tmp_path)
    assert loaded(tmp_path).memory.list_lines() == []
    lines = [(b"001", b"sshd  root"), (b"001", b"su \xff"), (b"a b\n", b"#sender:002 ana")]
    store.save(lines[:2], {})
    store.save(lines[2:], {})
    assert (tmp_path / "fts/fts-queue").stat().st_mode & 0o777 == 0o640
    memory = loaded(tmp_path).memory
    assert (memory.list_lines(), memory.take_new_lines()) == (lines, [])


def test_an_fts_queue_file_written_by_a_wazuh_manager_is_loaded(tmp_path: Path) -> None:
    (tmp_path / "fts").mkdir()
    (tmp_path / "fts/fts-queue").write_bytes(b"sshd  root\n\nsshd  ana\n")
    assert loaded(tmp_path).memory.list_lines() == [(STORED, b"sshd  root"), (STORED, b"sshd  ana")]


def test_loading_an_oversized_fts_file_evicts_only_entries_of_the_flooding_agent(tmp_path: Path) -> None:
    flood = [(b"002", b"sshd  %d" % number) for number in range(1_000)]
    MemoryStore(tmp_path).save([(b"001", b"sshd  root"), *flood], {})
    state = loaded(tmp_path, 20_000)
    assert state.memory.has_line(b"sshd  root")
    assert {cut.sender for cut in state.list_cuts()} == {b"002"}


def test_an_oversized_fts_queue_file_is_detected_and_compacted(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(memory_store, "REWRITE_AFTER_BYTES", 20)
    store = MemoryStore(tmp_path)
    store.save([(b"001", b"a 1")], {})
    assert not store.needs_fts_file_rewrite
    store.save([(b"001", b"a 2")], {})
    assert store.needs_fts_file_rewrite
    store.rewrite_fts_file([(b"001", b"a 2")])
    assert (
        tmp_path / "fts/fts-queue"
    ).read_bytes() == b"#sender:001\na 2\n" and not store.needs_fts_file_rewrite


def test_evicting_a_check_diff_log_also_deletes_its_folder(tmp_path: Path) -> None:
    store = MemoryStore(tmp_path)
    store.save([], {(b"a/b", 1): b"x" * 3_000, (b"web01", 1): b"y" * 3_000})
    store.save([], dict(loaded(tmp_path, 5_000).memory.take_changed_logs()))
    assert [path.name for path in (tmp_path / "diff").iterdir()] == ["web01"]


HOSTS = [
    b"web01",
    b"web01.example.org",
    b"..",
    b".",
    b"",
    b"a/b",
    b"../../etc",
    b"\xff\x01",
    b"#x",
    b"a" * 300,
    b".hidden",
]


def test_check_diff_logs_are_restored_from_disk_for_any_host_name(tmp_path: Path) -> None:
    queue = tmp_path / "queue"
    store = MemoryStore(queue)
    kept: dict[tuple[bytes, int], bytes | None] = {
        (host, 100 + number): b"log of " + host for number, host in enumerate(HOSTS)
    }
    store.save([], kept)
    assert (queue / "diff/web01/100/last-entry").read_bytes() == b"log of web01\0"
    assert {path.relative_to(tmp_path).parts[:2] for path in tmp_path.rglob("last-entry")} == {
        ("queue", "diff")
    }
    assert stored_logs(queue, kept) == kept
    store.save([], {(b"web01", 100): None, (b"a/b", 105): None})
    assert len(stored_logs(queue, kept)) == len(HOSTS) - 2


def test_invalid_files_in_the_check_diff_folder_are_skipped_on_load(tmp_path: Path) -> None:
    diff = tmp_path / "diff"
    (diff / "web01/100").mkdir(parents=True)
    (diff / "web01/100/last-entry").write_bytes(b"x" * 70_000)
    (diff / "web01/name/last-entry").mkdir(parents=True)
    (diff / "web01/101/last-entry").mkdir(parents=True)
    (diff / "#feed/1").mkdir(parents=True)
    (diff / "#feed/.host").write_bytes(b"web02")
    (diff / "#feed/1/last-entry").write_bytes(b"forged\0")
    (diff / "link").symlink_to(diff / "web01")
    (diff / "file").write_bytes(b"")
    assert loaded(tmp_path).memory.measure() == (0, 0)


def test_saving_fts_entries_raises_store_error_if_the_disk_write_fails(tmp_path: Path) -> None:
    (tmp_path / "fts").write_text("no folder")
    with pytest.raises(StoreError):
        MemoryStore(tmp_path).save([(b"001", b"x")], {})
