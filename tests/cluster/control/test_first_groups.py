"""The first groups of an agent without groups."""

from __future__ import annotations

from garrison.cluster.control.first_groups import first_groups
from garrison.filesync.merge import FileBundle

BUNDLES = {("web",): FileBundle(data=b"", md5="aa"), ("web", "db"): FileBundle(data=b"", md5="bb")}


def test_the_files_that_an_agent_has_tell_its_former_groups() -> None:
    known = [("gone",), ("web",), (), ("web", "db")]
    assert first_groups("aa", known, BUNDLES.get) == ("web",)
    assert first_groups("bb", known, BUNDLES.get) == ("web", "db")
    for unknown in ("cc", "x", None):
        assert first_groups(unknown, known, BUNDLES.get) == ("default",)
