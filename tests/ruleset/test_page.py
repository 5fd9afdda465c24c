"""The page about the ruleset says what the rules say."""

from __future__ import annotations

import pytest

from tests.ruleset import products_page
from tests.ruleset.page import PAGE, page


def test_ruleset_documentation_page_matches_the_page_generated_from_the_rules() -> None:
    assert PAGE.read_text("utf-8") == page(), "run: python -m tests.ruleset.page"


@pytest.mark.long
def test_the_page_of_products_has_the_fields_of_the_mappings_and_samples() -> None:
    assert products_page.PAGE.read_text("utf-8") == products_page.build_page(), "run: make reference"
