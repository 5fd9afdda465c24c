"""Tests the plan of a synchronization round, and the list of paths that may be shared."""

from __future__ import annotations

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.coordination.table_id import TableCopy, TableId
from garrison.core.errors import PeerError
from garrison.filesync.manifest import (
    DeleteFile,
    PublishFile,
    SharedItem,
    WithdrawFile,
    WriteFile,
    decode_last_synced_state,
    decode_manifest_entry,
    encode_last_synced_state,
    plan_sync_steps,
    shared_file_kind,
)
from garrison.filesync.versions import ChangeStamp, FileVersion, encode_version

OLD = SharedItem(digest="a" * 64, size=1)
NEW = SharedItem(digest="b" * 64, size=2)
PATH = "etc/rules/local_rules.xml"


def trees(
    base: SharedItem | None, local: SharedItem | None, truth: SharedItem | None
) -> list[dict[str, SharedItem]]:
    return [{PATH: item} if item else {} for item in (base, local, truth)]


CASES = [
    # base, local, truth, master's step, everybody else's step
    (OLD, OLD, OLD, None, None),
    (None, NEW, None, PublishFile(PATH), DeleteFile(PATH, edited=True)),
    (OLD, NEW, OLD, PublishFile(PATH), WriteFile(PATH, OLD, edited=True)),
    (OLD, None, OLD, WithdrawFile(PATH), WriteFile(PATH, OLD, edited=True)),
    (OLD, OLD, NEW, WriteFile(PATH, NEW, edited=False), WriteFile(PATH, NEW, edited=False)),
    (OLD, OLD, None, DeleteFile(PATH, edited=False), DeleteFile(PATH, edited=False)),
    (None, None, NEW, WriteFile(PATH, NEW, edited=False), WriteFile(PATH, NEW, edited=False)),
    (None, OLD, NEW, WriteFile(PATH, NEW, edited=False), WriteFile(PATH, NEW, edited=False)),
    (OLD, None, None, None, None),
]


@pytest.mark.parametrize(("base", "local", "truth", "on_master", "elsewhere"), CASES)
def test_the_sync_action_is_chosen_by_comparing_last_synced_local_and_cluster_file_versions(
    base, local, truth, on_master, elsewhere
) -> None:
    for is_master, step in ((True, on_master), (False, elsewhere)):
        steps = plan_sync_steps(*trees(base, local, truth), is_master=is_master, is_complete=True)
        assert steps == ([] if step is None else [step])


FIRST_CASES = [
    # base, local, truth, master's step, everybody else's step while no master has published its whole tree
    (None, NEW, None, PublishFile(PATH), None),
    (OLD, OLD, None, PublishFile(PATH), None),
    (OLD, None, None, None, None),
    (OLD, None, OLD, WriteFile(PATH, OLD, edited=False), WriteFile(PATH, OLD, edited=False)),
    (OLD, OLD, NEW, PublishFile(PATH), WriteFile(PATH, NEW, edited=False)),
    (None, OLD, NEW, WriteFile(PATH, NEW, edited=False), WriteFile(PATH, NEW, edited=False)),
]


@pytest.mark.parametrize(("base", "local", "truth", "on_master", "elsewhere"), FIRST_CASES)
def test_no_local_file_is_deleted_while_the_cluster_file_manifest_is_incomplete(
    base, local, truth, on_master, elsewhere
) -> None:
    for is_master, step in ((True, on_master), (False, elsewhere)):
        steps = plan_sync_steps(*trees(base, local, truth), is_master=is_master, is_complete=False)
        assert steps == ([] if step is None else [step])


@pytest.mark.parametrize(
    ("path", "kind"),
    [
        ("etc/shared/default/agent.conf", "groups"),
        ("etc/shared/ar.conf", "groups"),
        ("etc/shared/web/sub/inner file.txt", "groups"),
        ("etc/rules/local_rules.xml", "rules"),
        ("etc/decoders/local_decoder.xml", "decoders"),
        ("etc/lists/amazon/aws-eventnames", "lists"),
        ("etc/authd.pass", "password"),
        ("etc/ossec.conf", None),
        ("etc/client.keys", None),
        ("etc/sslmanager.key", None),
        ("etc/shared/../ossec.conf", None),
        ("etc/shared/default/../../client.keys", None),
        ("etc/shared/./x", None),
        ("etc/shared//x", None),
        ("etc/shared/default/", None),
        ("/etc/shared/default/agent.conf", None),
        ("etc/shared/default/.hidden", None),
        ("etc/shared/default/merged.mg", None),
        ("etc/shared/default/a\x00b", None),
        ("etc/shared/default/a\nb", None),
        ("etc/shared/default/" + "x" * 500, None),
        ("etc/lists/audit-keys.cdb", None),
        ("ETC/shared/default/agent.conf", None),
        ("etc/shared\\default\\agent.conf", None),
        ("", None),
    ],
)
def test_only_allowlisted_paths_are_synchronized(path: str, kind: str | None) -> None:
    assert shared_file_kind(path) == kind


@given(st.text())
def test_accepted_shared_paths_never_contain_path_traversal(rest: str) -> None:
    path = "etc/shared/" + rest
    if shared_file_kind(path) is not None:
        assert all(part not in ("", ".", "..") and not part.startswith(".") for part in path.split("/"))
        assert "\x00" not in path and "\\" not in path


@given(st.binary(max_size=200))
def test_arbitrary_manifest_entry_is_decoded_or_raises_peer_error(value: bytes) -> None:
    try:
        item = decode_manifest_entry(value)
    except PeerError:
        return
    assert decode_manifest_entry(encode_version(FileVersion(item=item, stamp=ChangeStamp()))) == item


@pytest.mark.parametrize(
    "value",
    [b"", b"[]", b"{}", b'{"digest": 1, "size": 1}', b'{"digest": "aa", "size": 1}']
    + [
        b'{"digest": "' + b"a" * 64 + b'", "size": ' + size + b"}"
        for size in (b"-1", b"true", b'"1"', b"1e9", b"99999999999")
    ],
)
def test_manifest_entries_with_out_of_range_values_are_rejected(value: bytes) -> None:
    with pytest.raises(PeerError):
        decode_manifest_entry(value)


def test_the_saved_last_sync_state_decodes_unchanged_or_as_empty_if_it_is_corrupt() -> None:
    tree = {PATH: OLD, "etc/authd.pass": NEW}
    for copy in (TableCopy(), TableCopy(TableId(id="a" * 32, positions={"b" * 32: 4}, restored_at=2), 7)):
        assert decode_last_synced_state(encode_last_synced_state(tree, copy)) == (tree, copy)
    assert decode_last_synced_state(b'{"table": ["5f0c", 0]}') == ({}, TableCopy(TableId(id="5f0c"))), (
        "as 0.3.0 wrote it"
    )
    assert decode_last_synced_state(b'{"etc/rules/x": ') == ({}, TableCopy())
    assert decode_last_synced_state(b"[1]") == ({}, TableCopy())
    assert decode_last_synced_state(b'{"etc/client.keys": ["' + b"a" * 64 + b'", 1]}') == ({}, TableCopy())
