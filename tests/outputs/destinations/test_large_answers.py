"""The outputs for brokers close the connection when an answer exceeds their limit."""

from __future__ import annotations

import socket
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.outputs.lab import OutputLab, alert

SIZE = 32 << 20


def answer(server: socket.socket, kind: str) -> None:
    with server.accept()[0] as link, link.makefile("rb") as lines:
        link.settimeout(30)
        if kind == "nats":
            link.sendall(b'INFO {"max_payload":100000,"headers":true}\r\n')
            assert b"PING\r\n" in lines
            link.sendall(b"PONG\r\n")
        lines.read(1)
        link.sendall(b"MSG a 1 %d\r\n" % SIZE if kind == "nats" else SIZE.to_bytes(4))
        link.sendall(bytes(SIZE))


@pytest.mark.parametrize(("kind", "option"), [("kafka", "topic"), ("nats", "subject")])
def test_broker_output_closes_the_connection_when_the_response_is_oversized(
    tmp_path: Path, kind: str, option: str
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as server, ThreadPoolExecutor() as threads:
        server.settimeout(30)
        sent = threads.submit(answer, server, kind)
        options = f"<server>127.0.0.1:{server.getsockname()[1]}</server><{option}>a</{option}>"
        with OutputLab(tmp_path, f"<output><type>{kind}</type>{options}</output>") as lab:
            assert lab.deliver(alert(1)).state == "failing"
        assert isinstance(sent.exception(), ConnectionError)
