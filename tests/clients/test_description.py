"""The API and its description are never apart: schemathesis asks what the description allows and forbids, and compares.

Fixed are the seed and the number of questions. It is not among our requirements: see `client_venv`.
"""

from __future__ import annotations

import asyncio
import json
import os
from pathlib import Path

import pytest

from tests.api.lab import answer_plainly, furnish
from tests.support.api.port import own, served
from tests.support.client_venv import client_python
from tests.support.cost import slowdown

CHECKS = """
not_a_server_error
status_code_conformance
content_type_conformance
response_headers_conformance
response_schema_conformance
form_is_as_described
""".split()
LEFT_OUT = "|".join(
    (
        "^/security/(config|user/revoke|user/authenticate|users)",  # they end the token that the others need
        "^/x/v1/oidc/(login|test|callback)",  # they would call an invented issuer
        "/stream$",  # without an end
        "metrics$",  # of a whole node
    )
)
CONFIG = """hooks = "{hooks}"
[checks.not_a_server_error]
expected-statuses = ["2xx", "3xx", "4xx", "503"]
"""
QUESTIONS, MAX_TIME_S = 4, 30
MIN_TESTED = 10
"""Operations that even a busy machine gets to within that time."""


@pytest.mark.long
@pytest.mark.timeout(600)  # the environment is made once, from the package index
def test_schemathesis_finds_no_mismatch_between_the_api_and_its_openapi_schema(tmp_path: Path) -> None:
    program = Path(client_python("schemathesis==4.32.5")).with_name("schemathesis")
    config, report = tmp_path / "schemathesis.toml", tmp_path / "report.json"
    config.write_text(CONFIG.format(hooks=Path(__file__).with_name("description_checks.py")))

    async def work() -> str:
        async with served(tmp_path, own(https={"enabled": False})) as (node, _, url):
            furnish(node)
            answer_plainly(node)
            words = [
                program, "--config-file", config, "run", f"{url}/x/v1/openapi.json",
                "--header", f"Authorization: Bearer {node.token}", "--checks", ",".join(CHECKS),
                "--exclude-path-regex", LEFT_OUT, "--phases", "coverage,fuzzing", "--max-examples", str(QUESTIONS),
                "--max-time", str(round(MAX_TIME_S * slowdown())), "--seed", "1", "--no-shrink", "--continue-on-failure",
                "--generation-database", "none", "--no-color", "--warnings", "off",
                "--report", "json", "--report-json-path", report,
            ]  # fmt: skip
            done = await asyncio.create_subprocess_exec(
                *map(str, words),
                stdout=asyncio.subprocess.PIPE,
                stderr=asyncio.subprocess.STDOUT,
                cwd=tmp_path,
                env={**os.environ, "PYTHONPATH": ""},
            )
            return (await done.communicate())[0].decode()

    told = asyncio.run(work())
    assert report.is_file(), told
    found = json.loads(report.read_text())
    assert not found["failures"] and not found["errors"], told[-8000:]
    assert found["operations"]["tested"] > MIN_TESTED, told
