"""Enrollment requests of an agent, and its reaction to replies, over real TLS."""

from __future__ import annotations

import asyncio
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.agent.enroll import (
    EnrollmentRequest,
    OperatorLine,
    any_name_matches_host,
    build_ip_field,
    choose_agent_name,
    is_reply_complete,
    parse_enrollment_reply,
    parse_password,
)
from garrison.agent.enroll_client import request_key
from garrison.core.errors import PeerError
from garrison.wire.client_keys import KeyEntry, decode_key_line
from tests.support.peers.scripted_manager import enrollment
from tests.support.reference import vectors

KEY = "e7135797f9bd25d3967f91779b401935e1c2b2b0facc1f37217c75eaf6a0ccd1"
ENTRY = KeyEntry(id="001", name="web01", ip="any", key=KEY)
SUCCESS = f"OSSEC K:'{ENTRY.format_line()}'".encode()

CAPTURES = [
    "enroll-basic", "enroll-groups", "enroll-ip", "enroll-network", "enroll-source-ip", "enroll-ipv6",
    "enroll-password", "enroll-again-with-key", "enroll-duplicate-name", "enroll-bad-group", "enroll-bad-password",
    "enroll-version-high",
]  # fmt: skip


@pytest.mark.parametrize("name", CAPTURES)
def test_enrollment_replies_give_the_same_key_and_log_line_as_on_a_wazuh_agent(name: str) -> None:
    capture = vectors(f"captures/{name}.json")
    reply = "".join(
        event["plaintext"]
        for event in capture["events"]
        if event["dir"] == "manager->agent" and "plaintext" in event
    )
    outcome = parse_enrollment_reply(reply.encode())
    assert [f"{line.level}: {line.text}" for line in outcome.lines] == [capture["agent_log"][-1]]
    if capture["exit_code"] == 0:
        assert outcome.entry == decode_key_line(capture["client_keys_line"])
    else:
        assert outcome.entry is None


@pytest.mark.parametrize(
    ("reply", "texts"),
    [
        (b"ERROR: Duplicate nameERROR: Unable to add agent", ["Duplicate name", "Unable to add agent"]),
        (b"ERROR: a\nfaked line", ["a\\x0afaked line"]),
        (b"OSSEC K:'001 web01 any", ["!Invalid keys format received."]),
        (b"OSSEC K:'001 web01 any'", ["!Invalid keys format received."]),
        (b"OSSEC K:'001 ../x any k'", ["!One of the received key parameters does not have a valid format"]),
        (
            b"OSSEC K:'123456789 web01 any kk'",
            ["!One of the received key parameters does not have a valid format"],
        ),
        (
            b"OSSEC K:'001 web01 nowhere kk'",
            ["!One of the received key parameters does not have a valid format"],
        ),
    ],
)
def test_refusals_and_malformed_replies_give_no_key_and_are_logged(reply: bytes, texts: list[str]) -> None:
    outcome = parse_enrollment_reply(reply)
    assert outcome.entry is None
    wanted = [text[1:] if text.startswith("!") else f"{text} (from manager)" for text in texts]
    assert [line.text for line in outcome.lines] == wanted


@pytest.mark.parametrize("reply", [b"", b"junk", b"ERROR: "])
def test_an_unparsable_enrollment_reply_is_logged_as_an_ssl_read_error(reply: bytes) -> None:
    assert [line.text for line in parse_enrollment_reply(reply).lines] == [
        "SSL read (unable to receive message)",
        "If Agent verification is enabled, agent key and certificates may be incorrect!",
    ]


@given(st.binary(max_size=120), st.booleans())
def test_arbitrary_enrollment_reply_bytes_produce_only_printable_log_lines(
    reply: bytes, is_key: bool
) -> None:
    outcome = parse_enrollment_reply((b"OSSEC K:'" if is_key else b"") + reply)
    assert all(line.text.isprintable() for line in outcome.lines)
    assert outcome.lines
    is_reply_complete(reply)


def test_agent_name_password_and_ip_address_are_validated_and_normalized_for_enrollment() -> None:
    assert choose_agent_name(None, "demo host.local", allows_localhost=False) == "demohost.local"
    assert choose_agent_name("web01", "x", allows_localhost=False) == "web01"
    with pytest.raises(PeerError, match='Invalid agent name "localhost"'):
        choose_agent_name(None, "localhost", allows_localhost=False)
    assert choose_agent_name(None, "localhost", allows_localhost=True) == "localhost"
    assert parse_password("demo secret\nmore") == "demo secret"
    assert parse_password("secret\r\n") == "secret"
    assert parse_password("\nsecret") is None
    assert build_ip_field("2001:db8::5", use_source_ip=False) == "2001:0DB8:0000:0000:0000:0000:0000:0005"
    assert build_ip_field(None, use_source_ip=True) == "src"
    assert build_ip_field(None, use_source_ip=False) is None
    with pytest.raises(PeerError):
        build_ip_field("nowhere", use_source_ip=False)


@pytest.mark.parametrize(
    ("names", "host", "matches"),
    [
        (["manager.example.org"], "Manager.Example.org", True),
        (["*.example.org"], "manager.example.org", True),
        (["*.example.org"], "a.b.example.org", False),
        (["*.example.org"], "example.org", False),
        (["m*.example.org"], "manager.example.org", False),
        (["*"], "manager", False),
        (["*.0.0.1"], "127.0.0.1", False),
        (["10.0.0.5", "Wazuh"], "10.0.0.5", True),
        (["10.0.0.5"], "10.0.0.50", False),
        ([], "x", False),
    ],
)
def test_hostname_verification_passes_only_if_a_certificate_name_matches_the_host(
    names: list[str], host: str, matches: bool
) -> None:
    assert any_name_matches_host(names, host) is matches


def ask(tmp_path: Path, reply: bytes, **more: object) -> tuple[KeyEntry | None, list[str], list[bytes]]:
    async def play() -> tuple[KeyEntry | None, list[str], list[bytes]]:
        told: list[OperatorLine] = []
        names = more.pop("names", ("127.0.0.1",))
        async with enrollment(tmp_path / "tls", reply, names=names) as service:  # type: ignore[arg-type]
            order = EnrollmentRequest(
                address="127.0.0.1", port=service.port, name="web01", version="v4.14.7", **more
            )  # type: ignore[arg-type]
            entry = await request_key(order, told.append)
            return entry, [f"{line.level}: {line.text}" for line in told], service.requests

    return asyncio.run(play())


def test_enrollment_over_tls_returns_a_key(tmp_path: Path) -> None:
    entry, told, requests = ask(
        tmp_path, SUCCESS, groups=("a", "b"), ip="src", key_hash="f" * 40, password="p w"
    )
    assert entry == ENTRY
    assert requests == [
        f"OSSEC PASS: p w OSSEC A:'web01' V:'v4.14.7' G:'a,b' IP:'src' K:'{'f' * 40}'\n".encode()
    ]
    assert told == [
        "INFO: Using agent name as: web01",
        "INFO: Waiting for server reply",
        "INFO: Valid key received",
    ]


def test_a_manager_with_a_valid_certificate_is_accepted(tmp_path: Path) -> None:
    entry, told, _ = ask(tmp_path, SUCCESS, ca_path=str(tmp_path / "tls/cert.pem"))
    assert entry == ENTRY
    assert told[:2] == [
        "INFO: Verifying manager's certificate",
        "INFO: Manager has been verified successfully",
    ]


def test_a_certificate_for_another_host_is_refused(tmp_path: Path) -> None:
    entry, told, requests = ask(
        tmp_path, SUCCESS, ca_path=str(tmp_path / "tls/cert.pem"), names=("manager.example.org",)
    )
    assert entry is None
    assert told[-1] == "ERROR: Unable to verify server certificate"
    assert requests in ([], [b""])


def test_a_certificate_of_another_authority_is_refused(tmp_path: Path) -> None:
    from tests.support.peers.scripted_manager import make_certificate

    make_certificate(tmp_path / "other", ("127.0.0.1",))
    entry, told, _ = ask(tmp_path, SUCCESS, ca_path=str(tmp_path / "other/cert.pem"))
    assert entry is None
    assert told[-1] == "ERROR: Unable to verify server certificate"


def test_a_closed_port_or_a_non_tls_service_is_logged_as_an_error(tmp_path: Path) -> None:
    async def play() -> list[str]:
        told: list[OperatorLine] = []
        plain = await asyncio.start_server(lambda _, writer: writer.write(b"220 mail\r\n"), "127.0.0.1", 0)
        port = plain.sockets[0].getsockname()[1]
        order = EnrollmentRequest(address="127.0.0.1", port=port, name="web01", version="v4.14.7")
        assert await request_key(order, told.append) is None
        plain.close()
        await plain.wait_closed()
        assert await request_key(order, told.append) is None
        nowhere = EnrollmentRequest(
            address="127.0.0.1", port=port, name="web01", version="v4.14.7", ciphers="NOSUCH"
        )
        assert await request_key(nowhere, told.append) is None
        return [line.text for line in told]

    first, second, third = asyncio.run(play())
    assert first.startswith("SSL error (")
    assert "Maybe the port specified is incorrect." in first
    assert second.startswith("(1208): Unable to connect to enrollment service at '[127.0.0.1]:")
    assert third.startswith("SSL error.")


def test_enrollment_fails_with_a_read_error_if_the_server_sends_no_reply(tmp_path: Path) -> None:
    entry, told, _ = ask(tmp_path, b"")
    assert entry is None
    assert told[-2:] == [
        "ERROR: SSL read (unable to receive message)",
        "ERROR: If Agent verification is enabled, agent key and certificates may be incorrect!",
    ]


def test_enrollment_fails_if_the_server_reply_is_oversized(tmp_path: Path) -> None:
    entry, _, _ = ask(tmp_path, b"x" * 1_000_000)
    assert entry is None
