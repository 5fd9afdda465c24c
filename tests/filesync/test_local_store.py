"""Links in the shared folders, and files that cannot be shared."""

from __future__ import annotations

import os
import tempfile
from pathlib import Path

import pytest

from garrison.core.errors import StoreError
from garrison.filesync.local_store import (
    LinkTarget,
    LocalStore,
    find_reason_not_to_share_symlink,
    parse_mount_types,
)

GROUP = "etc/shared/web"


@pytest.fixture
def home(tmp_path: Path) -> Path:
    (tmp_path / GROUP).mkdir(parents=True)
    (tmp_path / "etc/rules").mkdir()
    return tmp_path


def test_symlinks_within_the_folder_are_read_and_outside_or_broken_ones_are_rejected(home: Path) -> None:
    group = home / GROUP
    (group / "..data").mkdir()
    (group / "..data/agent.conf").write_text("<agent_config/>")
    (group / "agent.conf").symlink_to("..data/agent.conf")
    (group / "same").symlink_to("..data")
    (home / "etc/shared/copy").symlink_to("web")
    (home / "etc/authd.secret").write_text("secret")
    for name, target in {
        "passwd": "/etc/passwd",
        "secret": "../../authd.secret",
        "environ": "/proc/self/environ",
        "gone": "nothing",
        "itself": "itself",
        "above": "..",
        "etc": "/etc",
    }.items():
        (group / name).symlink_to(target)
    disk = LocalStore(home)
    tree = disk.scan_files()
    assert tree.keys() == {
        f"{GROUP}/agent.conf",
        f"{GROUP}/same/agent.conf",
        "etc/shared/copy/agent.conf",
        "etc/shared/copy/same/agent.conf",
    }
    refused = {
        path.removeprefix(f"{GROUP}/"): why for path, why in disk.excluded_files.items() if GROUP in path
    }
    assert refused["passwd"] == "it is a link to /etc/passwd, outside its folder"
    assert refused["etc"] == "it is a link to /etc, outside its folder"
    assert "outside its folder" in refused["secret"] and "outside its folder" in refused["environ"]
    assert refused["gone"] == "it is a link to a file that is not there"
    assert "Too many levels" in refused["itself"]
    assert refused["above"] == "it is a link to a folder that holds it"
    with pytest.raises(StoreError, match="outside its folder"):
        disk.read(f"{GROUP}/passwd")


def test_a_symlink_to_a_file_on_a_separately_mounted_volume_is_included_in_the_scan(home: Path) -> None:
    """As a ConfigMap that is mounted beside the home. Shared memory is a file system of its own on every Linux."""
    with tempfile.TemporaryDirectory(dir="/dev/shm") as volume:
        (Path(volume) / "agent.conf").write_text("<agent_config/>")
        (home / GROUP / "agent.conf").symlink_to(f"{volume}/agent.conf")
        (home / "etc/shared/db").symlink_to(volume)
        (home / "etc/authd.pass").symlink_to(f"{volume}/agent.conf")
        disk = LocalStore(home)
        assert disk.scan_files().keys() == {
            f"{GROUP}/agent.conf",
            "etc/shared/db/agent.conf",
            "etc/authd.pass",
        }
        assert disk.excluded_files == {}


def test_existing_symlinks_are_neither_replaced_nor_written_through(home: Path) -> None:
    group, disk = home / GROUP, LocalStore(home)
    (group / "real.conf").write_text("mine")
    (group / "agent.conf").symlink_to("real.conf")
    (home / "etc/shared/copy").symlink_to("web")
    for path in (f"{GROUP}/agent.conf", "etc/shared/copy/real.conf"):
        with pytest.raises(StoreError, match="is a link, which only an operator changes"):
            disk.write(path, b"other")
        with pytest.raises(StoreError, match="is a link, which only an operator changes"):
            disk.delete(path)
    assert not disk.create_if_absent(f"{GROUP}/agent.conf", b"template")
    assert (group / "agent.conf").is_symlink() and (group / "real.conf").read_text() == "mine"


def test_a_non_regular_file_is_skipped_and_reported(home: Path) -> None:
    os.mkfifo(home / GROUP / "pipe")
    (home / GROUP / "x.swp").write_text("an editor's")
    (home / GROUP / ".hidden").write_text("nobody's")
    disk = LocalStore(home)
    assert disk.scan_files() == {}
    assert disk.excluded_files == {f"{GROUP}/pipe": "it is not a regular file"}


HOST_MOUNTS = frozenset({1, 2})


@pytest.mark.parametrize(
    ("target", "why"),
    [
        (LinkTarget(path="/home/etc/shared/web/x", mount=2, kind="ext4", is_by_operator=False), ""),
        (LinkTarget(path="/config/x", mount=7, kind="tmpfs", is_by_operator=True), ""),
        (
            LinkTarget(path="/config/x", mount=7, kind="tmpfs", is_by_operator=False),
            "it is a link to /config/x that neither root nor the manager's user placed",
        ),
        (
            LinkTarget(path="/home/etc/shared-not", mount=2, kind="ext4", is_by_operator=True),
            "it is a link to /home/etc/shared-not, outside its folder",
        ),
        (
            LinkTarget(path="/etc/shadow", mount=1, kind="overlay", is_by_operator=True),
            "it is a link to /etc/shadow, outside its folder",
        ),
        (
            LinkTarget(path="/proc/1/environ", mount=9, kind="proc", is_by_operator=True),
            "it is a link to /proc/1/environ, outside its folder",
        ),
    ],
)
def test_a_symlink_is_allowed_only_if_it_targets_its_own_folder_or_a_mounted_data_volume(
    target: LinkTarget, why: str
) -> None:
    assert find_reason_not_to_share_symlink(target, "/home/etc/shared", HOST_MOUNTS) == why


def test_the_mount_table_is_parsed_into_filesystem_types() -> None:
    text = "24 1 0:22 / /proc rw,nosuid shared:5 - proc proc rw\n31 1 8:1 / / rw - ext4 /dev/a\\040b rw\n"
    assert parse_mount_types(text) == {24: "proc", 31: "ext4"}


@pytest.mark.parametrize("kind", ["rules", "decoders", "lists"])
def test_a_folder_of_the_ruleset_outlives_its_last_file_until_a_file_takes_its_name(
    home: Path, kind: str
) -> None:
    store = LocalStore(home)
    store.write(f"etc/{kind}/team/deep/a.xml", b"a")
    with pytest.raises(StoreError):
        store.write(f"etc/{kind}/team", b"b")
    store.delete(f"etc/{kind}/team/deep/a.xml")
    assert list((home / f"etc/{kind}/team/deep").iterdir()) == []
    store.write(f"etc/{kind}/team", b"b")
    assert store.read(f"etc/{kind}/team") == b"b"
