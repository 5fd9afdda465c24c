"""Removed rules and new silences become audit events, once in the cluster."""

from __future__ import annotations

import hashlib
from dataclasses import replace
from pathlib import Path

import pytest

from garrison.analysis.compile import compile_program
from garrison.analysis.program import Program
from garrison.analysis.source import Source, SourceFile
from garrison.pipeline.ruleset_audit import RulesetAudit
from tests.analysis.lab import child, rule
from tests.support.audit import AuditLab
from tests.support.clock import FakeClock
from tests.support.played import played

PATH = "etc/rules/site.xml"
ROOT = rule(1, "<category>syslog</category>", 'level="0" noalert="1"')
PARENT = rule(100001, "<match>door</match>", 'level="5"')
CHILD = child(100002, "<match>open</match>", 'level="9"', parent="100001")


def silence(text: str) -> str:
    return child(119000, f"<match>{text}</match><options>no_log</options>", 'level="1"', parent="100001")


def load(*rules: str, path: str = PATH) -> tuple[Program, Source]:
    text = f'<group name="site,">{ROOT}{"".join(rules)}</group>'.encode()
    source = Source(rules=(SourceFile(path=path, text=text),))
    return compile_program(source), source


async def start(folder: Path, lab: AuditLab, *rules: str, masters: list[bool]) -> RulesetAudit:
    async def wait_until_written() -> None:
        pass

    audit = RulesetAudit(
        folder / "audited.json", lab.recorder, FakeClock(), lambda: masters[-1], wait_until_written
    )
    audit.note_first_ruleset(*load(*rules))
    await audit.report_changes_at_start()
    return audit


def take_changes(lab: AuditLab) -> list[tuple[str, str]]:
    return [(event["action"], event["target"]) for event in lab.take()]


@played
async def test_a_removed_parent_gives_one_event_with_its_children_and_its_author(tmp_path: Path) -> None:
    lab = AuditLab()
    audit = await start(tmp_path, lab, PARENT, CHILD, masters=[True])
    program, source = load(CHILD)
    audit.note_author(PATH, hashlib.sha256(source.rules[0].text).hexdigest(), "api:ana")
    for _ in range(2):
        await audit.review_ruleset(program, source, "files")
    (event,) = lab.take()
    assert (event["target"], event["srcuser"], event["files"]) == ("100001, 100002", "ana", PATH)


@played
async def test_new_and_widened_silences_and_muted_rules_are_reported(tmp_path: Path) -> None:
    lab = AuditLab()
    audit = await start(tmp_path, lab, PARENT, masters=[True])
    muted = rule(100001, "<match>door</match>", 'level="0" overwrite="yes"')
    for added in (silence("door 2"), silence("door"), "", muted):
        await audit.review_ruleset(*load(PARENT, added), "files")
    assert take_changes(lab) == [*[("silence added", "119000")] * 2, ("rules removed", "100001")]


@played
async def test_a_worker_reports_only_its_own_changes_and_those_of_its_time_as_master(tmp_path: Path) -> None:
    lab, masters = AuditLab(), [True]
    audit = await start(tmp_path, lab, PARENT, CHILD, masters=masters)
    audit.note_shared_change()
    masters.append(False)
    await audit.review_ruleset(*load(PARENT), "files")
    await audit.review_ruleset(*load(PARENT, silence("door")), "files")
    await audit.review_ruleset(*load(), "own configuration")
    assert take_changes(lab) == [("rules removed", "100002"), ("rules removed", "100001")]


@played
async def test_a_change_while_the_node_was_stopped_is_reported_at_one_start(tmp_path: Path) -> None:
    lab = AuditLab()
    for rules in ((PARENT, CHILD), (PARENT,), (PARENT,)):
        await start(tmp_path, lab, *rules, masters=[False])
    assert take_changes(lab) == [("rules removed", "100002")]


@played
async def test_a_worker_reports_a_change_of_its_own_files_unless_it_was_pushed(tmp_path: Path) -> None:
    lab, path = AuditLab(), "ruleset/rules/own.xml"
    audit = await start(tmp_path, lab, PARENT, CHILD, masters=[False])
    await audit.review_ruleset(*load(PARENT, CHILD, path=path), "files")
    await audit.review_ruleset(*load(PARENT, path=path), "files")
    await audit.review_ruleset(*load(path=path), "pushed configuration")
    assert take_changes(lab) == [("rules removed", "100002")]


@played
async def test_a_quiet_rule_that_an_overwrite_widens_is_a_new_silence(tmp_path: Path) -> None:
    lab = AuditLab()
    audit = await start(tmp_path, lab, PARENT, silence("door 2"), masters=[True])
    wider = silence("door").replace('level="1"', 'level="1" overwrite="yes"')
    await audit.review_ruleset(*load(PARENT, silence("door 2"), wider), "files")
    assert take_changes(lab) == [("silence added", "119000")]


@played
async def test_a_list_that_appears_changes_or_goes_is_reported(tmp_path: Path) -> None:
    lab, (program, source) = AuditLab(), load(PARENT)
    audit = await start(tmp_path, lab, PARENT, masters=[True])
    for lists in ({"etc/lists/bad": b"a:"}, {"etc/lists/bad": b"a:"}, {"etc/lists/bad": b""}, {}):
        await audit.review_ruleset(program, replace(source, lists=lists), "files")
    assert take_changes(lab) == [("lists changed", "etc/lists/bad")] * 3


@played
async def test_a_saved_inventory_that_is_no_text_is_named_and_does_not_stop_the_start(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    await start(tmp_path, AuditLab(), PARENT, masters=[True])
    path = tmp_path / "audited.json"
    path.write_bytes(path.read_bytes().replace(PATH.encode(), b"\xcb\xcb"))
    await start(tmp_path, AuditLab(), PARENT, masters=[True])
    assert f"are not reported: {path}" in caplog.text
