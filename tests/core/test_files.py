"""Files are complete or missing, and each failure is a `StoreError`."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.core.errors import StoreError
from garrison.core.files import make_folder, write_atomic, write_if_absent


def test_failed_file_write_or_folder_creation_raises_store_error(tmp_path: Path) -> None:
    """On a read-only mount the temporary file cannot be deleted either."""
    (tmp_path / "file").write_text("x")
    with pytest.raises(StoreError, match="Not a directory"):
        write_atomic(tmp_path / "file/below", b"1")
    with pytest.raises(StoreError, match="Not a directory"):
        make_folder(tmp_path / "file/below/it")


def test_writing_a_new_file_never_replaces_an_existing_one(tmp_path: Path) -> None:
    path = tmp_path / "agent.conf"
    assert write_if_absent(path, b"mine", 0o600)
    assert not write_if_absent(path, b"template")
    assert path.read_bytes() == b"mine" and path.stat().st_mode & 0o777 == 0o600
    link = tmp_path / "link"
    link.symlink_to(tmp_path / "nothing")
    assert not write_if_absent(link, b"template") and link.is_symlink()
    assert {each.name for each in tmp_path.iterdir()} == {"agent.conf", "link"}, "nothing is left over"
