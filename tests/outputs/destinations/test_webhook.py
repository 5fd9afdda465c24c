"""Webhooks, and the faults of HTTP receivers."""

from __future__ import annotations

import json
import logging
from itertools import chain, repeat
from pathlib import Path

import pytest

from garrison.outputs.destinations.webhook.client import sign_webhook
from tests.outputs.lab import OutputLab, alert
from tests.outputs.peers import HttpReceiver, certificate, http_answer, trusting


def section(url: str, options: str = "") -> str:
    return f"<output><type>webhook</type><hook_url>{url}/planted-token</hook_url>{options}</output>"


def test_the_webhook_signature_matches_the_standard_webhooks_test_vector() -> None:
    found = sign_webhook(
        "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
        "msg_p5jXN8AQM9LWM0D4loKWxJek",
        "1614265330",
        b'{"test": 2432232314}',
    )
    assert found == "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE="


def test_batches_are_signed_and_sent_over_tls(tmp_path: Path) -> None:
    own = certificate(tmp_path)
    options = f"<secret>s</secret><token>t</token><batch_size>2</batch_size>{trusting(own)}"
    with HttpReceiver(tls=own) as peer, OutputLab(tmp_path, section(peer.url, options)) as lab:
        lab.deliver(*map(alert, range(3)))
    assert [json.loads(body) for *_, body in peer.requests] == [[alert(0), alert(1)], [alert(2)]]
    _, headers, body = peer.requests[0]
    assert headers["webhook-signature"] == sign_webhook(
        "s", headers["webhook-id"], headers["webhook-timestamp"], body
    )
    assert headers["Authorization"] == "Bearer t"


@pytest.mark.parametrize(
    ("trusted", "problem"),
    [("other.pem", "not trusted: self"), ("server.pem", "mismatch"), ("no.pem", "cannot load no.pem")],
)
def test_a_server_with_an_untrusted_certificate_gets_no_request(
    tmp_path: Path, trusted: str, problem: str
) -> None:
    own, _ = certificate(tmp_path, address="10.0.0.1"), certificate(tmp_path, "other")
    with (
        HttpReceiver(tls=own) as peer,
        OutputLab(tmp_path, section(peer.url, trusting(Path(trusted)))) as lab,
    ):
        assert problem in lab.deliver(alert(1)).problem and not peer.requests


@pytest.mark.parametrize(
    ("answer", "problem", "wait_s"),
    [
        (http_answer(307, header="Location: /elsewhere"), "redirects are not followed", 0),
        (http_answer(404, b"no /planted-token"), "HTTP 404 Not Found", 0),
        (http_answer(429, header="Retry-After: 99999"), "HTTP 429", 300),
        ([b"planted-token\r\n\r\n"], "*****", 0),
    ],
)
def test_a_failed_request_is_retried_with_the_same_alert(
    tmp_path: Path, caplog: pytest.LogCaptureFixture, answer: list[bytes], problem: str, wait_s: int
) -> None:
    caplog.set_level(logging.DEBUG)
    with HttpReceiver(answer) as peer, OutputLab(tmp_path, section(peer.url)) as lab:
        status = lab.deliver(alert(1))
        assert problem in status.problem and wait_s <= lab.wait_s < wait_s + 2
        assert lab.deliver().delivered == 1
    first, second = peer.requests
    assert first == second and "planted" not in f"{status}{caplog.text}"


def test_timeout_and_refused_connection_are_reported_in_the_output_status(tmp_path: Path) -> None:
    with HttpReceiver([]) as peer, OutputLab(tmp_path, section(peer.url), timeout_s=0.3) as lab:
        assert lab.deliver(alert(1)).problem == "no answer within 0.3 s"
    with OutputLab(tmp_path, section(peer.url)) as lab:
        assert lab.deliver().problem == "Connection refused"


def test_oversized_http_response_body_is_not_read_to_the_end(tmp_path: Path) -> None:
    pieces = repeat(bytes(1 << 20), 1024)
    with (
        HttpReceiver(chain([b"HTTP/1.1 400 X\r\n\r\n"], pieces)) as peer,
        OutputLab(tmp_path, section(peer.url)) as lab,
    ):
        status = lab.deliver(alert(1), alert(2))
    assert (status.refused, status.delivered) == (1, 1) and len(list(pieces)) > 900
