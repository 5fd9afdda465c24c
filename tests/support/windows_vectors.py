"""The recorded Windows events of the reference data, with the fields and the rule of a stock manager."""

from __future__ import annotations

import json
import lzma
from typing import Any

from tests.support.reference import reference_path


def read_windows_vectors() -> list[dict[str, Any]]:
    """Return all events; skips the calling test where they are absent."""
    with lzma.open(reference_path("spec/vectors/windows/events.jsonl.xz")) as file:
        return list(map(json.loads, file))
