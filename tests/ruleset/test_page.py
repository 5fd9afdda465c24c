"""The page about the ruleset says what the rules say."""

from __future__ import annotations

from tests.ruleset.page import PAGE, page


def test_ruleset_documentation_page_matches_the_page_generated_from_the_rules() -> None:
    assert PAGE.read_text("utf-8") == page(), "run: python -m tests.ruleset.page"
