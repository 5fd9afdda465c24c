"""The queries of the dashboard for Grafana, as the series and labels that they ask for; the alert rules."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

DASHBOARD = Path(__file__).resolve().parents[2] / "contrib/grafana/garrison.json"
ALERT_RULES = DASHBOARD.parents[1] / "prometheus/garrison.rules.yml"
GIVEN_BY_PROMETHEUS = {"job", "instance"}


def _queries(value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        yield from (
            each for name, each in value.items() if name in ("expr", "definition") and isinstance(each, str)
        )
        value = list(value.values())
    if isinstance(value, list):
        for each in value:
            yield from _queries(each)


def queries() -> list[str]:
    """All queries of the dashboard."""
    return list(_queries(json.loads(DASHBOARD.read_text())))


def asked_series() -> set[tuple[str, str]]:
    """(series, label) for each label that a query names beside a series; ("series", "") for the series itself."""
    found = set()
    for query in queries():
        grouped = {
            word for group in re.findall(r"by \(([\w, ]+)\)", query) for word in re.split(r"\W+", group)
        }
        for name, chosen in re.findall(r"\b(garrison_\w+)(?:\{([^}]*)\})?", query):
            labels = set(re.findall(r"(\w+)(?==~?\")", chosen)) | grouped
            found |= {(name, ""), *((name, label) for label in labels - GIVEN_BY_PROMETHEUS)}
    return found


def given_series(text: str) -> set[tuple[str, str]]:
    """Return the (series, label) pairs in an answer of `/metrics`."""
    found = set()
    for name, labels in re.findall(r"^(garrison_\w+)(?:\{(.*)\})? \S+$", text, re.MULTILINE):
        found |= {(name, ""), *((name, label) for label in re.findall(r'(\w+)="', labels))}
    return found


def promtool(*words: str, text: str = "") -> str:
    """Return the output of Prometheus' own tool, which must succeed."""
    program = shutil.which("promtool") or shutil.which("promtool", path=Path(sys.executable).parent)
    if program is None:
        pytest.skip("promtool is not installed: run scripts/debian-packages")
    done = subprocess.run([program, *words], input=text, capture_output=True, text=True, timeout=120)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout
