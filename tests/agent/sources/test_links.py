"""The agent follows a link to a log only if root or the owner of its target made it."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from garrison.agent.integrity.watched_paths import WatchedPaths
from garrison.agent.sources.links import ForeignLink, open_log_file
from garrison.config.sections.scans import DirectoryConfig, SyscheckConfig
from tests.agent.sources.test_collector import Rig, append, plain, restarted

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can give files to other users")

ROOT, ANNA, BEN = 0, 1001, 1002


def link(path: Path, target: Path | str, owner: int) -> None:
    path.unlink(missing_ok=True)
    path.symlink_to(target)
    os.lchown(path, owner, -1)


@pytest.mark.parametrize("location", ["file.log", "f*.log", "folder/a.log", "outer.log"])
@pytest.mark.parametrize(("maker", "owner"), [(ROOT, ANNA), (ANNA, ANNA), (ANNA, ROOT), (ANNA, BEN)])
def test_each_link_in_the_path_is_judged(tmp_path: Path, location: str, maker: int, owner: int) -> None:
    log = tmp_path / "real/a.log"
    log.parent.mkdir()
    log.touch()
    for path in (log, log.parent):
        os.chown(path, owner, -1)
    link(tmp_path / "file.log", "real/../real/a.log", maker)
    link(tmp_path / "folder", f"{log.parent}/", maker)
    link(tmp_path / "outer.log", "folder/a.log", ROOT)
    rig = Rig(plain(tmp_path / location))
    rig.rounds()
    append(log, "line")
    rig.rounds(100)
    refusals = [line.text for line in rig.told if line.is_loss]
    if maker in (ROOT, owner):
        assert (rig.lines, refusals, rig.collector.list_unread_sources()) == (["line"], [], [])
    else:
        assert not rig.lines and rig.collector.list_unread_sources()
        assert len(refusals) == 1 and f"belongs to user {maker}" in refusals[0]
    rig.end()


def test_a_foreign_link_leads_to_no_rotated_file_after_a_restart(tmp_path: Path) -> None:
    log = tmp_path / "app.log"
    append(log, "old")

    def rotate() -> None:
        append(log, "one")
        os.utime(log.rename(tmp_path / "app.log.2"), (1, 1))
        for suffix in ("", ".1"):
            append(tmp_path / f"other{suffix}", "private")
            link(tmp_path / f"app.log{suffix}", f"other{suffix}", ANNA)

    assert restarted(Rig(plain(log)), plain(log), rotate).lines == ["one"]


def test_a_link_that_is_swapped_after_its_check_is_not_followed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log, fstat = tmp_path / "app.log", os.fstat
    log.touch()
    (tmp_path / "other").touch()

    def swap(descriptor: int) -> os.stat_result:
        if os.path.samestat(status := fstat(descriptor), log.lstat()):
            link(log, "other", ANNA)
        return status

    monkeypatch.setattr(os, "fstat", swap)
    with pytest.raises(OSError, match="symbolic links"):
        open_log_file(str(log))
    with pytest.raises(ForeignLink):
        open_log_file(str(log))


def test_a_loop_ends_and_the_root_of_a_process_is_followed(tmp_path: Path) -> None:
    link(tmp_path / "loop", "loop", ROOT)
    with pytest.raises(OSError, match="symbolic links"):
        open_log_file(str(tmp_path / "loop"))
    with os.fdopen(open_log_file(f"/proc/self/root{__file__}")) as file:
        assert file.read() == Path(__file__).read_text()


def test_a_users_link_does_not_lead_through_the_root_of_a_process(tmp_path: Path) -> None:
    (log := tmp_path / "own.log").touch()
    os.chown(log, ANNA, -1)
    link(tmp_path / "a.log", f"/proc/self/root{log}", ANNA)
    with pytest.raises(ForeignLink, match="files of a process"):
        open_log_file(str(tmp_path / "a.log"))


def watch(path: Path, *, follows: bool) -> WatchedPaths:
    directory = DirectoryConfig(path=str(path), follow_symbolic_link=follows, report_changes=True)
    return WatchedPaths(SyscheckConfig(directories=(directory,), skipped=frozenset()), lambda folder: None)


@pytest.mark.parametrize(("path", "follows"), [("folder", True), ("f*/a", True), ("folder/a", False)])
@pytest.mark.parametrize(("maker", "owner"), [(ROOT, ANNA), (ANNA, ANNA), (ANNA, ROOT)])
def test_file_integrity_judges_the_links_of_its_paths(
    tmp_path: Path, path: str, follows: bool, maker: int, owner: int
) -> None:
    (tmp_path / "real").mkdir()
    (tmp_path / "real/a").touch()
    os.chown(tmp_path / "real", owner, -1)
    link(tmp_path / "folder", "real", maker)
    paths = watch(tmp_path / path, follows=follows)
    names = [Path(name).name for name, file in paths.walk(list(paths.roots)) if file]
    assert (names, len(paths.refused)) == ((["a"], 0) if maker in (ROOT, owner) else ([], 1))


def test_file_integrity_reads_no_target_that_appears_behind_a_foreign_link(tmp_path: Path) -> None:
    link(tmp_path / "folder", "real", ANNA)
    paths = watch(tmp_path / "folder/a", follows=True)
    (tmp_path / "real").mkdir()
    (tmp_path / "real/a").touch()
    assert [type(result) for _, result in paths.walk(list(paths.roots))] == [ForeignLink]
