"""Files of the agent: etc/shared holds exactly one bundle, and no counter is used twice."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.agent.bundle import Unpacked, unpack_bundle
from garrison.agent.store import AgentStore, CounterFile, read_text
from garrison.core.errors import StoreError
from garrison.wire.client_keys import KeyEntry
from garrison.wire.merged import encode_bundle
from tests.support.reference import vectors

ENTRY = KeyEntry(id="001", name="web01", ip="any", key="a" * 64)


def store(root: Path) -> AgentStore:
    one = AgentStore(root)
    one.make_folders()
    return one


def test_read_key_returns_the_first_valid_entry_and_write_key_replaces_the_file(tmp_path: Path) -> None:
    one = store(tmp_path)
    assert one.read_key() is None
    one.client_keys.write_text("# comment\n000 !gone any x\n" + ENTRY.format_line() + "\n002 other any y\n")
    assert one.read_key() == ENTRY
    one.write_key(ENTRY)
    assert one.client_keys.read_text() == ENTRY.format_line() + "\n"
    assert one.client_keys.stat().st_mode & 0o777 == 0o640


def content_of(folder: Path) -> dict[str, bytes]:
    return {str(p.relative_to(folder)): p.read_bytes() for p in folder.rglob("*") if p.is_file()}


def test_applying_a_config_bundle_replaces_all_files_in_the_shared_folder(tmp_path: Path) -> None:
    one = store(tmp_path)
    outside = tmp_path / "outside"
    outside.mkdir()
    (outside / "kept").write_text("kept")
    (one.shared / "old").mkdir()
    (one.shared / "old/file").write_text("goes")
    (one.shared / "link").symlink_to(outside)
    (one.shared / "x").symlink_to(outside / "kept")
    (one.shared / "y").mkdir()
    (one.shared / "y/inner").write_text("in the way of a file")
    (one.shared / "z").write_text("in the way of a folder")
    files = {"link/kept": b"new", "x": b"1", "y": b"2", "z/deep/file": b"3", "empty": b""}
    content = encode_bundle("web", files.items())
    one.apply_bundle(content, unpack_bundle(content))
    assert content_of(one.shared) == files | {"merged.mg": content}
    assert content_of(outside) == {"kept": b"kept"}
    assert not (one.shared / "old").exists()
    assert not (one.shared / "link").is_symlink()


def test_no_merged_mg_checksum_is_reported_after_unpacking_a_config_bundle_fails(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    one = store(tmp_path)
    first = encode_bundle("web", [("a", b"1")])
    one.apply_bundle(first, unpack_bundle(first))
    assert one.shared_config_checksums()[1] is not None
    second = encode_bundle("web", [("a", b"2"), ("b", b"2")])
    original = AgentStore._prepare_shared_path

    def fails_at_b(self: AgentStore, relative: str) -> None:
        if relative == "b":
            raise OSError(28, "No space left on device")
        original(self, relative)

    monkeypatch.setattr(AgentStore, "_prepare_shared_path", fails_at_b)
    with pytest.raises(OSError):
        one.apply_bundle(second, unpack_bundle(second))
    assert one.shared_config_checksums()[1] is None


def test_the_agent_conf_checksum_is_set_on_write_and_cleared_when_the_file_is_removed(tmp_path: Path) -> None:
    one = store(tmp_path)
    assert one.shared_config_checksums() == (None, None)
    one.write_shared_file("agent.conf", b"x")
    assert one.shared_config_checksums() == ("9dd4e461268c8034f5c8564e155c67a6", None)
    one.remove_shared_file("agent.conf")
    one.remove_shared_file("agent.conf")
    assert one.shared_config_checksums() == (None, None)


def counter_cases() -> list[dict[str, object]]:
    cases: list[dict[str, object]] = vectors("agent-channel/counters.json")["sender"]
    return cases


@pytest.mark.parametrize("number", range(6))
def test_message_counters_and_their_file_match_the_wazuh_test_vectors(tmp_path: Path, number: int) -> None:
    case = counter_cases()[number]
    path = tmp_path / "sender_counter"
    if case["file_before"] is not None:
        path.write_text(str(case["file_before"]))
    file = CounterFile(path)
    emitted = [list(file.next_counters()) for _ in range(3)]
    file.close()
    assert emitted == case["emitted"]
    assert path.read_text() == case["file_after"]


def test_message_counters_resume_after_restart_and_are_reloaded_if_their_file_is_replaced(
    tmp_path: Path,
) -> None:
    path = tmp_path / "sender_counter"
    first = CounterFile(path)
    assert first.next_counters() == (0, 1)
    first.close()
    second = CounterFile(path)
    assert second.next_counters() == (0, 2)
    aside = tmp_path / "aside"
    aside.write_text("5:7:")
    aside.rename(path)
    assert second.next_counters() == (5, 8)
    second.close()


def test_message_counters_keep_incrementing_in_memory_if_the_counter_file_is_unwritable(
    tmp_path: Path,
) -> None:
    one = CounterFile(tmp_path / "nosuch" / "sender_counter")
    assert [one.next_counters().local for _ in range(3)] == [1, 2, 3]
    assert "cannot be saved" in one.failure


def test_load_positions_returns_empty_for_a_missing_file_and_raises_for_a_corrupt_one(tmp_path: Path) -> None:
    one = store(tmp_path)
    assert one.load_log_read_positions() == []
    one.positions.write_text("{broken")
    with pytest.raises(StoreError):
        one.load_log_read_positions()


def test_read_text_returns_none_for_a_missing_file_and_raises_for_a_directory(tmp_path: Path) -> None:
    assert read_text(tmp_path / "nosuch") is None
    (tmp_path / "file").write_bytes(b"caf\xe9")
    assert read_text(tmp_path / "file") == "caf\udce9"
    with pytest.raises(StoreError):
        read_text(tmp_path)


def test_applying_an_empty_config_bundle_deletes_all_shared_files_except_merged_mg(tmp_path: Path) -> None:
    one = store(tmp_path)
    (one.shared / "x").write_text("goes")
    one.apply_bundle(b"#default\n", Unpacked(files={}))
    assert content_of(one.shared) == {"merged.mg": b"#default\n"}
