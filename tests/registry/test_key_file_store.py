"""`client.keys` of somebody else is never lost: copies beside it."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from pathlib import Path

from garrison.registry.key_file_store import KeyFileStore

NOW = datetime(2026, 12, 18, 17, 0, tzinfo=UTC)
FOREIGN = f"001 web any {'a' * 64}\n".encode()
OWN = f"001 other any {'b' * 64}\n".encode()


def kept(folder: Path) -> list[bytes]:
    return [path.read_bytes() for path in sorted(folder.glob("client.keys.kept-*"))]


def test_externally_written_client_keys_file_is_backed_up_once_before_being_overwritten(
    tmp_path: Path,
) -> None:
    path = tmp_path / "client.keys"
    store = KeyFileStore(path)
    path.write_bytes(FOREIGN)
    store.write(OWN, NOW)
    assert path.read_bytes() == OWN and kept(tmp_path) == [FOREIGN]
    store.write(b"", NOW)
    assert kept(tmp_path) == [FOREIGN], "its own file needs no copy"
    path.write_bytes(FOREIGN)
    store.write(OWN, NOW + timedelta(hours=1))
    assert kept(tmp_path) == [FOREIGN], "the same content is there already"
    path.write_bytes(FOREIGN + OWN)
    store.write(OWN, NOW + timedelta(hours=2))
    assert kept(tmp_path) == [FOREIGN, FOREIGN + OWN]


def test_an_empty_or_identical_client_keys_file_is_overwritten_without_a_backup(tmp_path: Path) -> None:
    path = tmp_path / "client.keys"
    for content in (b"", b"# nobody yet\n", OWN):
        path.write_bytes(content)
        KeyFileStore(path).write(OWN, NOW)
    assert kept(tmp_path) == []


def test_a_client_keys_file_written_by_the_previous_run_is_overwritten_without_a_backup(
    tmp_path: Path,
) -> None:
    path = tmp_path / "client.keys"
    path.write_bytes(FOREIGN)
    store = KeyFileStore(path)
    store.mark_as_written_by_this_node()
    store.write(OWN, NOW)
    assert kept(tmp_path) == []
