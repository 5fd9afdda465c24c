"""The choice of the `nats-server`. Scripts that print a version stand in for installed servers."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.coordination.nats import program
from garrison.coordination.nats.program import find_nats_server_executable
from garrison.core.errors import ConfigError


def install(folder: Path, version: str) -> Path:
    path = folder / "nats-server"
    folder.mkdir()
    path.write_text(f"#!/bin/sh\necho 'nats-server: v{version}'\n")
    path.chmod(0o755)
    return path


def test_the_first_supported_nats_server_on_path_is_preferred_to_the_one_in_the_python_wheel(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    old, suitable = install(tmp_path / "old", "2.10.27"), install(tmp_path / "new", "2.15.12")
    monkeypatch.setenv("PATH", f"{Path(sys.executable).parent}:{old.parent}:{suitable.parent}")
    with pytest.raises(SystemExit):
        main(["--version"])
    assert capsys.readouterr().out.splitlines()[1] == f"nats-server 2.15.12 ({suitable}, installed)"


@pytest.mark.parametrize("version", ["2.9.10", "2.15.0", "2.15.5-RC.1", "2.16.1", "3.0.0", ""])
def test_unsupported_nats_server_version_is_reported_and_the_wheel_binary_is_used(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, version: str
) -> None:
    installed = install(tmp_path / "bin", version)
    monkeypatch.setenv("PATH", str(installed.parent))
    assert re.fullmatch(
        rf"nats-server 2\.15\.\d+ .*wheel.*; not used.*{installed} .*", str(find_nats_server_executable())
    )
    assert find_nats_server_executable(str(installed)).path == installed


def test_a_nats_server_binary_in_the_working_directory_is_ignored_even_if_on_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(install(tmp_path / "bin", "2.15.4").parent)
    monkeypatch.setenv("PATH", ".:")
    assert "wheel" in find_nats_server_executable().origin


def test_nats_server_bundled_in_the_os_package_is_preferred_to_one_on_the_path(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PATH", str(install(tmp_path / "bin", "2.15.4").parent))
    monkeypatch.setattr(program, "WHEEL", "not-installed")
    assert find_nats_server_executable().origin == "included"


def test_a_configured_nats_server_path_that_does_not_exist_raises_config_error(tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match="no program"):
        find_nats_server_executable(str(tmp_path / "nats-server"))
