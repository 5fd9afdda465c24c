"""Every rule of the starter ruleset against logs that it must answer and logs that it must leave alone.

A line of `samples/*.jsonl`: `logs` are sent in order to a fresh analyzer (`[8, "... {n}"]` is eight logs, numbered),
one each `every_s` seconds, from `location`, on the queue of a module where `queue` names one. A log that is an object
is sent as its JSON, or as the Windows event of `windows_events`. The last one's answer is compared with `rule`, `level`, `decoder` and
`fields`. `not` names the rules for which this is the near miss. `product` and `version` feed docs/ruleset.md;
`origin` is `recorded` for lines of the real program (with another address), and `written` for all others.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from garrison.alerts.attack import load_attack_table
from garrison.ruleset import FOLDER
from tests.ruleset.running import judge_all
from tests.ruleset.windows_events import build_message, convert_to_4688
from tests.support.starter import starter_program

SAMPLES = Path(__file__).parent / "samples"


def samples() -> Iterator[Any]:
    for path in sorted(SAMPLES.glob("*.jsonl")):
        for number, line in enumerate(path.read_text("utf-8").splitlines(), start=1):
            sample = json.loads(line)
            yield pytest.param(sample, id=f"{path.stem}:{number}:{sample['rule']}")


def expanded(sample: dict[str, Any]) -> list[tuple[bytes, bytes]]:
    place = sample.get("location", "/var/log/x")
    messages = []
    for log in sample["logs"]:
        times, text = log if isinstance(log, list) else (1, log)
        if not isinstance(text, str):
            text = build_message(text) if "windows" in text else json.dumps(text)
        for n in range(times):
            messages.append(tuple(part.replace("{n}", str(n)).encode() for part in (place, text)))
    return messages


@pytest.mark.parametrize("sample", list(samples()))
def test_each_sample_log_matches_its_expected_rule_of_the_bundled_ruleset(sample: dict[str, Any]) -> None:
    compare(sample, expanded(sample))


@pytest.mark.parametrize("end", [b"\r", b" ", b"\t", b" \t\r"])
def test_trailing_whitespace_in_a_log_does_not_change_the_matched_rule(end: bytes) -> None:
    """Collectors keep the CR of files from Windows, and many programs write a blank behind their last word."""
    for param in samples():
        sample = param.values[0]
        if "queue" not in sample:
            compare(sample, [(place, text + end) for place, text in expanded(sample)])


@pytest.mark.parametrize(
    "form",
    [
        b"2026-11-25T10:00:00.123456+00:00 gate %s[9]: %s",
        b"2026-11-25T10:00:00.123Z gate.example.org %s[9]: %s",
        b"2026-11-25T10:00:00+0000 gate %s[9]: %s",
        b"<38>1 2026-11-25T10:00:00Z gate.example.org %s 9 - -  %s",
        b"Nov 25 10:00:00 %s[9]: %s",
        b"Nov 5 10:00:00 gate %s[9]: %s",
        b"2026-11-25T10:00:00.123456+01:00 gate %s 9 - -  %s",
    ],
)
def test_syslog_header_format_does_not_change_the_matched_rule(form: bytes) -> None:
    usual = re.compile(rb"(?:Nov 25 10:00:00 gate|\S{32} localhost) (?!CEF)([\w/-]+)(?:\[\d+\])?: (.*)")
    compared = 0
    for param in samples():
        (place, text), *more = expanded(param.values[0])
        if not more and (found := usual.fullmatch(text)):
            compare(param.values[0], [(place, form % found.groups())])
            compared += 1
    assert compared > 200


@pytest.mark.parametrize("topic", ["auditd", "databases", "mail", "pam", "servers", "services", "vpn", "web"])
def test_ipv4_mapped_ipv6_address_is_decoded_as_a_plain_ipv4_srcip(topic: str) -> None:
    """Programs write such a client as `::ffff:203.0.113.9`. Searches, lists and firewalls need the plain form."""
    compared = 0
    for param in samples():
        sample = param.values[0]
        if param.id.startswith(topic) and sample.get("fields", {}).get("srcip") == "203.0.113.9":
            place, text = expanded(sample)[-1]
            (verdict,) = judge_all([(place, text.replace(b"203.0.113.9", b"::ffff:203.0.113.9"))])
            assert verdict.event.static.get("srcip") == b"203.0.113.9", text
            compared += 1
    assert compared


def test_each_rule_for_a_new_process_also_holds_for_event_4688() -> None:
    compared = 0
    for param in samples():
        sample = param.values[0]
        logs = [log for log in sample["logs"] if isinstance(log, dict) and log.get("windows") == "Sysmon/1"]
        if logs == sample["logs"] and not any(
            {"OriginalFileName", "ParentCommandLine"} & set(log) for log in logs
        ):
            compare(sample, expanded(sample | {"logs": list(map(convert_to_4688, logs))}))
            compared += 1
    assert compared > 100


def compare(sample: dict[str, Any], messages: list[tuple[bytes, bytes]]) -> None:
    verdict = judge_all(messages, sample.get("every_s", 1.0), sample.get("queue", "1"))[-1]
    event = verdict.event
    assert (verdict.rule.id if verdict.rule else None, verdict.level) == (sample["rule"], sample["level"]), (
        messages[-1]
    )
    assert verdict.rule is None or verdict.rule.id not in sample["not"]
    assert (event.decoder.name.decode() if event.decoder else None) == sample["decoder"]
    found = {name: text.decode() for name, text in event.static.items()}
    found |= {name.decode(): text.decode() for name, text in reversed(event.dynamic)}
    expected = sample.get("fields", {})
    assert {name: found.get(name) for name in expected} == expected
    assert b"$(" not in verdict.description


@pytest.mark.parametrize("rule_id", [200123, 200124, 200653, 200656, 204207, 204902, 207000, 207002])
def test_a_rule_for_many_values_stays_quiet_if_fewer_values_repeat(rule_id: int) -> None:
    sample = next(param.values[0] for param in samples() if param.values[0]["rule"] == rule_id)
    messages = expanded(sample)
    for repeated in (messages[:2] * len(messages), messages[:-1] * 2, [messages[0]] * 20 + [messages[1]]):
        # At the pace of a slow sample, no count of plain failures answers first.
        verdicts = judge_all(repeated, sample.get("every_s", 1.0) / 2, sample.get("queue", "1"))
        assert rule_id not in [verdict.rule.id for verdict in verdicts if verdict.rule]


def test_every_rule_has_a_matching_and_a_non_matching_sample_log() -> None:
    answers, misses = set(), set()
    for param in samples():
        answers.add(param.values[0]["rule"])
        misses.update(param.values[0]["not"])
    rules = set()
    for path in sorted((FOLDER / "rules").glob("*.xml")):
        for head in re.findall(r"<rule ([^>]*)>", path.read_text("utf-8")):
            if 'noalert="1"' not in head:
                rules.add(int(re.findall(r'id="(\d+)"', head)[0]))
    rules -= {
        rule.info.id for rule in starter_program().rules if rule.is_intel
    }  # tests/analysis/intel has them
    assert rules - answers == set()
    assert rules - misses == set()


def test_rule_ids_are_in_the_range_of_the_starter_ruleset() -> None:
    ids = {rule.info.id for rule in starter_program().rules}
    assert len(ids) > 100
    assert all(rule_id < 10 or 200_000 <= rule_id < 210_000 for rule_id in ids)


def test_every_technique_id_used_by_rules_exists_in_the_mitre_attack_table() -> None:
    marks = [rule.info.mitre for rule in starter_program().rules if rule.info.mitre is not None]
    assert len(marks) > 100
    assert {name for mark in marks for name in load_attack_table().find_unknown_ids(mark)} == set()


def test_only_searches_and_vulnerabilities_exceed_level_12_and_level_12_attack_rules_have_a_mitre_id() -> (
    None
):
    critical_vulnerability = 203506  # it has the level of its counterpart in 4.x
    high_searches, critical_searches = (201653, 201658), (201654, 201659)  # the owner chooses the level
    assert sorted(rule.info.id for rule in starter_program().rules if rule.info.level > 12) == [
        *critical_searches,
        critical_vulnerability,
    ]
    urgent = [
        rule.info
        for rule in starter_program().rules
        if rule.info.level == 12 and rule.info.id not in high_searches
    ]
    assert all(node_info.mitre is not None or b"agent_flooding" in node_info.groups for node_info in urgent)


def test_the_ruleset_loads_without_warnings() -> None:
    assert starter_program().warnings == ()


def test_every_group_list_in_the_bundled_rule_files_ends_with_a_comma() -> None:
    for path in sorted((FOLDER / "rules").glob("*.xml")):
        text = path.read_text("utf-8")
        lists = re.findall(r'<group name="([^"]*)">', text) + re.findall(r"<group>([^<]*)</group>", text)
        assert [found for found in lists if not re.fullmatch(r"(?:[A-Za-z0-9_.-]+,)+", found)] == []


def test_every_windows_rule_that_asks_for_a_look_has_a_technique_and_names_its_ordinary_cause() -> None:
    rules = [
        rule.info for rule in starter_program().rules if b"windows" in rule.info.groups and not rule.is_silent
    ]
    assert len(rules) > 200
    assert [info.id for info in rules if info.level >= 7 and not (info.mitre and info.info)] == []
