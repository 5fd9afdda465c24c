"""Which former contents of a file are kept, and that their entries are read with care."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.core.errors import PeerError
from garrison.filesync.manifest import SharedItem
from garrison.filesync.versions import (
    MAX_DELETED_FILES,
    MAX_VERSIONS_PER_FILE,
    ChangeStamp,
    FileVersion,
    append_version,
    decode_version,
    decode_versions,
    encode_version,
    encode_versions,
    find_deleted_files_to_forget,
)

MIB = 1 << 20


def version(number: int, size: int = 1) -> FileVersion:
    return FileVersion(
        item=SharedItem(digest=f"{number:064x}", size=size),
        stamp=ChangeStamp(at=number, who="ann", node="m1"),
    )


def test_the_newest_versions_are_kept_within_count_and_size_limits() -> None:
    kept: tuple[FileVersion, ...] = ()
    for number in range(MAX_VERSIONS_PER_FILE + 5):
        kept = append_version(kept, version(number))
    assert [each.stamp.at for each in kept] == list(range(5, MAX_VERSIONS_PER_FILE + 5))
    kept = append_version(kept, version(90, 30 * MIB))
    kept = append_version(kept, version(91, 30 * MIB))
    kept = append_version(kept, version(92, 30 * MIB))
    assert [each.stamp.at for each in kept] == [91, 92]


def test_the_version_history_of_the_oldest_deleted_files_is_pruned_beyond_the_limit() -> None:
    every = {f"etc/rules/{number}.xml": (version(number),) for number in range(MAX_DELETED_FILES + 3)}
    assert find_deleted_files_to_forget(every, ["etc/rules/0.xml"]) == ["etc/rules/2.xml", "etc/rules/1.xml"]


def test_encoded_file_version_entries_decode_unchanged() -> None:
    both = (version(1), version(2))
    assert decode_versions(encode_versions(both)) == both
    assert decode_version(encode_version(both[0])) == both[0]
    bare = decode_version(b'{"digest": "%s", "size": 3}' % (b"a" * 64))
    assert bare.stamp == ChangeStamp()


@given(st.binary(max_size=200))
def test_arbitrary_version_list_entry_is_decoded_or_raises_peer_error(value: bytes) -> None:
    try:
        found = decode_versions(value)
    except PeerError:
        return
    assert decode_versions(encode_versions(found)) == found


@pytest.mark.parametrize(
    "more", ['"at": "now"', '"at": true', '"who": 7', '"node": "%s"' % ("n" * 129), '"at": NaN']
)
def test_a_file_version_with_a_malformed_author_or_timestamp_raises_peer_error(more: str) -> None:
    with pytest.raises(PeerError):
        decode_version(f'{{"digest": "{"a" * 64}", "size": 3, {more}}}'.encode())
