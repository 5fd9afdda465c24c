"""The generated references of `make docs` name every command, operation and metric."""

from __future__ import annotations

import re

from scripts.reference import api, commands, metrics

from garrison.api.route_table import build_all_routes
from garrison.cli.main import HELP
from tests.test_layers import SOURCE


def test_the_generated_cli_reference_has_a_section_for_every_command() -> None:
    page = commands.render()
    assert set(re.findall(r"^## garrison (\S+)$", page, re.MULTILINE)) == set(HELP)
    assert "| `--wait " in page.partition("### garrison cluster drain\n")[2].partition("###")[0]


def test_the_generated_api_reference_has_a_section_for_every_route() -> None:
    sections = re.findall(r"^### `(\w+) (\S+)`$", api.render(), re.MULTILINE)
    assert sorted(sections) == sorted((route.method, route.path) for route in build_all_routes())


def test_the_generated_metrics_reference_has_a_row_for_every_prometheus_metric() -> None:
    page = metrics.render()
    in_code = set(re.findall(r'"(garrison_\w+)"', (SOURCE / "api/nodes/metrics.py").read_text("utf-8")))
    assert in_code and in_code <= set(re.findall(r"^\| `(\w+)", page, re.MULTILINE))
    assert "`garrison_output_up{output}` | gauge" in page and "GarrisonOutputFails" in page
