"""The API's real port: TLS, headers, and limits for slow, silent and many peers."""

from __future__ import annotations

import asyncio
import ssl
import stat
from collections.abc import AsyncIterator
from pathlib import Path

import httpx2
import pytest

from garrison.api.http.settings_reader import describe_tls_port
from garrison.core.errors import ConfigError
from garrison.history.search.live import AlertBatch
from garrison.web import port as web_port
from garrison.web import protocol as web_protocol
from garrison.web import request as web_request
from tests.support.api.node import settings_of
from tests.support.api.port import ADDRESS, own, served
from tests.support.certificates import own_certificates
from tests.support.wait import until


def test_a_call_over_tls_succeeds_with_the_expected_headers(tmp_path: Path) -> None:
    async def work() -> None:
        async with served(tmp_path, own()) as (node, server, url):
            folder = tmp_path / "api/configuration/ssl"
            assert stat.S_IMODE((folder / "server.key").stat().st_mode) == 0o400
            context = ssl.create_default_context(cafile=str(folder / "server.crt"))
            async with httpx2.AsyncClient(verify=context, timeout=60) as client:
                done = await client.post(
                    f"{url}/security/user/authenticate",
                    auth=("wazuh", node.words["wazuh"]),
                    params={"raw": "true"},
                )
                assert done.status_code == 200
                headers = {"Authorization": f"Bearer {done.text}"}
                seen = await client.get(f"{url}/security/users/me?pretty=true", headers=headers)
                assert seen.json()["error"] == 0 and b'\n   "data"' in seen.content
                assert (
                    seen.headers["server"] == "Garrison"
                    and seen.headers["x-content-type-options"] == "nosniff"
                )
                assert seen.headers["cache-control"] == "no-store" and seen.headers["date"].endswith("GMT")
                missing = await client.get(f"{url}/nothing", headers=headers)
                assert missing.headers["content-type"] == "application/problem+json; charset=utf-8"
                assert (missing.status_code, missing.json()["title"]) == (404, "Not Found")
                wrong = await client.patch(f"{url}/security/users", headers=headers)
                assert (wrong.status_code, wrong.headers["allow"]) == (405, "DELETE, GET, POST")
                folder_up = await client.get(f"{url}/security%2Fusers/me", headers=headers)
                assert folder_up.status_code == 404
            assert await until(lambda: server.port.connection_limit.open_count() == 0)

    asyncio.run(work())


def test_a_body_that_is_too_long_is_refused_before_it_is_read(tmp_path: Path) -> None:
    async def work() -> None:
        async with (
            served(tmp_path, own(https={"enabled": False})) as (node, _, url),
            httpx2.AsyncClient(timeout=60) as client,
        ):
            headers = {"Authorization": f"Bearer {node.token}", "Content-Type": "application/json"}
            path = f"{url}/security/roles"
            declared = await client.post(path, headers=headers, content=b"x" * (1 << 21))
            assert (declared.status_code, declared.json()["title"]) == (413, "Content size exceeded")

            async def endless() -> AsyncIterator[bytes]:
                for _ in range(64):
                    yield b"x" * (1 << 16)

            undeclared = await client.post(path, headers=headers, content=endless())
            assert undeclared.status_code == 413
            deep = await client.post(path, headers=headers, content=b"[" * 100_000)
            assert (deep.status_code, deep.json()["error"]) == (400, 1018)
            plain = await client.post(path, headers={**headers, "Content-Type": "text/plain"}, content=b"{}")
            assert plain.status_code == 415
            odd = await client.get(f"{url}/security/users/me", headers={**headers, "Expect": "magic"})
            assert odd.status_code == 417

    asyncio.run(work())


async def _closed(reader: asyncio.StreamReader) -> bytes:
    async with asyncio.timeout(60):
        try:
            return await reader.read()
        except ConnectionError:
            return b""


def test_idle_and_slow_clients_are_disconnected_while_other_clients_are_served(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(web_request, "BODY_TIMEOUT_S", 0.3)
    monkeypatch.setattr(web_port, "SILENCE_TIMEOUT_S", 0.3)

    async def work() -> None:
        async with served(tmp_path, own(https={"enabled": False})) as (node, server, url):
            port = server.port.ports[0]
            async with httpx2.AsyncClient(timeout=60) as client:  # the first connection loads the protocol
                await client.get(url)
            await until(lambda: server.port.connection_limit.open_count() == 0)
            with pytest.MonkeyPatch.context() as short:
                short.setattr(web_protocol, "HEADER_TIMEOUT_S", 0.3)
                silent = await asyncio.open_connection(ADDRESS, port)
                slow = await asyncio.open_connection(ADDRESS, port)
                slow[1].write(b"GET / HTTP/1.1\r\nHost: x\r\n")
                # their time is still running, or is over on a machine that was suspended
                await until(lambda: server.port.connection_limit.open_count() == 1 or slow[0].at_eof())
            trickling = await asyncio.open_connection(ADDRESS, port)
            head = f"POST /security/roles HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {node.token}\r\n"
            trickling[1].write(
                f"{head}Content-Type: application/json\r\nContent-Length: 100\r\n\r\n{{".encode()
            )
            async with httpx2.AsyncClient(timeout=60) as client:
                assert (await client.get(f"{url}/security/users/me")).status_code == 401
            assert await _closed(silent[0]) == b"" and await _closed(slow[0]) == b""
            assert b"408" in (await _closed(trickling[0])).split(b"\r\n")[0]
            for _, writer in (silent, slow, trickling):
                writer.close()
            await until(lambda: server.port.connection_limit.open_count() == 0)

    asyncio.run(work())


def test_connections_beyond_the_per_ip_limit_are_closed_while_other_ips_are_served(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(web_port, "MAX_PER_ADDRESS", 3)

    async def work() -> None:
        async with served(tmp_path, own(https={"enabled": False})) as (_, server, url):
            port = server.port.ports[0]
            mine = [await asyncio.open_connection(ADDRESS, port) for _ in range(3)]
            for _, writer in mine:
                writer.write(b"GET")
            await until(lambda: server.port.connection_limit.open_count() == 3)
            more = await asyncio.open_connection(ADDRESS, port)
            more[1].write(b"GET")
            assert await _closed(more[0]) == b"" and server.port.connection_limit.refused == 1
            other = httpx2.AsyncHTTPTransport(local_address="127.77.3.9")
            async with httpx2.AsyncClient(transport=other, timeout=60) as client:
                assert (await client.get(f"{url}/security/users/me")).status_code == 401
            for _, writer in (*mine, more):
                writer.close()

    asyncio.run(work())


def test_cors_headers_are_sent_only_if_cors_is_enabled(tmp_path: Path) -> None:
    asked = {"Origin": "https://console.example", "Access-Control-Request-Method": "GET"}

    async def work() -> None:
        async with (
            served(tmp_path / "off", own(https={"enabled": False})) as (_, _, url),
            httpx2.AsyncClient(timeout=60) as client,
        ):
            reply = await client.options(f"{url}/security/users/me", headers=asked)
            assert reply.status_code == 405 and "access-control-allow-origin" not in reply.headers
        cors = {"enabled": True, "source_route": "https://console.example"}
        async with (
            served(tmp_path / "on", own(https={"enabled": False}, cors=cors)) as (_, _, url),
            httpx2.AsyncClient(timeout=60) as client,
        ):
            reply = await client.options(f"{url}/security/users/me", headers=asked)
            assert reply.status_code == 200
            assert reply.headers["access-control-allow-origin"] == "https://console.example"
            plain = await client.get(f"{url}/security/users/me", headers={"Origin": "https://evil.example"})
            assert plain.headers["access-control-allow-origin"] == "https://console.example"

    asyncio.run(work())


def test_x_forwarded_for_is_honored_only_from_trusted_proxies(tmp_path: Path) -> None:
    async def failed_from(folder: Path, proxies: list[str]) -> int:
        access = {"max_login_attempts": 1, "max_request_per_minute": 0, "trusted_proxies": proxies}
        async with (
            served(folder, own(https={"enabled": False}, access=access)) as (_, _, url),
            httpx2.AsyncClient(timeout=60) as client,
        ):
            found = [
                await client.post(
                    f"{url}/security/user/authenticate",
                    auth=("wazuh", "wrong"),
                    headers={"X-Forwarded-For": f"198.51.100.{number}"},
                )
                for number in range(4)
            ]
            return sum(each.status_code == 403 for each in found)

    assert asyncio.run(failed_from(tmp_path / "a", [])) == 3
    assert asyncio.run(failed_from(tmp_path / "b", ["127.0.0.0/8"])) == 0


def test_invalid_tls_cipher_setting_raises_config_error_at_startup(tmp_path: Path) -> None:
    settings = own(https={"ssl_ciphers": "NO-SUCH-CIPHER"})

    port = describe_tls_port(tmp_path, settings)
    assert port is not None
    with pytest.raises(ConfigError, match="TLS"):
        own_certificates(tmp_path).open_context(port)


def test_all_invalid_api_settings_are_listed_in_a_single_config_error() -> None:
    with pytest.raises(ConfigError) as error:
        settings_of(
            port=99999, hots="x", https={"key": "../server.key"}, access={"max_login_attempts": "many"}
        )
    text = str(error.value)
    assert all(
        each in text for each in ("port is 99999", "unknown key 'hots'", "https.key", "max_login_attempts")
    )


STREAM = "/x/v1/alerts/stream"


def test_event_stream_listener_is_removed_when_the_client_disconnects(tmp_path: Path) -> None:
    async def work() -> None:
        async with served(tmp_path, own(https={"enabled": False})) as (node, _, url):
            headers = {"Authorization": f"Bearer {node.token}"}
            async with (
                httpx2.AsyncClient(timeout=60) as client,
                client.stream("GET", url + STREAM, headers=headers) as reply,
            ):
                assert reply.headers["content-type"] == "text/event-stream; charset=utf-8"
                assert (await anext(reply.aiter_bytes())).startswith(b":")
                assert node.stream.listener_count == 1
            await until(lambda: node.stream.listener_count == 0)

    asyncio.run(work())


def test_stalled_alert_stream_client_receives_the_number_of_missed_alerts(tmp_path: Path) -> None:
    """Forty megabytes of alerts for a peer that reads nothing, more than all buffers on the way hold."""

    async def work() -> None:
        async with served(tmp_path, own(https={"enabled": False})) as (node, server, _):
            reader, writer = await asyncio.open_connection(ADDRESS, server.port.ports[0])
            writer.write(
                f"GET {STREAM} HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer {node.token}\r\n\r\n".encode()
            )
            await reader.readuntil(b": alerts from now on")
            line = b'{"id":"1.0","full_log":"' + b"x" * 4000 + b'"}'
            for number in range(40):
                node.stream.publish(AlertBatch(number * 250, 250, (line,) * 250))
                await asyncio.sleep(0.001)
            async with asyncio.timeout(120):
                while await reader.readline() != b"event: gap\n":
                    assert not reader.at_eof()
            writer.close()
            await until(lambda: node.stream.listener_count == 0)

    asyncio.run(work())
