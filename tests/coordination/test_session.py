"""Headers of the engine's messages: read as the client library reads them."""

from __future__ import annotations

import pytest
from nats.aio.client import Client

from garrison.coordination.session import EngineClient


@pytest.mark.parametrize(
    "raw",
    [
        b"",
        b"\r\n",
        b"Nats-Expected-Last-Subject-Sequence: 0\r\n\r\n",
        b"KV-Operation: DEL\r\nNats-TTL:86400\r\n\r\n",
        b"Nats-Marker-Reason: MaxAge\r\nno colon\r\nA: b: c\r\n",
        b"Text: \xff\xc3\xa4\r\n",
    ],
)
def test_custom_header_parser_gives_the_same_result_as_the_nats_library(raw: bytes) -> None:
    assert EngineClient._parse_header_lines(raw) == Client._parse_header_lines(raw)
