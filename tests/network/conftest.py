"""A site of its own for each test."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.network.hosts import Namespaces, why_no_namespaces
from tests.network.site import Site


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    if reason := why_no_namespaces():
        pytest.skip(reason)
    new_site = Site(tmp_path, Namespaces())
    yield new_site
    new_site.close()
