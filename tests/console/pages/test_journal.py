"""The journal's page names the limit of the journal."""

from __future__ import annotations

from garrison.cluster.audit import changes
from garrison.console.pages.cluster import journal


def test_the_audit_log_size_limit_stated_by_the_console_equals_the_limit_of_the_cluster() -> None:
    assert journal.MAX_RETAINED_ENTRIES == changes.MAX_JOURNAL_ENTRIES
