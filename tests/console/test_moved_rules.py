"""A starter rule that gave its id to a site's rule keeps its translation."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from garrison.analysis.starter import remap_conflicting_ids
from garrison.console.render import _translate_rule_description

CHINESE: Any = {"reader_locale": SimpleNamespace(code="zh-Hans")}


@pytest.mark.parametrize("site_ids", [{200834}, {200834, 210834}])
def test_renumbered_builtin_rule_is_translated_but_a_custom_rule_with_its_old_id_is_not(
    site_ids: set[int],
) -> None:
    moved = remap_conflicting_ids({200834}, site_ids)[200834]
    translated = _translate_rule_description(CHINESE, "A login failed.", 200834)
    assert (
        "登录" in translated
        and _translate_rule_description(CHINESE, "A login failed.", str(moved)) == translated
    )
    assert _translate_rule_description(CHINESE, "The till is open.", 200834) == "The till is open."
