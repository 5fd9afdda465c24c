"""Selection and order of ruleset files, and the faults of missing and unreadable ones."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from garrison.analysis import ruleset_reader
from garrison.analysis.ruleset_reader import load_ruleset, load_ruleset_from_folder
from garrison.config.model import AlertsConfig, FolderConfig, RulesetConfig
from garrison.core.errors import RuleError


def lay(root: Path, *names: str) -> None:
    for name in names:
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(name)


def rules_of(root: Path, **config: object) -> list[str]:
    source = load_ruleset(RulesetConfig(**config), AlertsConfig(), root)  # type: ignore[arg-type]
    return [file.path for file in source.rules]


def test_rule_files_are_sorted_by_file_name_across_all_folders(tmp_path: Path) -> None:
    lay(
        tmp_path,
        "ruleset/rules/0010-b.xml",
        "ruleset/rules/0100-a.xml",
        "etc/rules/0001-x.xml",
        "etc/rules/local.xml",
    )
    lay(
        tmp_path,
        "etc/rules/Upper.xml",
        "etc/rules/notes.txt",
        "etc/rules/sub/0000.xml",
        "etc/rules/.hidden.xml",
    )
    folders = (FolderConfig(path="ruleset/rules"), FolderConfig(path="etc/rules"))
    assert rules_of(tmp_path, rule_dirs=folders) == [
        "etc/rules/0001-x.xml",
        "ruleset/rules/0010-b.xml",
        "ruleset/rules/0100-a.xml",
        "etc/rules/Upper.xml",
        "etc/rules/local.xml",
    ]


def test_default_rule_and_decoder_folders_are_loaded_if_none_are_configured(tmp_path: Path) -> None:
    lay(tmp_path, "ruleset/rules/a.xml", "ruleset/decoders/b.xml", "etc/rules/c.xml")
    source = load_ruleset(RulesetConfig(), AlertsConfig(), tmp_path)
    assert [file.path for file in source.rules] == ["ruleset/rules/a.xml"]
    assert [file.path for file in source.decoders] == ["ruleset/decoders/b.xml"]


def test_files_listed_in_rule_include_are_loaded_and_a_missing_file_gives_a_warning(tmp_path: Path) -> None:
    """A bare name means a stock file of its kind, with any configured folders. Each file is read once."""
    lay(tmp_path, "ruleset/rules/a.xml", "ruleset/decoders/d.xml", "etc/rules/a.xml", "etc/rules/b.xml")
    config = RulesetConfig(
        rule_dirs=(FolderConfig(path="etc/rules"),),
        decoder_dirs=(FolderConfig(path="etc/decoders"),),
        rule_include=("a.xml", "etc/rules/b.xml", "missing.xml"),
        decoder_include=("d.xml",),
        rule_exclude=("b.xml",),
    )
    source = load_ruleset(config, AlertsConfig(), tmp_path)
    assert [file.path for file in source.rules] == [
        "ruleset/rules/a.xml",
        "etc/rules/a.xml",
        "etc/rules/b.xml",
    ]
    assert [file.path for file in source.decoders] == ["ruleset/decoders/d.xml"]
    assert [str(fault) for fault in source.faults] == [
        "ruleset/rules/missing.xml: warning: No such file or directory; a readable file"
    ]


@pytest.mark.parametrize(
    ("excluded", "left"),
    [
        ("a.xml", ["etc/rules/b.xml"]),
        ("etc/rules/a.xml", ["etc/rules/b.xml"]),
        ("rules/a.xml", ["etc/rules/a.xml", "etc/rules/b.xml"]),
    ],
)
def test_excluded_files_are_not_loaded(tmp_path: Path, excluded: str, left: list[str]) -> None:
    lay(tmp_path, "etc/rules/a.xml", "etc/rules/b.xml")
    folders = (FolderConfig(path="etc/rules"), FolderConfig(path="etc/nowhere"))
    assert rules_of(tmp_path, rule_dirs=folders, rule_exclude=(excluded,)) == left


def test_the_rule_dir_pattern_loads_only_files_whose_path_matches_the_regex(tmp_path: Path) -> None:
    lay(tmp_path, "etc/rules/a.xml", "etc/rules/axml", "etc/rules/a.xml.bak", "etc/rules/site-b.conf")
    assert rules_of(tmp_path, rule_dirs=(FolderConfig(path="etc/rules"),)) == ["etc/rules/a.xml"]
    site = FolderConfig(path="etc/rules", pattern="^etc/rules/site-")
    assert rules_of(tmp_path, rule_dirs=(site,)) == ["etc/rules/site-b.conf"]
    source = load_ruleset(
        RulesetConfig(rule_dirs=(FolderConfig(path="etc/rules", pattern="("),)), AlertsConfig(), tmp_path
    )
    assert [fault.is_warning for fault in source.faults] == [False]


def test_configured_cdb_lists_are_loaded_and_a_missing_list_gives_a_warning(tmp_path: Path) -> None:
    lay(tmp_path, "etc/lists/a", "ruleset/rules/bare", "etc/lists/b")
    config = RulesetConfig(lists=("etc/lists/a.cdb", "bare", "etc/lists/b.cdb.old", "etc/lists/gone"))
    source = load_ruleset(config, AlertsConfig(), tmp_path)
    assert dict(source.lists) == {
        "etc/lists/a": b"etc/lists/a",
        "bare": b"ruleset/rules/bare",
        "ruleset/rules/bare": b"ruleset/rules/bare",
        "etc/lists/b": b"etc/lists/b",
    }
    assert [fault.is_warning for fault in source.faults] == [True]


def test_a_non_regular_file_is_skipped_without_blocking(tmp_path: Path) -> None:
    (tmp_path / "etc").mkdir()
    os.mkfifo(tmp_path / "etc/pipe.xml")
    source = load_ruleset(RulesetConfig(rule_include=("etc/pipe.xml",)), AlertsConfig(), tmp_path)
    assert [str(fault) for fault in source.faults] == [
        "etc/pipe.xml: warning: not a regular file; a readable file"
    ]


def test_an_oversized_file_is_an_error_and_is_not_truncated(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ruleset_reader, "MAX_FILE_BYTES", 10)
    lay(tmp_path, "etc/rules/a.xml")
    source = load_ruleset(
        RulesetConfig(rule_dirs=(FolderConfig(path="etc/rules"),)), AlertsConfig(), tmp_path
    )
    assert [str(fault) for fault in source.faults] == [
        "etc/rules/a.xml: error: the file is too large; at most 10 bytes"
    ]


def test_ruleset_json_selects_the_rule_files_lists_and_alert_thresholds_of_a_folder(tmp_path: Path) -> None:
    lay(
        tmp_path,
        "decoders/d.xml",
        "mine/b.xml",
        "mine/a.xml",
        "rules/c.xml",
        "lists/l",
        "lists/l.cdb",
        "lists/.x",
    )
    assert [file.path for file in load_ruleset_from_folder(tmp_path).rules] == [str(tmp_path / "rules/c.xml")]
    assert list(load_ruleset_from_folder(tmp_path).lists) == ["etc/lists/l"]
    (tmp_path / "ruleset.json").write_text(
        '{"rule_dirs": ["mine", "rules"], "rule_exclude": ["a.xml"], "lists": {"etc/lists/z": "lists/l"}, '
        '"log_alert_level": 5, "email_alert_level": 9}'
    )
    source = load_ruleset_from_folder(tmp_path)
    assert [Path(file.path).name for file in source.rules] == ["b.xml", "c.xml"]
    assert dict(source.lists) == {"etc/lists/z": b"lists/l"}
    assert (source.thresholds.log_alert_level, source.thresholds.email_alert_level) == (5, 9)


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("{", "not JSON"),
        ("[]", "not an object"),
        ('{"lists": []}', "lists is []"),
        ('{"rule_dirs": "rules"}', "rule_dirs is 'rules'"),
        ('{"log_alert_level": "3"}', "log_alert_level is '3'"),
        ('{"log_alert_level": true}', "log_alert_level is True"),
        ('{"email_alert_level": 99}', "email_alert_level is 99"),
    ],
)
def test_an_invalid_ruleset_json_file_is_rejected(tmp_path: Path, text: str, found: str) -> None:
    (tmp_path / "ruleset.json").write_text(text)
    with pytest.raises(RuleError) as error:
        load_ruleset_from_folder(tmp_path)
    assert error.value.faults[0].found.startswith(found)
