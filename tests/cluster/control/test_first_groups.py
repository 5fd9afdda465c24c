"""The first groups of an agent without groups."""

from __future__ import annotations

from garrison.cluster.control.first_groups import choose_initial_groups
from garrison.filesync.merge import FileBundle

BUNDLES = {("web",): FileBundle(data=b"", md5="aa"), ("web", "db"): FileBundle(data=b"", md5="bb")}


def test_an_agent_without_groups_gets_the_groups_that_match_its_merged_mg_checksum() -> None:
    known = [("gone",), ("web",), (), ("web", "db")]
    assert choose_initial_groups("aa", known, BUNDLES.get) == ("web",)
    assert choose_initial_groups("bb", known, BUNDLES.get) == ("web", "db")
    for unknown in ("cc", "x", None):
        assert choose_initial_groups(unknown, known, BUNDLES.get) == ("default",)
