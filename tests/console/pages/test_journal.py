"""The journal's page names the limit of the journal."""

from __future__ import annotations

from garrison.cluster.audit import changes
from garrison.console.pages.cluster import journal


def test_the_page_names_the_number_of_changes_that_the_cluster_keeps() -> None:
    assert journal.MAX_KEPT == changes.MAX_KEPT
