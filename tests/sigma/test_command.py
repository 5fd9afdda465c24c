"""`garrison sigma` on files: stable ids, and wrong input that changes nothing."""

from __future__ import annotations

import io
import json
from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.cli.sigma.set_files import SigmaSetFiles, read_rules
from tests.sigma.lab import rule, uuid_of


def write(folder: Path, title: str, word: str = "knock", source: str = "product: linux") -> str:
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{title}.yml").write_text(rule(f"[{word}]", source, title))
    return str(folder / f"{title}.yml")


def ids(path: Path) -> dict[str, int]:
    return {each.title: each.id for each in read_rules(path)[0].values()}


def test_convert_adds_rules_and_keeps_their_ids(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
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


def test_the_tools_for_rules_show_sigma_rules(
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
def test_a_damaged_file_is_named(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], name: str, text: str
) -> None:
    fields = tmp_path / "fields.json"
    fields.write_text("{}")
    (tmp_path / name).write_text(text)
    assert (
        main(["sigma", "convert", write(tmp_path, "a"), "--out", str(tmp_path), "--fields", str(fields)]) == 2
    )
    assert name in capsys.readouterr().err and (tmp_path / name).read_text() == text


def test_missing_rules_and_a_second_command_change_nothing(tmp_path: Path) -> None:
    convert = ["sigma", "convert", "--out", str(tmp_path)]
    assert main([*convert, str(tmp_path)]) == main([*convert, str(tmp_path / "absent.yml")]) == 2
    with SigmaSetFiles(tmp_path, "other").locked():
        assert main([*convert, write(tmp_path, "a")]) == 2
    assert [path.name for path in tmp_path.iterdir()] == ["a.yml"]
