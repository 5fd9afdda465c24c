"""Requests and replies are encoded and decoded; anything else is refused."""

from __future__ import annotations

import zlib

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.core.errors import PeerError
from garrison.history.search.messages import (
    MAX_DEPTH,
    CountedAlerts,
    FindAlerts,
    FoundAlerts,
    Hit,
    SearchFailure,
    decode_reply,
    decode_request,
    encode_reply,
    encode_request,
)
from garrison.query.syntax import AndCondition, Clause, Condition
from tests.history.search.written import wanted

CLAUSE = Clause(field="data.srcip", op="=", value="1")


def nested(depth: int) -> Condition:
    found: Condition = CLAUSE
    for _ in range(depth - 1):
        found = AndCondition(parts=(found,))
    return found


def test_encoded_search_requests_and_replies_decode_unchanged() -> None:
    agents = tuple(f"{number:03d}" for number in range(100_000))
    request = FindAlerts(filter=wanted(where=nested(MAX_DEPTH), readable=agents), want=3, within_s=1)
    data = encode_request(request)
    assert decode_request(data) == request and len(data) < 500_000
    found = FoundAlerts(reached=1.0, damaged=0, matched=1, hits=(Hit(1, 0, "1.0", b"\xff"),))
    assert decode_reply(encode_reply(found), FoundAlerts) == found


def packed(values: object) -> bytes:
    return zlib.compress(msgspec.msgpack.encode(values))


GOOD = msgspec.to_builtins(FindAlerts(filter=wanted(), want=3, within_s=1))


@pytest.mark.parametrize(
    "change",
    [
        {"unknown": 1},
        {"want": 0},
        {"want": 10**9},
        {"want": 501},
        {"within_s": 10**9},
        {"type": "other"},
        {"filter": {**GOOD["filter"], "leaves_out": "x"}},
        {"filter": {**GOOD["filter"], "since": "x"}},
        {"filter": {**GOOD["filter"], "where": {"type": "clause", "field": 'a"b', "op": "=", "value": "x"}}},
        {"filter": {**GOOD["filter"], "where": {"type": "clause", "field": "a", "op": "LIKE", "value": "x"}}},
        {"filter": {**GOOD["filter"], "where": msgspec.to_builtins(nested(MAX_DEPTH + 1))}},
        {"filter": {**GOOD["filter"], "where": msgspec.to_builtins(nested(400))}},
    ],
)
def test_search_request_with_unknown_fields_or_invalid_values_is_rejected(change: dict[str, object]) -> None:
    assert decode_request(packed(GOOD))
    with pytest.raises(PeerError):
        decode_request(packed({**GOOD, **change}))


def test_a_decompression_bomb_is_refused() -> None:
    with pytest.raises(PeerError):
        decode_request(zlib.compress(b"\0" * (64 << 20)))


@given(st.binary(max_size=200))
def test_decoding_arbitrary_bytes_as_a_request_or_reply_raises_peer_error(data: bytes) -> None:
    for decode in (decode_request, lambda data: decode_reply(data, FoundAlerts)):
        with pytest.raises(PeerError):
            decode(data)


def test_decoding_a_failure_reply_or_a_reply_of_the_wrong_type_raises_peer_error() -> None:
    with pytest.raises(PeerError, match="too much"):
        decode_reply(encode_reply(SearchFailure(reason="too much")), FoundAlerts)
    with pytest.raises(PeerError):
        decode_reply(encode_reply(FoundAlerts(reached=1.0, damaged=0, matched=0, hits=())), CountedAlerts)
