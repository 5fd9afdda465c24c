"""Tests of the compiled form must not run the plain one by mistake."""

from __future__ import annotations

import os

import pytest

from garrison.alerts import line
from garrison.analysis.run import get_build_variant
from garrison.core import osregex


def test_loaded_modules_are_compiled_or_pure_python_as_the_environment_requests() -> None:
    wanted = os.environ.get("GARRISON_FORM")
    if wanted is None:
        pytest.skip("no form is asked for: GARRISON_FORM=compiled or plain asks")
    assert get_build_variant() == wanted
    assert all(str(each.__file__).endswith(".py") == (wanted == "plain") for each in (line, osregex))
