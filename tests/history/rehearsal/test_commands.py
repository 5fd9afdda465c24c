"""The files and options of `garrison rehearse` and `garrison hunt`."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.cli.rehearsal.rehearse import read_ruleset_files
from tests.history.rehearsal.past import DECODERS, RULES


def test_input_files_are_mapped_to_ruleset_folders_by_their_type(tmp_path: Path) -> None:
    for name, content in {
        "new/a.xml": b"<!-- <decoder> -->" + RULES,
        "new/b.xml": DECODERS,
        "new/README.md": b"",
        "new/rules/shipped.xml": RULES,
        "new/lists/cloud/names": b"a:",
        "home/ruleset/rules/shipped.xml": b"",
    }.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_bytes(content)
    expected = ["etc/decoders/b.xml", "etc/lists/cloud/names", "etc/rules/a.xml", "ruleset/rules/shipped.xml"]
    assert (
        sorted(read_ruleset_files([tmp_path / "new", tmp_path / "new/a.xml"], tmp_path / "home")) == expected
    )


@pytest.mark.parametrize(
    ("words", "error"),
    [
        ("rehearse", "--rules or --remove"),
        ("rehearse --rules nowhere", "nowhere: no such file"),
        ("rehearse --rules .", "holds no rules"),
        ("rehearse --remove ../x", "is not in etc/rules"),
        ("hunt nowhere", "nowhere"),
        ("hunt list.txt", "list.txt:2: error: 'nonsense' is no indicator"),
        ("quiet --since yesterday", "'yesterday' is not a time"),
        ("quiet --since 1h --until 2h", "must begin before its end"),
        ("quiet", "--home"),
        ("jobs", "--home"),
    ],
)
def test_command_exits_with_status_2_and_prints_an_error_on_invalid_input(
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    words: str,
    error: str,
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("list.txt").write_text("10.0.0.1\r\nnonsense\r\n", "utf-16")
    assert main([*words.split(), "--home", "."]) == 2
    assert error in capsys.readouterr().err


def test_jobs_command_rejects_a_malformed_job_id_with_an_error_message(
    capsys: pytest.CaptureFixture[str],
) -> None:
    with pytest.raises(SystemExit, match="2"):
        main(["jobs", "zz"])
    assert "'zz' is not the id of a job" in capsys.readouterr().err
