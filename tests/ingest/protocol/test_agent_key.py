"""The core opens or refuses an envelope as the agent's Python code does."""

from __future__ import annotations

import zlib
from collections.abc import Callable
from functools import partial

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from garrison.ingest.protocol.agent_key import AgentKey
from garrison.wire.agent_message import (
    CipherMethod,
    OpenedMessage,
    OpenFailure,
    add_checksum_and_counter_header,
    decrypt_envelope,
    encrypt_envelope,
)
from garrison.wire.client_keys import KeyEntry
from garrison.wire.counters import Counters

KEY = AgentKey(KeyEntry(id="001", name="web", ip="any", key="k" * 64))
COUNTERS = Counters(9_999_999_999, 9_998)
CHANGES = st.lists(st.tuples(st.integers(0, 200), st.integers(0, 16), st.binary(max_size=16)), max_size=2)


def open_on_both_sides(envelope: bytes) -> OpenedMessage | tuple[int, bool]:
    def attempt(decrypt: Callable[[bytes], OpenedMessage]) -> OpenedMessage | tuple[int, bool]:
        try:
            return decrypt(envelope)
        except OpenFailure as failure:
            return failure.number, failure.wrong_key

    result = attempt(KEY.decrypt_envelope)
    assert result == attempt(partial(decrypt_envelope, key=KEY))
    return result


def damage(data: bytes, changes: list[tuple[int, int, bytes]]) -> bytes:
    for place, length, new in changes:
        data = data[:place] + new + data[place + length :]
    return data


def seal(stream: bytes) -> bytes:
    pad = 16 - (len(stream) + 1) % 16
    return b"#AES:" + KEY.encrypt_aes(b"!" + stream + bytes([pad]) * pad)


@settings(max_examples=300, deadline=None)
@given(st.binary(min_size=1, max_size=300), st.sampled_from(CipherMethod), CHANGES)
def test_whole_and_damaged_envelopes(message: bytes, method: CipherMethod, changes: list) -> None:
    envelope = encrypt_envelope(message, KEY, method, COUNTERS, 65_535)
    assert open_on_both_sides(envelope) == OpenedMessage(message, method, COUNTERS, 65_535)
    open_on_both_sides(damage(envelope, changes))


@settings(max_examples=300, deadline=None)
@given(st.binary(max_size=300), CHANGES, CHANGES)
def test_blocks_and_streams_that_the_owner_of_the_key_has_damaged(
    message: bytes, block_changes: list, stream_changes: list
) -> None:
    block = damage(add_checksum_and_counter_header(message, COUNTERS, 7), block_changes)
    open_on_both_sides(seal(damage(zlib.compress(block), stream_changes)))


@pytest.mark.parametrize(("size", "is_opened"), [(131_072, True), (131_073, False), (1 << 20, False)])
def test_a_block_is_inflated_only_up_to_its_limit(size: int, is_opened: bool) -> None:
    block = add_checksum_and_counter_header(b"a" * (size - 53), COUNTERS, 7)
    assert isinstance(open_on_both_sides(seal(zlib.compress(block))), OpenedMessage) == is_opened
