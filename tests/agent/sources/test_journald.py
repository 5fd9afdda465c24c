"""The systemd journal as a log source, with recorded output of journalctl 252."""

from __future__ import annotations

import asyncio
import json
import re
from dataclasses import replace
from datetime import UTC
from pathlib import Path

import pytest

from garrison.agent.sources.journald import JournaldFilter, decode_entry, format_syslog_line
from garrison.agent.sources.journald_source import NO_JOURNALCTL_ERROR, JournaldSource
from garrison.config.model import JournaldFilterConfig, LocalfileConfig
from garrison.config.sections.log_pattern import BadPattern
from tests.agent.sources.test_collector import Rig
from tests.support.wait import until

SSH = (
    '{"SYSLOG_PID":"912","__CURSOR":"s=e38b800922ab47d58925f34d17a7e024;i=1;b=00112233445566778899aabbccddeeff;m=f4240;'
    't=6463ce426e400;x=719d504083363173","_BOOT_ID":"00112233445566778899aabbccddeeff","_PID":"912",'
    '"SYSLOG_IDENTIFIER":"sshd-session","_SYSTEMD_UNIT":"ssh.service","_COMM":"sshd-session",'
    '"__MONOTONIC_TIMESTAMP":"1000000","_HOSTNAME":"web01",'
    '"MESSAGE":"Failed password for root from 203.0.113.9 port 5 ssh2","__REALTIME_TIMESTAMP":"1766077200000000",'
    '"PRIORITY":"6"}'
)
KERNEL = (
    '{"__MONOTONIC_TIMESTAMP":"2000000","__REALTIME_TIMESTAMP":"1766077201000000","SYSLOG_IDENTIFIER":"kernel",'
    '"_BOOT_ID":"00112233445566778899aabbccddeeff","__CURSOR":"s=e38b800922ab47d58925f34d17a7e024;i=2;'
    'b=00112233445566778899aabbccddeeff;m=1e8480;t=6463ce4362640;x=6fafec9c5fb206c9","_HOSTNAME":"web01",'
    '"_TRANSPORT":"kernel","MESSAGE":"iptables: dropped"}'
)
CURSOR = json.loads(SSH)["__CURSOR"]
LATER = json.loads(KERNEL)["__CURSOR"]
JOURNAL = LocalfileConfig(log_format="journald", location="journald")


def changed(**fields: object) -> str:
    return json.dumps(json.loads(SSH) | fields)


def text_of(line: str) -> str:
    entry = decode_entry(line.encode())
    assert entry is not None
    return format_syslog_line(entry, "here", UTC).decode()


def test_a_journal_entry_is_formatted_as_a_syslog_line() -> None:
    message = "Failed password for root from 203.0.113.9 port 5 ssh2"
    assert text_of(SSH) == f"Dec 18 17:00:00 web01 sshd-session[912]: {message}"
    assert text_of(KERNEL) == "Dec 18 17:00:01 web01 kernel: iptables: dropped"
    assert text_of(changed(MESSAGE=list(b"caf\xc3\xa9\0!"))).endswith(": café !"), "bytes, a NUL among them"
    assert text_of(changed(MESSAGE=["one", "two"])).endswith(": one"), "a field with several values"
    assert text_of(changed(MESSAGE=[list(b"\x1bone"), "two"])).endswith("one"), "the first of them is binary"
    assert " a_b[912]: " in text_of(changed(SYSLOG_IDENTIFIER="a\nb")), "no program makes a line of its own"
    assert text_of(changed(SYSLOG_IDENTIFIER=None, _HOSTNAME=None)).startswith("Dec 18 17:00:00 here sshd-s")


@pytest.mark.parametrize(
    "line", ["", "-- No entries --", "[]", "7", changed(__CURSOR="--file=/etc/shadow x"), changed(__REALTIME_TIMESTAMP="x")]
)  # fmt: skip
def test_an_invalid_journalctl_output_line_decodes_to_none(line: str) -> None:
    assert decode_entry(line.encode()) is None


def test_a_journal_filter_accepts_a_matching_field_or_a_missing_field_with_ignore_if_missing() -> None:
    ssh, kernel = (decode_entry(line.encode()) for line in (SSH, KERNEL))
    assert ssh is not None and kernel is not None
    unit = JournaldFilterConfig(field="_SYSTEMD_UNIT", pattern="^ssh")
    assert JournaldFilter(unit).accepts_entry(ssh) and not JournaldFilter(unit).accepts_entry(kernel)
    assert JournaldFilter(replace(unit, ignore_if_missing=True)).accepts_entry(kernel)
    assert not JournaldFilter(replace(unit, pattern="^cron")).accepts_entry(ssh)
    with pytest.raises(BadPattern):
        JournaldFilter(replace(unit, pattern="("))


class AuditLog:
    """A replacement for `journalctl`, which prints recorded entries and saves its arguments."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.entries, self._asked = folder / "entries", folder / "asked"
        self.entries.write_text(SSH + "\n")
        program = folder / "journalctl"
        program.write_text(f'#!/bin/sh\necho "$*" >> {self._asked}\nexec tail -n +1 -f {self.entries}\n')
        program.chmod(0o755)
        monkeypatch.setenv("PATH", f"{folder}:/usr/bin:/bin")

    def add(self, *lines: str) -> None:
        with self.entries.open("a") as file:
            file.writelines(f"{line}\n" for line in lines)

    @property
    def asked(self) -> list[str]:
        return self._asked.read_text().splitlines()


async def lines(rig: Rig, count: int) -> list[str]:
    """The first `count` lines that were sent."""

    def are_there() -> bool:
        rig.rounds()
        return len(rig.lines) >= count

    await until(are_there)
    return rig.lines


def test_the_journal_is_followed_and_resumed_at_the_saved_position(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def work() -> None:
        journal = AuditLog(tmp_path, monkeypatch)
        rig = Rig(replace(JOURNAL, only_future_events=False))
        (first,) = await lines(rig, 1)
        assert first.endswith("sshd-session[912]: Failed password for root from 203.0.113.9 port 5 ssh2")
        assert rig.sent[0].startswith(b"1:journald:") and rig.collector.count_sources() == 1
        assert rig.collector.journal.cursor == CURSOR
        rig.is_connected = False
        journal.add(KERNEL)
        rig.rounds()
        assert rig.collector.journal.cursor == CURSOR, "not sent"
        rig.end()
        again = JournaldSource(rig.deps, rig.collector.journal.cursor)
        again.configure([JOURNAL])
        again.read_events(0.0, 0)
        await until(lambda: len(journal.asked) == 2)
        again.close()
        assert "--merge" in journal.asked[1] and journal.asked[1].endswith(
            f"--no-tail --after-cursor={CURSOR}"
        )

    asyncio.run(work())


def test_journal_entries_written_before_the_agent_starts_are_not_sent(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def work() -> None:
        journal = AuditLog(tmp_path, monkeypatch)
        rig = Rig(JOURNAL)
        await until(lambda: rig.rounds() or rig.collector.journal.cursor == CURSOR)
        journal.add(changed(MESSAGE="new"))
        assert re.fullmatch(r".*: new", *await lines(rig, 1))
        rig.end()

    asyncio.run(work())


def test_a_journal_entry_matching_several_localfile_blocks_is_sent_once(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def work() -> None:
        journal = AuditLog(tmp_path, monkeypatch)
        ssh = JournaldFilterConfig(field="_SYSTEMD_UNIT", pattern="^ssh")
        all_of_it = replace(JOURNAL, only_future_events=False)
        rig = Rig(replace(all_of_it, filters=(ssh,)), replace(all_of_it, restrict=("for root",)))
        journal.add(KERNEL, changed(MESSAGE="the last"))
        found = await lines(rig, 2)
        assert [line.partition(": ")[2][:8] for line in found] == ["Failed p", "the last"]
        rig.end()

    asyncio.run(work())


def test_a_missing_journalctl_is_logged(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("PATH", str(tmp_path))
    rig = Rig(JOURNAL)
    rig.rounds()
    rig.rounds(30)
    assert [line.text for line in rig.told] == [NO_JOURNALCTL_ERROR] and rig.collector.count_sources() == 0
