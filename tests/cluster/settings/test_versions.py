"""Versions of the pushed configuration are complete, typed and bounded, and each step can be repeated."""

from __future__ import annotations

import json
from dataclasses import replace
from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.cluster.settings.versions import (
    EMPTY_VERSION,
    MAX_STORED_BYTES,
    MAX_STORED_VERSIONS,
    ConfigCheckResult,
    ConfigVersion,
    UsedVersion,
    decode_version,
    diff_versions,
    encode_version,
    find_rollback_target,
    find_versions_to_prune,
    have_same_config_content,
    list_node_config_layers,
    replace_config_text,
)
from garrison.config.pushed import MAX_BYTES
from garrison.core.errors import PeerError
from garrison.core.rpc import decode

decode_checked = partial(decode, target_type=ConfigCheckResult)
decode_taken = partial(decode, target_type=UsedVersion)


def version(number: int, text: str = "", back_to: int | None = None, **nodes: str) -> ConfigVersion:
    return ConfigVersion(
        number=number, text=text or f"<v{number}/>", nodes=nodes, who="root@m1", at=1.5, back_to=back_to
    )


texts = st.text(st.characters(exclude_categories=["Cs"]), max_size=30)


@given(
    number=st.integers(1, 10**9 - 1),
    text=texts,
    nodes=st.dictionaries(texts, texts, max_size=3),
    back_to=st.none() | st.integers(0, 10**9 - 1),
)
def test_config_version_round_trips_through_encode_and_decode(
    number: int, text: str, nodes: dict[str, str], back_to: int | None
) -> None:
    sent = ConfigVersion(
        number=number, text=text, nodes=nodes, who="a@b", at=2.0, message="m", back_to=back_to
    )
    assert decode_version(f"{number:06d}", encode_version(sent)) == sent


GOOD = json.loads(encode_version(version(1)))


@pytest.mark.parametrize(
    "wrong",
    [
        b"", b"[]", b"[" * 9000, b"7",
        *(
            json.dumps({**GOOD, **change}).encode()
            for change in (
                {"text": 7}, {"text": "x" * (MAX_BYTES + 1)}, {"who": None}, {"who": "x" * 301}, {"at": "1"},
                {"at": True}, {"at": float("nan")}, {"at": float("inf")}, {"nodes": []}, {"nodes": {"w": 1}},
                {"nodes": {str(n): "" for n in range(101)}}, {"back_to": -1}, {"back_to": True},
                {"message": "x" * 501},
            )
        ),
    ],
)  # fmt: skip
def test_decoding_a_malformed_config_version_raises_peer_error(wrong: bytes) -> None:
    with pytest.raises(PeerError):
        decode_version("000001", wrong)


@pytest.mark.parametrize("key", ["", "x", "0", "-1", "1" * 10, "١"])
def test_decoding_a_config_version_stored_under_a_malformed_key_raises_peer_error(key: str) -> None:
    with pytest.raises(PeerError):
        decode_version(key, encode_version(version(1)))


@given(st.binary(max_size=60))
def test_arbitrary_response_bytes_are_decoded_or_raise_peer_error(data: bytes) -> None:
    for read in (decode_checked, decode_taken):
        try:
            read(data)
        except PeerError:
            continue


def test_valid_node_response_is_decoded_and_wrong_field_types_are_rejected() -> None:
    assert decode_taken(b'{"number": 3}') == UsedVersion(number=3)
    for wrong in (b'{"number": true}', b'{"number": -1}', b'{"number": 1, "refused": 1}', b"{}"):
        with pytest.raises(PeerError):
            decode_taken(wrong)
    for wrong in (b"{}", b'{"faults": "x", "needs_restart": []}', b'{"faults": [1], "needs_restart": []}'):
        with pytest.raises(PeerError):
            decode_checked(wrong)
    with pytest.raises(PeerError):
        decode_checked(json.dumps({"faults": ["x"] * 51, "needs_restart": []}).encode())


def test_config_version_layers_per_node_overrides_on_top_of_the_shared_config() -> None:
    base = replace_config_text(version(1, "<all/>"), "<own/>", ["w1", "w2"])
    assert base.text == "<all/>" and dict(base.nodes) == {"w1": "<own/>", "w2": "<own/>"}
    assert [layer.text for layer in list_node_config_layers(base, "w1")] == ["<all/>", "<own/>"]
    assert [layer.text for layer in list_node_config_layers(base, "m1")] == ["<all/>"]
    assert list_node_config_layers(replace(base, number=4), "w1")[1].origin == "pushed v4 for w1"
    left = replace_config_text(base, "", ["w1"])
    assert dict(left.nodes) == {"w2": "<own/>"}
    assert replace_config_text(left, "<new/>", []).nodes == left.nodes


def test_a_second_config_rollback_targets_the_same_version_as_the_first() -> None:
    versions = [version(2, "<b/>"), version(1, "<a/>")]
    assert find_rollback_target(versions) == 1
    versions = [version(3, "<a/>", back_to=1), *versions]
    assert find_rollback_target(versions) == 1 and have_same_config_content(versions[0], versions[2])
    assert find_rollback_target([version(4, "<c/>"), *versions]) == 3
    assert find_rollback_target([version(1)]) == 0 and find_rollback_target([]) == 0
    assert find_rollback_target([version(5, back_to=0), version(4)]) == 0


def test_oldest_config_versions_are_pruned_beyond_the_count_or_total_size_limit() -> None:
    many = [version(number) for number in range(MAX_STORED_VERSIONS + 5, 0, -1)]
    assert [each.number for each in find_versions_to_prune(many)] == [5, 4, 3, 2, 1]
    large = [version(number, "x" * MAX_BYTES) for number in range(150, 0, -1)]
    kept = len(large) - len(find_versions_to_prune(large))
    assert 2 < kept <= MAX_STORED_BYTES // MAX_BYTES
    assert find_versions_to_prune(large[:2]) == []


def test_the_diff_of_two_config_versions_has_a_section_for_each_per_node_override() -> None:
    text = diff_versions(EMPTY_VERSION, version(1, "<a/>", w1="<b/>"))
    assert "--- nothing\n+++ version 1\n" in text and "+<a/>" in text
    assert "+++ version 1 for w1" in text and "+<b/>" in text
    assert diff_versions(version(1, "<a/>"), version(2, "<a/>")) == ""
