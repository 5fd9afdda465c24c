"""The behavior that all commands share: help, suggestions, errors, questions and closed pipes."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.cli.terminal.output import format_table, print_table

Capture = pytest.CaptureFixture[str]


@pytest.mark.parametrize(
    ("line", "status", "text"),
    [
        ("help", 0, "usage: garrison [-h]"),
        ("--context a help cluster drain", 0, "the node to empty"),
        ("cluster config help push", 0, "usage: garrison cluster config push"),
        ("cluster", 2, "make the named candidate the master"),
        ("clsuter", 2, "did you mean 'cluster'?"),
        ("drain m1", 2, "did you mean 'cluster drain'?"),
        ("cluster config psuh", 2, "did you mean 'push'?"),
        ("cluster status --jsno", 2, "did you mean '--json'?"),
        ("outputs zzz", 2, "choose from list, test"),
    ],
)
def test_the_cli_prints_help_or_a_typo_suggestion_and_exits_with_the_matching_status(
    line: str, status: int, text: str, capsys: Capture
) -> None:
    with pytest.raises(SystemExit) as end:
        main(line.split())
    assert end.value.code == status and text in "".join(capsys.readouterr())


@pytest.mark.parametrize(
    "line",
    ["hunt", "rules test", "restore", "import-keys", "import-home", "check-config", "rehearse --rules",
     "cluster config push", "context add a --cluster m1 --ca-file"],
)  # fmt: skip
def test_missing_file_error_shows_the_path_without_a_raw_errno(
    line: str, tmp_path: Path, capsys: Capture
) -> None:
    assert main([*line.split(), str(tmp_path / "nope")]) != 0
    said = "".join(capsys.readouterr())
    assert str(tmp_path / "nope") in said and "Errno" not in said


@pytest.mark.parametrize("line", ["main context list", "control info"])
def test_a_cli_tool_exits_with_141_and_no_traceback_if_its_stdout_pipe_is_closed(line: str) -> None:
    reader, writer = os.pipe()
    os.close(reader)
    done = subprocess.run(
        [sys.executable, "-m", *f"garrison.cli.{line}".split()], stdout=writer, stderr=subprocess.PIPE
    )
    os.close(writer)
    assert (done.returncode, done.stderr) == (141, b"")


@pytest.mark.parametrize("command", ["promote m2", "drain m2", "step-down"])
@pytest.mark.parametrize(
    ("option", "answer", "goes_on"), [("", "", False), ("", "y", True), ("--yes", "n", True)]
)
def test_moving_agents_asks_for_confirmation_at_a_terminal(
    command: str,
    option: str,
    answer: str,
    goes_on: bool,
    tmp_path: Path,
    capsys: Capture,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    ours, theirs = os.openpty()
    os.write(ours, f"{answer}\n".encode())
    with os.fdopen(ours), os.fdopen(theirs) as terminal:
        monkeypatch.setattr("sys.stdin", terminal)
        assert main(f"cluster {command} {option} --home {tmp_path}".split()) == 1
    said = capsys.readouterr().err
    assert (f"(cluster of {tmp_path})? [y/N]" in said) == (not option)
    assert ("is not a home folder" if goes_on else "nothing was changed") in said


def test_table_output_contains_no_terminal_control_characters(capsys: Capture) -> None:
    print_table(["a", "b", "c"], [[0, None, "x\x1b[2J\ny"]])
    header, row = capsys.readouterr().out.splitlines()
    assert header == "A  B  C" and row.startswith("0  -  x") and row.isprintable()


def test_wide_characters_keep_the_columns_aligned() -> None:
    assert format_table(["name", "id"], [["主机", 1], ["web-1", 2]]) == "NAME   ID\n主机   1\nweb-1  2"


def test_table_wraps_to_a_narrow_terminal_without_losing_characters(monkeypatch: pytest.MonkeyPatch) -> None:
    rows = [["001", "[red]" + "x" * 60]]
    monkeypatch.setenv("COLUMNS", "30")
    assert len(format_table(["id", "text"], rows).splitlines()) == 2, "a pipe gets whole rows"
    monkeypatch.setattr(sys.stdout, "isatty", lambda: True)
    lines = format_table(["id", "text"], rows).splitlines()
    assert max(map(len, lines)) <= 30
    assert "".join(lines[1:]).replace(" ", "") == "001[red]" + "x" * 60
