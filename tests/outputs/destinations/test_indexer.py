"""Faults of an indexer. `tests/outputs/java` has the tests with a real one."""

from __future__ import annotations

from pathlib import Path

import orjson
import pytest

from tests.outputs.lab import OutputLab, alert, indexer_section
from tests.outputs.peers import HttpReceiver, certificate, http_answer, trusting


def items(*statuses: int) -> list[bytes]:
    errors = {400: {"error": {"type": "mapper_parsing_exception"}}}
    return http_answer(
        200,
        orjson.dumps({"items": [{"create": {"status": each, **errors.get(each, {})}} for each in statuses]}),
    )


@pytest.mark.parametrize(
    ("answers", "delivered", "problem"),
    [
        ([http_answer(200, b"<html>Welcome</html>")], 0, "confirms 0 of 2"),
        ([http_answer(200, b'{"errors":false}')], 0, "confirms 0 of 2"),
        (
            [http_answer(200, bytes(5 << 20)), items(409), http_answer(200, bytes(5 << 20))],
            1,
            "confirms 0 of 1",
        ),
        ([items(201)], 0, "confirms 1 of 2"),
        ([items(201, 429), items(429)], 1, "status 429"),
        ([http_answer(413), items(201), http_answer(429)], 1, "HTTP 429"),
        ([http_answer(401, b'{"error":{"type":"t","reason":"not planted"}}')], 0, "(t: not *****)"),
    ],
)
def test_only_confirmed_documents_count_as_delivered(
    tmp_path: Path, answers: list[list[bytes]], delivered: int, problem: str
) -> None:
    login, no_templates = "<username>a</username><password>planted</password>", http_answer(403)
    with (
        HttpReceiver(no_templates, *answers) as peer,
        OutputLab(tmp_path, indexer_section(peer.url, options=login)) as lab,
    ):
        status = lab.deliver(alert(1), alert(2))
        assert (status.delivered, status.refused) == (delivered, 0) and problem in status.problem
        lab.deliver()
    (_, headers, first), (_, _, last) = peer.requests[1], peer.requests[-1]
    assert headers["Authorization"] == "Basic YTpwbGFudGVk"
    assert last.splitlines() == first.splitlines()[2 * delivered :]


@pytest.mark.parametrize("schema", ["wazuh", "ecs", "ocsf"])
def test_documents_with_mapping_errors_are_retried_as_text_and_stay_queued_on_429(
    tmp_path: Path, schema: str
) -> None:
    answers = http_answer(403), items(400, 201, 400, 400, 201), items(201, 400, 429), http_answer(429)
    with HttpReceiver(*answers) as peer, OutputLab(tmp_path, indexer_section(peer.url), schema=schema) as lab:
        assert lab.deliver(*map(alert, range(5))).delivered == 2
        assert [each["alert"] for each in lab.dead_letters()] == [alert(2)]
    _, first, second, third = (body for *_, body in peer.requests)
    assert second.count(rb'"data_text":"{\"srcip') == 3 and b'"data"' not in second
    assert third.splitlines() == first.splitlines()[6:]


def test_missing_certificates_are_reported_before_the_first_alert(tmp_path: Path) -> None:
    section = indexer_section("https://0.0.0.0:9200", options=trusting(tmp_path / "server.pem"))
    with OutputLab(tmp_path, section) as lab:
        assert "server.pem: No such file or directory; correct <ssl> in <indexer>" in lab.deliver().problem
        certificate(tmp_path)
        assert lab.deliver().state == "ok"


def test_401_response_without_credentials_advises_setting_username_and_password(tmp_path: Path) -> None:
    with HttpReceiver(http_answer(401)) as peer, OutputLab(tmp_path, indexer_section(peer.url)) as lab:
        assert "401 Unauthorized; set <username> and <password>" in lab.deliver(alert(1)).problem
