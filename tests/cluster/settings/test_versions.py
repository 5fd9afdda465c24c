"""Versions of the pushed configuration are complete, typed and bounded, and each step can be repeated."""

from __future__ import annotations

import json
from dataclasses import replace
from functools import partial

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.cluster.settings.versions import (
    MAX_KEPT,
    MAX_KEPT_BYTES,
    NOTHING,
    ConfigCheckResult,
    ConfigVersion,
    UsedVersion,
    decode_version,
    diff_versions,
    encode_version,
    has_same_texts,
    layers_for,
    rollback_target,
    versions_to_prune,
    with_text,
)
from garrison.config.pushed import MAX_BYTES
from garrison.core.errors import PeerError
from garrison.core.rpc import decode

decode_checked = partial(decode, kind=ConfigCheckResult)
decode_taken = partial(decode, kind=UsedVersion)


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
def test_versions_round_trip(number: int, text: str, nodes: dict[str, str], back_to: int | None) -> None:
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
def test_malformed_version_entries_are_refused(wrong: bytes) -> None:
    with pytest.raises(PeerError):
        decode_version("000001", wrong)


@pytest.mark.parametrize("key", ["", "x", "0", "-1", "1" * 10, "١"])
def test_malformed_version_keys_are_refused(key: str) -> None:
    with pytest.raises(PeerError):
        decode_version(key, encode_version(version(1)))


@given(st.binary(max_size=60))
def test_any_answer_is_a_value_or_refused(data: bytes) -> None:
    for read in (decode_checked, decode_taken):
        try:
            read(data)
        except PeerError:
            continue


def test_a_response_is_decoded_into_its_type() -> None:
    assert decode_taken(b'{"number": 3}') == UsedVersion(number=3)
    for wrong in (b'{"number": true}', b'{"number": -1}', b'{"number": 1, "refused": 1}', b"{}"):
        with pytest.raises(PeerError):
            decode_taken(wrong)
    for wrong in (b"{}", b'{"faults": "x", "needs_restart": []}', b'{"faults": [1], "needs_restart": []}'):
        with pytest.raises(PeerError):
            decode_checked(wrong)
    with pytest.raises(PeerError):
        decode_checked(json.dumps({"faults": ["x"] * 51, "needs_restart": []}).encode())


def test_a_version_can_have_separate_texts_for_single_nodes() -> None:
    base = with_text(version(1, "<all/>"), "<own/>", ["w1", "w2"])
    assert base.text == "<all/>" and dict(base.nodes) == {"w1": "<own/>", "w2": "<own/>"}
    assert [layer.text for layer in layers_for(base, "w1")] == ["<all/>", "<own/>"]
    assert [layer.text for layer in layers_for(base, "m1")] == ["<all/>"]
    assert layers_for(replace(base, number=4), "w1")[1].origin == "pushed v4 for w1"
    left = with_text(base, "", ["w1"])
    assert dict(left.nodes) == {"w2": "<own/>"}
    assert with_text(left, "<new/>", []).nodes == left.nodes


def test_a_repeated_rollback_selects_the_same_version() -> None:
    versions = [version(2, "<b/>"), version(1, "<a/>")]
    assert rollback_target(versions) == 1
    versions = [version(3, "<a/>", back_to=1), *versions]
    assert rollback_target(versions) == 1 and has_same_texts(versions[0], versions[2])
    assert rollback_target([version(4, "<c/>"), *versions]) == 3
    assert rollback_target([version(1)]) == 0 and rollback_target([]) == 0
    assert rollback_target([version(5, back_to=0), version(4)]) == 0


def test_history_is_bounded_in_number_and_size() -> None:
    many = [version(number) for number in range(MAX_KEPT + 5, 0, -1)]
    assert [each.number for each in versions_to_prune(many)] == [5, 4, 3, 2, 1]
    large = [version(number, "x" * MAX_BYTES) for number in range(150, 0, -1)]
    kept = len(large) - len(versions_to_prune(large))
    assert 2 < kept <= MAX_KEPT_BYTES // MAX_BYTES
    assert versions_to_prune(large[:2]) == []


def test_a_diff_of_versions_has_a_section_for_each_node() -> None:
    text = diff_versions(NOTHING, version(1, "<a/>", w1="<b/>"))
    assert "--- nothing\n+++ version 1\n" in text and "+<a/>" in text
    assert "+++ version 1 for w1" in text and "+<b/>" in text
    assert diff_versions(version(1, "<a/>"), version(2, "<a/>")) == ""
