"""Searches and hunts find values inside the command lines of auditd and laurel."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from garrison.history.folder_store import SegmentFolder
from garrison.history.merge_store import merge_segments
from garrison.history.rehearsal.indicators import IndicatorSearch
from garrison.history.search.messages import FindAlerts
from garrison.history.search.scan import search_history
from garrison.history.text import extract_index_words
from garrison.query.checks import parse_record_query
from tests.history.search.written import NOON, alert, wanted
from tests.history.written import arrived, seal_all, spool

MD5 = "44d88612fea8a8f36de82e1278abb02f"
VALUES = ("203.0.113.9", "2001:db8::7", "files.example", MD5)
COMMAND = f"echo\t203.0.113.9 [2001:DB8:0::7]:80 http://FILES.example/{MD5}"
HEAD = "msg=audit(1795600000.123:45):"


def to_hex(text: str) -> str:
    return text.encode("utf-8", "surrogateescape").hex().upper()


LOGS = {
    "argument": f'type=EXECVE {HEAD} argc=3 a0="sh" a1="-c" a2={to_hex(COMMAND)}',
    "no UTF-8": f'type=EXECVE {HEAD} argc=2 a0="sh" a1={to_hex(chr(0xDCFF) + COMMAND)}',
    "pieces": f"type=EXECVE {HEAD} argc=2 a1_len=9 a1[0]={to_hex(COMMAND[:9])} type=EXECVE {HEAD}  a1[1]={to_hex(COMMAND[9:])}",
    "title": f"type=PROCTITLE {HEAD} proctitle={to_hex(COMMAND.replace(' ', chr(0)))}",
    "sudo": f"type=USER_CMD {HEAD} pid=7 auid=1000 msg='cwd=\"/\" cmd={to_hex(COMMAND)} res=success'",
    "laurel": json.dumps(
        {"ID": "1795600000.123:45", "EXECVE": {"ARGV": ["sh", COMMAND.replace("\t", "%09")]}}
    ),
}


@pytest.mark.parametrize("is_sealed", [False, True])
@pytest.mark.parametrize("form", LOGS)
def test_search_finds_values_in_a_command_line(tmp_path: Path, form: str, is_sealed: bool) -> None:
    neighbor = f"type=EXECVE {HEAD} argc=1 a0={to_hex('echo 203.0.113.90 2001:db8::70')}"
    spool(tmp_path, [arrived(alert(NOON, log=log.encode(), static={})) for log in (LOGS[form], neighbor)])
    if is_sealed:
        seal_all(tmp_path)
    filters: list[dict[str, Any]] = [
        {"address": "203.0.113.9"},
        {"address": "2001:db8::7"},
        {"text": "files.example"},
        {"where": parse_record_query(f"full_log~{MD5},event.decoded~{MD5}")},
    ]
    replies: list[Any] = [
        search_history(tmp_path, FindAlerts(filter=wanted(kind="events", **members), want=1))
        for members in filters
    ]
    assert [reply.matched for reply in replies] == [1, 1, 1, 1]


@pytest.mark.parametrize("is_merged", [False, True])
def test_search_finds_a_value_that_the_index_of_release_0_4_lacks(tmp_path: Path, is_merged: bool) -> None:
    folder = SegmentFolder(tmp_path, "events")
    spool(tmp_path, [arrived(alert(NOON, log=LOGS["argument"].encode()))])
    seal_all(tmp_path)
    [former] = folder.list_segments()
    folder.write_word_index(former, b" ".join(extract_index_words(LOGS["argument"].encode())))
    spool(tmp_path, [arrived(alert(NOON + 1, log=b"after the upgrade"))])
    seal_all(tmp_path)
    if is_merged:
        merge_segments(folder, sorted(folder.list_segments()))
    assert len(folder.list_segments()) == (1 if is_merged else 2)
    request = FindAlerts(filter=wanted(kind="events", text="files.example"), want=1)
    reply: Any = search_history(tmp_path, request)
    assert reply.matched == 1


@pytest.mark.parametrize("form", LOGS)
def test_hunt_finds_values_in_a_command_line(form: str) -> None:
    assert IndicatorSearch([*VALUES, "203.0.113.90"]).find_indicators(LOGS[form].encode()) == set(VALUES)
