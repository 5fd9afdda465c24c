"""`garrison sigma` on files: stable ids, and wrong input that changes nothing."""

from __future__ import annotations

import asyncio
import io
import json
from pathlib import Path

import pytest

from garrison.api.ruleset.store import RulesetFiles
from garrison.cli.main import main
from garrison.config.model import FolderConfig, RulesetConfig
from garrison.rule_sets.sigma_set_store import SigmaSetFiles, read_rule_set
from tests.sigma.lab import rule, uuid_of


def write(folder: Path, title: str, word: str = "knock", source: str = "product: linux") -> str:
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{title}.yml").write_text(rule(f"[{word}]", source, title))
    return str(folder / f"{title}.yml")


def ids(path: Path) -> dict[str, int]:
    return {each.title: each.id for each in read_rule_set(path)[0].values()}


def test_sigma_convert_assigns_ids_to_new_rules_and_keeps_the_ids_of_existing_rules(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    out = tmp_path / "rules"
    convert = ["sigma", "convert", "--out", str(out)]
    assert main([*convert, write(tmp_path, "c"), "--check"]) == 0 and not out.exists()
    assert main([*convert, write(tmp_path, "c")]) == main([*convert, write(tmp_path, "b")]) == 0
    (out / "sigma-ids.json").unlink()
    write(tmp_path, "a")
    write(tmp_path / ".github", "hidden")
    write(tmp_path, "bad", source="product: toaster")
    assert main([*convert, str(tmp_path), "--strict"]) == 1
    assert ids(out / "local.sigma.jsonl") == {"c": 300_000, "b": 300_001}
    assert main([*convert, str(tmp_path)]) == 1
    assert ids(out / "local.sigma.jsonl") == {"c": 300_000, "b": 300_001, "a": 300_002}
    assert "bad.yml: refused: bad: the log source toaster" in capsys.readouterr().err


def test_check_rules_and_logtest_commands_include_sigma_rules_in_their_output(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    assert main(["sigma", "convert", write(tmp_path, "a"), "--out", str(tmp_path / "rules")]) == 0
    assert main(["check-rules", str(tmp_path)]) == 0
    assert "1 rule of 1 file loaded" in capsys.readouterr().out
    monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(b"Dec 10 06:55:46 gate door: knock\n")))
    assert main(["logtest", "--ruleset", str(tmp_path)]) == 0
    assert "**Sigma rules:\n\t300000 (level 12): 'a'\n**Alert to be generated." in capsys.readouterr().err


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("sigma-ids.json", "{"),
        ("sigma-ids.json", json.dumps({"ids": {uuid_of("x"): [5], uuid_of("y"): [5]}})),
        ("local.sigma.jsonl", "{"),
        ("fields.json", '{"a": 1}'),
    ],
)
def test_convert_exits_2_and_prints_the_file_name_when_a_file_is_corrupt(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], name: str, text: str
) -> None:
    fields = tmp_path / "fields.json"
    fields.write_text("{}")
    (tmp_path / name).write_text(text)
    assert (
        main(["sigma", "convert", write(tmp_path, "a"), "--out", str(tmp_path), "--fields", str(fields)]) == 2
    )
    assert name in capsys.readouterr().err and (tmp_path / name).read_text() == text


def test_convert_exits_2_and_writes_nothing_if_input_is_missing_or_output_is_locked(tmp_path: Path) -> None:
    convert = ["sigma", "convert", "--out", str(tmp_path)]
    assert main([*convert, str(tmp_path)]) == main([*convert, str(tmp_path / "absent.yml")]) == 2
    with SigmaSetFiles(tmp_path, "other").lock_folder():
        assert main([*convert, write(tmp_path, "a")]) == 2
    assert [path.name for path in tmp_path.iterdir()] == ["a.yml"]


@pytest.fixture
def public(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return the set of a stopped node, with the rules a and b."""
    monkeypatch.setenv("GARRISON_HOME", str(tmp_path / "home"))
    assert main(["init", "manager", "--home", str(tmp_path / "home"), "--key", "0123456789abcdef" * 2]) == 0
    assert main(["sigma", "update", "--no-rehearsal", write(tmp_path, "a"), write(tmp_path, "b")]) == 0
    return tmp_path / "home/etc/rules/public.sigma.jsonl"


def test_sigma_update_replaces_the_rule_set_and_undo_toggles_between_the_last_two_versions(
    public: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    first = public.read_bytes()
    update = ["sigma", "update", "--no-rehearsal", write(tmp_path, "c"), write(tmp_path, "b", "ring")]
    capsys.readouterr()
    assert main(update) == main(update) == 0
    assert capsys.readouterr().out.splitlines() == [
        "added    300002  level 12  c",
        "changed  300001  level 12  b",
        "removed  300000  level 12  a",
        "1 added, 1 changed, 1 removed; 2 in the set",
        "The set is replaced. To go back: garrison sigma undo --name public",
        "The set stays as it is: it already has these rules.",
    ]
    assert main(["sigma", "undo"]) == 0 and public.read_bytes() == first
    assert main(["sigma", "undo"]) == 0 and ids(public) == {"b": 300_001, "c": 300_002}


def test_a_failed_sigma_update_or_undo_leaves_all_rule_files_unchanged(
    public: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    good, bad = write(tmp_path, "c"), write(tmp_path, "bad", source="product: toaster")
    public.with_suffix(".previous").write_text("damaged")
    before = {path: path.read_bytes() for path in public.parent.iterdir()}
    for words, status, text in (
        (["update", good], 2, "the rehearsal is not complete"),
        (["update", good, "--no-rehearsal", "--check"], 0, "1 added, 0 changed, 2 removed"),
        (["update", bad, "--no-rehearsal"], 2, "no rule was converted"),
        (["update", good, bad, "--no-rehearsal", "--strict"], 1, "no refused rule"),
        (["update", good, "--home", str(tmp_path)], 2, "ossec.conf"),
        (["undo", "--name", "other"], 2, "no former version"),
        (["undo"], 2, "public.sigma.previous:1"),
    ):
        assert main(["sigma", *words]) == status and text in "".join(capsys.readouterr())
        assert {path: path.read_bytes() for path in public.parent.iterdir()} == before


@pytest.mark.parametrize("option", ["--since", "--max-alerts-per-day"])
def test_update_rejects_a_negative_option_value_with_a_usage_error(
    option: str, capsys: pytest.CaptureFixture[str]
) -> None:
    with pytest.raises(SystemExit):
        main(["sigma", "update", "rules", option, "-4"])
    assert f"argument {option}:" in capsys.readouterr().err


def test_the_notes_of_a_rule_reach_the_api_although_the_set_stays_as_it_is(tmp_path: Path) -> None:
    out, file = tmp_path / "etc/rules", Path(write(tmp_path, "a"))
    convert = ["sigma", "convert", "--out", str(out), str(file)]
    assert main([*convert, write(tmp_path, "b")]) == 0
    former = (out / "local.sigma.jsonl").read_bytes()
    file.write_text(
        f"description: |\n  Finds\n  knocks.\nfalsepositives: [Unknown, Visitors]\n{file.read_text()}"
    )
    assert main(convert) == 0 and (out / "local.sigma.jsonl").read_bytes() == former
    files = RulesetFiles(tmp_path, lambda: RulesetConfig(rule_dirs=(FolderConfig(path="etc/rules"),)))
    (item,) = asyncio.run(files.list_sigma_rules({ids(out / "local.sigma.jsonl")["a"]}))
    assert (item["explanation"], item["false_positives"]) == ("Finds knocks.", ["Visitors"])
