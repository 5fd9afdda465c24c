"""A node reads the data of its own release and of the one before."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from garrison.config.home import Home
from garrison.core.errors import StoreError
from garrison.node.formats_store import claim_formats


def test_data_moves_one_version_forward_and_never_back(tmp_path: Path) -> None:
    home = Home(tmp_path)
    home.queue.mkdir()
    home.registry_view.touch()  # a home of 0.2.0, which recorded no versions
    with pytest.raises(StoreError, match="one minor release at a time"):
        claim_formats(home, {"registry": 3})
    claim_formats(home, {"registry": 2, "later": 1})
    with pytest.raises(StoreError, match="install that release again"):
        claim_formats(home, {"registry": 1})
    claim_formats(home, {"registry": 2})
    assert json.loads((home.queue / "formats.json").read_text())["formats"] == {"registry": 2, "later": 1}


def test_a_record_that_cannot_be_written_stops_no_start(tmp_path: Path) -> None:
    claim_formats(Home(tmp_path / "absent"))
    assert not (tmp_path / "absent").exists()
