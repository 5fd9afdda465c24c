"""File integrity on real files, with the kernel's inotify."""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
from pathlib import Path

import pytest

from garrison.agent.integrity import audit_follower, scanner, watched_paths
from garrison.agent.integrity.audit_follower import WhodataCache
from garrison.agent.integrity.changes import build_file_row, format_normal_diff
from garrison.config.sections.scans import DirectoryConfig, SyscheckConfig
from garrison.wire import control
from tests.agent.states.lab import ScanLab, body, configured, scanning, write
from tests.agent.states.test_table import recorded
from tests.agent.test_service import ENTRY, Home
from tests.support.peers.scripted_manager import manager
from tests.support.played import played
from tests.support.wait import until


def syscheck(folder: Path, attributes: str = "", more: str = "") -> str:
    return f"<syscheck><directories {attributes}>{folder}</directories>{more}</syscheck>"


async def changes(lab: ScanLab, folder: Path, count: int = 1) -> list[str]:
    events = [each["data"] for each in await lab.take("event", count)]
    return sorted(f"{each['type']} {Path(each['path']).relative_to(folder)}" for each in events)


def test_fim_row_attributes_equal_those_of_a_wazuh_agent() -> None:
    states = [body(each)["data"]["attributes"] for each in recorded("fim-sync") if each.endswith(b'"state"}')]
    assert states and [build_file_row(each, 0).attributes for each in states] == states


@played
async def test_the_agent_syncs_fim_state_and_handles_scan_commands_from_the_manager(tmp_path: Path) -> None:
    home, file = Home(tmp_path / "home"), write(tmp_path / "w/a", "one")
    async with manager(ENTRY) as node:

        async def sees(text: str) -> None:
            await until(lambda: any(text.encode() in each for each in node.messages))

        home.configure(node.port, more=syscheck(file.parent))
        async with home.running():
            await sees("integrity_check_global")
            for text, order in (
                ("one", b'#!-fim_file dbsync no_data {"begin":"","end":"~","id":1}'),
                ("two", control.SYSCHECK_RESTART),
                ("six", b"#!-req 1 syscheck restart"),
            ):
                file.write_text(text)
                node.send(order)
                await sees(hashlib.sha256(text.encode()).hexdigest())
            node.send(b"#!-req 2 syscheck getconfig syscheck", b"#!-sca-dump:a:1")
            await sees(f'"dir":"{file.parent}"')
            await until(lambda: "sca, which is switched off" in home.told)


@played
async def test_realtime_fim_reports_file_changes_in_created_moved_and_replaced_folders(
    tmp_path: Path,
) -> None:
    top = write(tmp_path / "w/d0", "").parent
    async with scanning(tmp_path, syscheck(top, 'realtime="yes"')) as lab:
        await lab.take("scan_end")
        write(top / "d/e/a", "1")
        assert await changes(lab, top) == ["added d/e/a"]
        (top / "d").rename(top / "m")
        assert await changes(lab, top, 2) == ["added m/e/a", "deleted d/e/a"]
        (top / "m/e/a").chmod(0o4755)
        (event,) = await lab.take("event")
        assert (event["data"]["changed_attributes"], event["data"]["attributes"]["perm"]) == (
            ["permission"],
            "rwsr-xr-x",
        )
        shutil.rmtree(top)
        assert await changes(lab, top, 2) == ["deleted d0", "deleted m/e/a"]
        write(top / os.fsdecode(b"\xff"), "")
        assert await changes(lab, top) == ["added \\xff"]


@played
async def test_too_many_inotify_events_trigger_a_full_scan(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(scanner, "MAX_DIRTY_PATHS", 2)
    async with scanning(tmp_path, syscheck(tmp_path, 'realtime="yes"')) as lab:
        await lab.take("scan_end")
        for name in "abcdef":
            write(tmp_path / name, "")
        assert await changes(lab, tmp_path, 6) == [f"added {name}" for name in "abcdef"]
        assert lab.told("A full scan follows")


@played
async def test_a_scan_honors_ignore_restrict_and_recursion_level_and_follows_no_symlinks(
    tmp_path: Path,
) -> None:
    own = syscheck(
        tmp_path, 'recursion_level="1"', f'<ignore type="sregex">.log$</ignore><ignore>{tmp_path}/i</ignore>'
    )
    pushed = syscheck(tmp_path / "r*", 'restrict=".php$"')
    async with scanning(tmp_path, own, pushed) as lab:
        await lab.take("scan_end")
        for name in "a a.log i/a d/a d/e/a r/a r/s/t/a.php".split():
            write(tmp_path / name, "")
        (tmp_path / "link").symlink_to("/")
        os.mkfifo(tmp_path / "pipe")
        lab.modules.configure(
            configured(own, pushed + '<labels><label key="a">b</label></labels>')
        )  # keeps the baseline
        await lab.clock.advance(43200)
        await lab.take("scan_end")
        assert await changes(lab, tmp_path) == ["added a", "added d/a", "added link", "added r/s/t/a.php"]


@played
async def test_a_file_change_made_before_the_agent_first_connects_is_reported_with_its_diff(
    tmp_path: Path,
) -> None:
    files = [write(tmp_path / name, "a\nb\n") for name in ("open", "secret")]
    more = f"<nodiff>{files[1]}</nodiff><file_limit><entries>2</entries></file_limit>"
    async with scanning(tmp_path, syscheck(tmp_path, 'realtime="yes" report_changes="yes"', more)) as lab:
        lab.room = 0
        await lab.wait(lambda: lab.told("scan ended"))
        for each in (*files, tmp_path / "third"):
            write(each, "a\nc\n")
        assert not lab.sent
        lab.room = 1
        await lab.wait(lambda: lab.told("<file_limit> of 2"))
        assert [each["data"].get("content_changes") for each in await lab.take("event", 2)] == [
            "2c2\n< b\n---\n> c\n",
            None,
        ]


@pytest.mark.parametrize(
    ("old", "new"), [("abc", "abxc"), ("abc", "c"), ("", "ab"), ("abcdef", "axcdyzf"), ("ab", "")]
)
def test_the_fim_content_diff_equals_the_output_of_the_unix_diff_command(
    tmp_path: Path, old: str, new: str
) -> None:
    files = [
        write(tmp_path / name, "".join(f"{each}\n" for each in text))
        for name, text in (("a", old), ("b", new))
    ]
    assert (
        format_normal_diff(*map(Path.read_bytes, files))
        == subprocess.run(["diff", *files], capture_output=True, text=True).stdout
    )


def audit_records(seconds: int, name: str, inode: int) -> str:
    """Records in the kernel's form, written for this test."""
    head = f"msg=audit({seconds}.120:81):"
    return (
        f'type=SYSCALL {head} arch=c000003e syscall=257 success=yes ppid=9 pid=12 auid=1000 uid=0 gid=0 euid=0 exe="/usr/bin/vi" key="wazuh_fim"\x1dUID="root"\n'
        f'type=CWD {head} cwd="/root"\ntype=PATH {head} item=1 name={name.encode().hex().upper()} inode={inode} nametype=NORMAL\n'
    )


@pytest.mark.parametrize(
    ("old", "new", "is_author"),
    [("", "", True), ("=yes", "=no", False), ("wazuh_fim", "x", False), ("inode=5", "inode=6", False), ("(900", "(100", False), ("pid=12", "pid=", False)],
)  # fmt: skip
def test_whodata_attributes_a_change_only_to_a_recent_successful_syscall_on_the_file(
    old: str, new: str, is_author: bool
) -> None:
    authors = WhodataCache(str, str)
    for line in audit_records(900, "../a b", 5).replace(old, new).encode().split(b"\n"):
        authors.feed(line)
    assert [bool(authors.pop_whodata_for_file("/etc/a b", "5", 901)) for _ in range(2)] == [is_author, False]


@played
async def test_whodata_installs_an_audit_rule_and_reports_who_changed_the_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    write(tmp_path / "bin/auditctl", f'#!/bin/sh\necho "$@" >> {tmp_path}/calls\n').chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path / "bin"))
    monkeypatch.setattr(audit_follower, "AUDIT_LOG", log := write(tmp_path / "audit.log", ""))
    file = write(tmp_path / "w/a b", "1")
    async with scanning(tmp_path, syscheck(file.parent, 'whodata="yes"')) as lab:
        await lab.take("scan_end")
        write(log, audit_records(2**33, file.name, file.stat().st_ino)).rename(tmp_path / "audit.log.1")
        log.touch()
        write(file, "2")
        data = (await lab.take("event"))[0]["data"]
        assert (data["mode"], data["audit"]["process_name"], data["audit"]["audit_uid"]) == (
            "whodata",
            "/usr/bin/vi",
            "1000",
        )
        file.unlink()
        assert (await lab.take("event"))[0]["data"]["mode"] == "realtime"
    assert (tmp_path / "calls").read_text().splitlines() == [
        f"-{each} {file.parent} -p wa -k wazuh_fim" for each in "wW"
    ]


# Recorded from auditd 3.0.9 on Linux 6.1: the user eve runs touch "b c".
TOUCH = b"""\
type=SYSCALL msg=audit(1798170706.584:21): arch=c000003e syscall=257 success=yes exit=3 a0=ffffff9c a1=7ffd50b3ff33 a2=941 a3=1b6 items=2 ppid=177 pid=178 auid=1000 uid=1000 gid=0 euid=1000 suid=1000 fsuid=1000 egid=0 sgid=0 fsgid=0 tty=(none) ses=1 comm="touch" exe="/usr/bin/touch" subj=unconfined key="wazuh_fim"\x1dARCH=x86_64 SYSCALL=openat AUID="eve" UID="eve" GID="root" EUID="eve" SUID="eve" FSUID="eve" EGID="root" SGID="root" FSGID="root"
type=CWD msg=audit(1798170706.584:21): cwd="/srv/w"
type=PATH msg=audit(1798170706.584:21): item=0 name="/srv/w" inode=11974 dev=103:00 mode=040777 ouid=0 ogid=0 rdev=00:00 nametype=PARENT cap_fp=0 cap_fi=0 cap_fe=0 cap_fver=0 cap_frootid=0\x1dOUID="root" OGID="root"
type=PATH msg=audit(1798170706.584:21): item=1 name=622063 inode=11975 dev=103:00 mode=0100644 ouid=1000 ogid=0 rdev=00:00 nametype=CREATE cap_fp=0 cap_fi=0 cap_fe=0 cap_fver=0 cap_frootid=0\x1dOUID="eve" OGID="root"
type=PROCTITLE msg=audit(1798170706.584:21): proctitle=746F75636800622063
"""


def test_user_and_process_of_a_file_change_are_parsed_from_real_auditd_records() -> None:
    authors = WhodataCache({1000: "eve"}.get, str)
    for line in TOUCH.split(b"\n"):
        authors.feed(line)
    author = authors.pop_whodata_for_file("/srv/w/b c", "11975", 1798170707)
    assert (author["audit_name"], author["process_name"], author["cwd"]) == (
        "eve",
        "/usr/bin/touch",
        "/srv/w",
    )


def test_wildcard_expansion_terminates_in_a_symlink_loop(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(watched_paths, "MAX_EXPANDED_PATHS", 100)
    for name in ("[a]", ".b"):
        (tmp_path / name).symlink_to(tmp_path)
    broad, narrow = (DirectoryConfig(path=f"{tmp_path}{'/*' * depth}") for depth in (10, 2))
    paths = watched_paths.WatchedPaths(SyscheckConfig(directories=(broad, narrow)), lambda folder: None)
    assert paths.too_broad == [broad.path] and list(paths.roots.values()).count(narrow) == 4


async def first_scan(home: Path, own: str) -> list[str]:
    """Return the changes that a new start reports."""
    async with scanning(home, own) as lab:
        await lab.take("scan_end")
        return await changes(lab, home, 0)


@played
@pytest.mark.invariant
async def test_file_changes_during_agent_downtime_are_reported_once_after_restart(tmp_path: Path) -> None:
    own = syscheck(tmp_path / "w*")
    for name in ("w/a", "w/b", "w/same", "w2/c"):
        write(tmp_path / name, "one")
    assert await first_scan(tmp_path, own) == []
    write(tmp_path / "w/a", "two"), (tmp_path / "w/b").unlink(), write(tmp_path / "w/new", "")
    shutil.rmtree(tmp_path / "w2")
    assert await first_scan(tmp_path, own) == ["added w/new", "deleted w/b", "deleted w2/c", "modified w/a"]
    assert await first_scan(tmp_path, own) == []


@played
async def test_changing_syscheck_options_causes_no_false_file_change_events(tmp_path: Path) -> None:
    for name in ("kept/a", "kept/b", "dropped/a", "added/a"):
        write(tmp_path / name, "one")
    await first_scan(
        tmp_path, syscheck(tmp_path / "kept", 'check_md5sum="no"') + syscheck(tmp_path / "dropped")
    )
    write(tmp_path / "kept/b", "two")
    own = syscheck(tmp_path / "kept", 'check_inode="no"') + syscheck(tmp_path / "added")
    assert await first_scan(tmp_path, own) == ["modified kept/b"]


@played
async def test_a_file_change_not_sent_before_shutdown_is_reported_after_restart(tmp_path: Path) -> None:
    own, file = syscheck(tmp_path / "w", 'realtime="yes"'), write(tmp_path / "w/a", "one")
    async with scanning(tmp_path, own) as lab:
        await lab.take("integrity_check_global")
        lab.room, table = 0, lab.modules._running["syscheck"].module._table
        file.write_text("four")
        await lab.wait(lambda: table.rows[str(file)].attributes["size"] == 4)
    assert await first_scan(tmp_path, own) == ["modified w/a"]


@played
async def test_a_file_change_after_an_agent_restart_is_reported_with_its_diff(tmp_path: Path) -> None:
    own, file = syscheck(tmp_path / "w", 'report_changes="yes"'), write(tmp_path / "w/a", "one")
    await first_scan(tmp_path, own)
    async with scanning(tmp_path, own) as lab:
        await lab.take("scan_end")
        file.write_text("two")
        lab.modules.route_request(b"syscheck restart")
        assert "> two" in (await lab.take("event"))[0]["data"]["content_changes"]


@played
async def test_a_corrupt_fim_baseline_database_is_logged_and_rebuilt(tmp_path: Path) -> None:
    own, file = syscheck(tmp_path / "w"), write(tmp_path / "w/a", "one")
    write(tmp_path / "queue/fim/baseline.db", "not a database")
    async with scanning(tmp_path, own) as lab:
        await lab.take("scan_end")
        assert lab.told("the baseline is unreadable")
    file.unlink()
    assert await first_scan(tmp_path, own) == ["deleted w/a"]


@played
async def test_the_agent_notifies_the_manager_when_the_fim_file_limit_is_reached(tmp_path: Path) -> None:
    home, files = Home(tmp_path / "home"), [write(tmp_path / "w" / name, "") for name in "ab"]
    async with manager(ENTRY) as node:
        home.configure(
            node.port, more=syscheck(files[0].parent, more="<file_limit><entries>1</entries></file_limit>")
        )
        async with home.running():
            await until(
                lambda: any(b"ossec: Agent misses data: The <file_limit>" in each for each in node.messages)
            )


@pytest.mark.parametrize("more", ["", "<diff_key_files>yes</diff_key_files>"])
@played
async def test_a_changed_key_file_has_no_diff_unless_the_site_asks(tmp_path: Path, more: str) -> None:
    names = "client.keys authd.pass shadow- tls.key tls.key.old id_ed25519 ssh_host_rsa_key".split()
    public = dict.fromkeys(("id_ed25519.pub", "authorized_keys", "a.keymap"), "")
    texts = dict.fromkeys(names, "") | {"site.pem": "-----BEGIN EC PRIVATE KEY-----\n"} | public
    for name, text in texts.items():
        write(tmp_path / "w" / name, f"{text}a\n")
    async with scanning(tmp_path, syscheck(tmp_path / "w", 'report_changes="yes"', more)) as lab:
        await lab.take("scan_end")
        for name, text in texts.items():
            write(tmp_path / "w" / name, f"{text}b\n")
        await lab.clock.advance(43200)
        events = [event["data"] for event in await lab.take("event", len(texts))]
    shown = {Path(event["path"]).name for event in events if "content_changes" in event}
    assert shown == set(texts if more else public)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give a link to another user")
@pytest.mark.parametrize("follows", ["yes", "no"])
@played
async def test_the_files_behind_a_refused_link_are_not_reported_as_deleted(
    tmp_path: Path, follows: str
) -> None:
    write(tmp_path / "real/public/a", "")
    (tmp_path / "current").symlink_to("real")
    watched = syscheck(tmp_path / "current/public", f'follow_symbolic_link="{follows}"') + syscheck(
        tmp_path / "w"
    )
    async with scanning(tmp_path, watched) as lab:
        await lab.take("scan_end")
        os.lchown(tmp_path / "current", 1234, -1)
        write(tmp_path / "w/b", "")
        await lab.clock.advance(43200)
        await lab.take("scan_end")
        assert await changes(lab, tmp_path) == ["added w/b"] and lab.told("is not watched")
