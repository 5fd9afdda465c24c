"""The choice of the `nats-server`. Scripts that print a version stand in for installed servers."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.coordination.nats import program
from garrison.coordination.nats.program import find_server
from garrison.core.errors import ConfigError


def install(folder: Path, version: str) -> Path:
    path = folder / "nats-server"
    folder.mkdir()
    path.write_text(f"#!/bin/sh\necho 'nats-server: v{version}'\n")
    path.chmod(0o755)
    return path


def test_the_first_suitable_server_on_the_path_is_preferred_to_the_wheel(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    old, suitable = install(tmp_path / "old", "2.10.27"), install(tmp_path / "new", "2.15.12")
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:{old.parent}:{suitable.parent}")
    with pytest.raises(SystemExit):
        main(["--version"])
    assert capsys.readouterr().out.splitlines()[1] == f"nats-server 2.15.12 ({suitable}, installed)"


@pytest.mark.parametrize("version", ["2.9.10", "2.15.0", "2.15.5-RC.1", "2.16.1", "3.0.0", ""])
def test_an_unsuitable_server_is_named_and_the_wheel_is_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, version: str
) -> None:
    installed = install(tmp_path / "bin", version)
    monkeypatch.setenv("PATH", str(installed.parent))
    assert re.fullmatch(rf"nats-server 2\.15\.\d+ .*wheel.*; not used.*{installed} .*", str(find_server()))
    assert find_server(str(installed)).path == installed


def test_a_server_in_the_current_folder_is_not_used(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(install(tmp_path / "bin", "2.15.4").parent)
    monkeypatch.setenv("PATH", ".:")
    assert "wheel" in find_server().origin


def test_the_server_of_a_package_is_preferred_to_the_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(install(tmp_path / "bin", "2.15.4").parent))
    monkeypatch.setattr(program, "WHEEL", "not-installed")
    assert find_server().origin == "included"


def test_a_missing_configured_server_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="no program"):
        find_server(str(tmp_path / "nats-server"))
