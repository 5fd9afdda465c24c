"""The evidence of an alert: its first line, its answers, its diff and its links."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any

import pytest

from garrison.console.alerts.evidence import Evidence, build_evidence, list_sigma_rule_ids
from garrison.console.entities import TextPiece, list_readings, split_text
from tests.console.alerts import samples


def text_of(pieces: Iterable[TextPiece]) -> str:
    """Return the text, with brackets around each link."""
    return "".join(f"[{piece.text}]" if piece.is_entity else piece.text for piece in pieces)


def facts_of(evidence: Evidence) -> dict[str, str]:
    facts = [*filter(None, [evidence.lead]), *evidence.who, *evidence.what, *evidence.where]
    return {fact.title: text_of(fact.pieces) for fact in facts}


@pytest.mark.parametrize(
    ("alert", "lead", "expected"),
    [
        (samples.SYSMON, "Command line", {"User": r"[CORP\ana]", "Hash": f"[{samples.SHA256.upper()}]"}),
        (samples.AUDIT, "Command line", {"Command line": "cat /etc/shadow", "Acting user": "[ana]"}),
        (samples.LOGIN, None, {"Source address": "[203.0.113.9]", "Host": "[gate]", "Agent": "[web-7]"}),
        (samples.WEB, "Request", {"Request": "GET /../../etc/passwd", "HTTP status": "404"}),
        (
            samples.CLOUD,
            "Action",
            {"User": "[deploy]", "Source address": "[2001:db8::7]", "Target": "[admin]"},
        ),
        (samples.FILE, "File", {"File": "[/etc/passwd]", "Size": "1210 → 1241", "Program": "/usr/bin/vi"}),
    ],
)
def test_each_kind_of_alert_begins_with_its_main_fact(
    alert: dict[str, Any], lead: str | None, expected: dict[str, str]
) -> None:
    evidence = build_evidence(alert)
    assert (evidence.lead and evidence.lead.title) == lead and evidence.is_log_first is (lead is None)
    assert expected.items() <= facts_of(evidence).items()


def test_a_windows_value_is_shown_as_the_api_gives_it() -> None:
    share = {"data": {"win": {"eventdata": {"commandLine": r"dir \\files\new"}}}}
    assert facts_of(build_evidence(share))["Command line"] == r"dir \\files\new"
    command = facts_of(build_evidence(samples.SYSMON))["Command line"]
    assert command.startswith(r'"C:\Windows\System32') and command.endswith("//[203.0.113.9]/a.ps1')\" 2>&1")


def test_a_reversed_file_name_shows_its_direction_mark() -> None:
    assert facts_of(build_evidence({"data": {"command": "a\u202egnp.exe"}})) == {
        "Command line": "a<U+202E>gnp.exe"
    }


def test_a_command_line_with_a_missing_argument_gives_way_to_the_log() -> None:
    alert = {"full_log": "type=EXECVE", "data": {"audit": {"execve": {"argc": "3", "a0": "sh", "a1": "-c"}}}}
    assert build_evidence(alert).is_log_first


def test_the_change_of_a_file_becomes_removed_and_added_lines() -> None:
    diff = build_evidence(samples.FILE).diff
    assert [line.kind for line in diff] == ["place", "removed", "added", "added"]
    assert [text_of(diff[index].pieces) for index in (0, 3)] == ["18", "toor:x:0:0::/root:/bin/sh"]


def test_sigma_notes_appear_only_for_the_same_rule() -> None:
    assert list_sigma_rule_ids(samples.ALL) == ["300002", "300007"]
    same, other = build_evidence(
        samples.SYSMON, dict.fromkeys(("300002", "300007"), samples.SIGMA_RULE)
    ).sigma
    assert same.false_positives == samples.SIGMA_RULE["false_positives"] and "from memory" in same.explanation
    assert (other.explanation, other.false_positives) == ("", None)


@pytest.mark.parametrize(
    "alert",
    [
        {},
        {"id": "7.1", "is_cut": True},
        {"rule": "none", "agent": [], "data": "text", "timestamp": 7, "syscheck": {"diff": {"a": 1}}},
        {"rule": {"level": "x", "mitre": {"id": "T1", "technique": 7}, "groups": {"a": 1}, "sigma": [7, {}]}},
        {
            "data": {
                "a": {"b": {"c": {"d": {"e": {"f": 1}}}}},
                "": "x",
                "url": [{"x": 1}, 2],
                "audit": {"execve": 7},
            }
        },
    ],
)
def test_an_alert_of_any_shape_has_evidence(alert: dict[str, Any]) -> None:
    assert build_evidence(alert).json.startswith("{")


def test_long_values_are_cut_and_further_fields_are_announced() -> None:
    evidence = build_evidence(
        {"full_log": "x" * 70_000, "data": {str(number): "y" * 999 for number in range(101)}}
    )
    assert len(evidence.log) < 17_000 and len(evidence.json) < 17_000 and evidence.has_more_fields
    assert len(evidence.fields) == 100 and text_of(evidence.fields[0].pieces) == "y" * 300 + " …"


@pytest.mark.parametrize(
    "text",
    [
        "from [10.0.0.7]:22 and [fe80::1] at 08:15:30.",
        "Chrome/120.0.0.0 1.2.3.4.5 999.1.1.1 aa:bb:cc:dd:ee:ff",
        f"sum=[{'a' * 40}] id={'a' * 41}",
    ],
)
def test_only_real_addresses_and_hashes_in_a_text_become_links(text: str) -> None:
    assert text_of(split_text(text.replace("[", "").replace("]", ""))) == text


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("203.0.113[.]9:443", [("address", "203.0.113.9")]),
        ("::ffff:10.0.0.7", [("address", "10.0.0.7")]),
        ("[2001:DB8:0::7]:22", [("address", "2001:db8::7")]),
        ("10.1.2.3/8", [("network", "10.0.0.0/8")]),
        (f"SHA256={samples.SHA256.upper()}", [("hash", samples.SHA256)]),
        (r"C:\Temp\a.exe", [("file", r"C:\Temp\a.exe")]),
        (r"CORP\ana", [("user", r"CORP\ana")]),
        ("backup", [("host", "backup"), ("user", "backup")]),
    ],
)
def test_the_form_of_a_searched_text_decides_its_kinds(text: str, expected: list[tuple[str, str]]) -> None:
    assert list_readings(text) == expected
