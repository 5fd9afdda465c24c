"""`garrison check-config` and the API's files."""

from __future__ import annotations

from pathlib import Path

import pytest

from garrison.cli.main import main


def test_check_config_prints_errors_in_api_yaml_and_exits_with_1(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    home = tmp_path / "home"
    key = "0123456789abcdef0123456789abcdef"
    assert main(["init", "manager", "--home", str(home), "--key", key, "--bind", "127.0.0.1"]) == 0
    assert main(["check-config", "--home", str(home)]) == 0
    (home / "api/configuration/api.yaml").write_text("port: many\nhots: [x]\n")
    assert main(["check-config", "--home", str(home)]) == 1
    said = capsys.readouterr().err
    assert "port is 'many'" in said and "unknown key 'hots'" in said
