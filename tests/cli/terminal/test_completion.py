"""The completion scripts in the real shells, and the man pages in a real formatter."""

from __future__ import annotations

import os
import select
import shutil
import subprocess
from pathlib import Path

import pytest

from garrison.cli.main import main, make_parser
from garrison.cli.subcommand import walk_parsers

COMPLETED = {
    "clu": "cluster",
    "cluster step": "cluster step-down",
    "cluster config push --dry": "cluster config push --dry-run",
    "agents list --status nev": "agents list --status never_connected",
    "hunt indic": "hunt indicators.txt",
    "--context prod cluster reba": "--context prod cluster rebalance",
}
SHELLS = {
    "bash": ("--norc", 'source ./_garrison; garrison() { echo "$*" >> typed; }'),
    "zsh": ("-f", 'fpath+=($PWD); autoload compinit; compinit -uD; garrison() { echo "$*" >> typed; }'),
    "fish": ("--no-config", 'source ./_garrison; function garrison; echo "$argv" >> typed; end'),
}


def need(program: str) -> None:
    if not shutil.which(program):
        pytest.skip(f"{program} is not installed")


@pytest.mark.parametrize("shell", SHELLS)
def test_completion_script_completes_command_lines_in_a_real_shell(
    shell: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    need(shell)
    assert main(["completion", shell]) == 0
    (tmp_path / "_garrison").write_text(capsys.readouterr().out)
    (tmp_path / "indicators.txt").touch()
    option, setup = SHELLS[shell]
    keys = f"{setup}\n" + "".join(f"garrison {line}\t\n" for line in COMPLETED) + "exit\n"
    ours, theirs = os.openpty()
    variables = {"PATH": os.environ["PATH"], "HOME": str(tmp_path), "TERM": "dumb"}
    command, screen = ["setsid", "--ctty", shell, option, "-i"], b""
    with subprocess.Popen(
        command, stdin=theirs, stdout=theirs, stderr=theirs, cwd=tmp_path, env=variables
    ) as process:
        os.close(theirs)
        os.write(ours, keys.encode())
        with pytest.raises(OSError):  # the terminal closes when the shell ends
            try:
                while select.select([ours], [], [], 120)[0]:
                    screen += os.read(ours, 65536)
            finally:
                process.kill()
                os.close(ours)
    assert (tmp_path / "typed").read_text().splitlines() == list(COMPLETED.values()), screen.decode()


def test_each_command_has_a_valid_man_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    need("mandoc")
    monkeypatch.setenv("SOURCE_DATE_EPOCH", "86400")
    assert main(["man", str(tmp_path)]) == 0
    pages = list(tmp_path.iterdir())
    assert len(pages) == len(list(walk_parsers(make_parser())))
    lint = subprocess.run(["mandoc", "-Tlint", "-Wwarning", *pages], capture_output=True, text=True)
    assert (lint.returncode, lint.stdout) == (0, "")
    page = subprocess.check_output(["mandoc", "-Thtml", tmp_path / "garrison-cluster-drain.1"], text=True)
    assert all(text in page for text in ("--wait DURATION", "the node to empty", "1970-01-02"))
