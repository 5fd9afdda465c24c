"""`garrison init` and `check-config` with correct and wrong input."""

from __future__ import annotations

import io
import os
import subprocess
from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.config.parse import parse_agent_config, parse_manager_config

KEY = "0123456789abcdef0123456789abcdef"


def init_manager(home: Path, *more: str) -> int:
    return main(["init", "manager", "--home", str(home), "--key", KEY, "--bind", "127.0.0.1", *more])


def test_init_manager_creates_a_valid_home_directory_with_restrictive_file_modes(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    home = tmp_path / "m"
    assert init_manager(home, "--node-name", "m-1", "--password", "secret") == 0
    told = capsys.readouterr().out
    assert f"Start it with: {home}/bin/garrison-control start" in told and KEY not in told
    for tool in (
        "cluster_control",
        "agent_control",
        "agent_groups",
        "manage_agents",
        "rbac_control",
        "garrison-control",
        "wazuh-control",
    ):
        assert (home / "bin" / tool).stat().st_mode & 0o777 == 0o750
    assert (home / "etc/ossec.conf").stat().st_mode & 0o777 == 0o640
    assert (home / "etc/authd.pass").read_text() == "secret\n"
    assert len(list((home / "ruleset/rules").glob("*.xml"))) > 5
    assert main(["check-config", "--home", str(home)]) == 0
    assert capsys.readouterr().out == "3 files, 36 options read: 0 errors, 0 warnings\n"


def test_init_manager_generates_an_enrollment_password_unless_passwords_are_disabled(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert init_manager(tmp_path / "m") == 0
    password = (tmp_path / "m/etc/authd.pass").read_text().strip()
    assert len(password) == 32 and f"to enroll: {password}" in capsys.readouterr().out
    assert parse_manager_config((tmp_path / "m/etc/ossec.conf").read_text(), "x").config.auth.use_password
    assert init_manager(tmp_path / "m", "--force") == 0
    assert (tmp_path / "m/etc/authd.pass").read_text().strip() == password
    assert password not in capsys.readouterr().out, "it is shown once"
    for name, words in (
        ("w", ["--node-type", "worker"]),
        ("n1", ["--nodes", "127.0.0.1,127.0.0.2,127.0.0.3"]),
    ):
        assert init_manager(tmp_path / name, "--nodes", "127.0.0.9", *words) == 0
        assert not (tmp_path / name / "etc/authd.pass").exists(), "the master's password comes to it"
        assert "the master creates it" in capsys.readouterr().out
    assert init_manager(tmp_path / "open", "--no-password") == 0
    assert not (tmp_path / "open/etc/authd.pass").exists()
    assert "Anybody who reaches port 1515 can enroll" in capsys.readouterr().out
    assert main(["check-config", "--home", str(tmp_path / "open")]) == 0
    told = capsys.readouterr().out
    assert "anybody who reaches port 1515 can enroll an agent" in told and "1 warning" in told


def test_init_manager_overwrites_an_existing_ossec_conf_only_with_force(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert init_manager(tmp_path) == 0
    (tmp_path / "etc/ossec.conf").write_text("mine")
    assert init_manager(tmp_path) == 1
    assert (tmp_path / "etc/ossec.conf").read_text() == "mine"
    assert "exists already; --force to overwrite it" in capsys.readouterr().err
    assert init_manager(tmp_path, "--force") == 0


@pytest.mark.parametrize(
    ("words", "told"),
    [
        (["--key", "short"], "Key must be 32 characters long"),
        (["--node-name", "a b"], "invalid value for element 'node_name': 'a b'"),
        (["--node-type", "boss"], "Invalid node type boss"),
        (["--nodes", "127.0.0.1,127.0.0.2"], "<nodes> lists two nodes"),
        (
            ["--node-type", "worker"],
            "Invalid elements in node fields: none.; list the addresses of the nodes of type master",
        ),
        (["--port", "80"], "Port must be higher than 1024"),
        (["--bind", "nowhere at all"], "invalid value for element 'bind_addr'"),
        (["--password", " "], "not a password"),
    ],
)
def test_init_manager_with_invalid_options_exits_with_1_and_creates_no_files(
    words: list[str], told: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    home = tmp_path / "m"
    assert init_manager(home, *words) == 1
    assert told in capsys.readouterr().err
    assert not home.exists()


def test_init_agent_creates_a_valid_home_with_a_working_agent_auth_launcher(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    home = tmp_path / "a"
    words = ["--manager", "10.0.0.1", "--manager", "10.0.0.2:99", "--log", "x.log", "--name", "web01"]
    assert main(["init", "agent", "--home", str(home), *words]) == 0
    capsys.readouterr()
    assert main(["check-config", "--home", str(home)]) == 0
    done = subprocess.run([home / "bin/agent-auth", "-h"], capture_output=True, text=True, check=False)
    assert done.returncode == 1 and "-m" in done.stdout + done.stderr


def test_init_agent_with_manager_ca_option_writes_server_ca_path_to_the_config(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    home = tmp_path / "a"
    words = ["--manager", "10.0.0.1", "--manager-ca", "etc/ca.pem"]
    assert main(["init", "agent", "--home", str(home), *words]) == 0
    assert f"agent-auth -m 10.0.0.1 -v {home}/etc/ca.pem" in capsys.readouterr().out
    config = parse_agent_config((home / "etc/ossec.conf").read_text(), "ossec.conf").config
    assert config.client.enrollment.server_ca_path == "etc/ca.pem"


def test_check_config_prints_each_error_with_file_and_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    wrong = tmp_path / "ossec.conf"
    wrong.write_text("<ossec_config>\n<cluster><port>x</port></cluster>\n</ossec_config>\n")
    missing = tmp_path / "missing.conf"
    assert main(["check-config", str(wrong), str(missing)]) == 1
    told = capsys.readouterr()
    assert f"{wrong}:2: error: Cluster port must be an integer." in told.err
    assert f"{missing}: error: the file cannot be read: No such file or directory" in told.err
    assert told.out.endswith("1 file, 1 option read: 3 errors, 1 warning\n")


def test_init_manager_reports_all_invalid_options_in_one_run(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    home = tmp_path / "m"
    words = [
        "--node-name",
        "a b",
        "--port",
        "x",
        "--agent-port",
        "1515",
        "--password",
        "",
        "--node-type",
        "boss",
    ]
    assert init_manager(home, *words, "--key", "short") == 1
    told = capsys.readouterr().err
    for part in (
        "not a password",
        "'node_name': 'a b'",
        "must be an integer",
        "both use port 1515",
        "Invalid node type boss",
        "Key must be 32",
    ):
        assert part in told
    assert "short" not in told and not home.exists()


@pytest.mark.parametrize(
    ("words", "told"),
    [
        (["--manager", "a/b"], "invalid value for element 'address': 'a/b'"),
        (["--manager", "a:b"], "invalid value for element 'port': 'b'"),
        (["--manager", "a:²"], "invalid value for element 'port': '²'"),
        (["--manager", "[::1"], "invalid value for element 'address': '[::1'"),
        (["--manager", "a:70000"], "invalid value for element 'port': '70000'"),
        (["--manager", "a", "--name", ".x"], "invalid value for element 'agent_name': '.x'"),
        (["--manager", "a", "--name", ""], None),
        (["--manager", "a", "--enroll-manager", "b c"], "invalid value for element 'manager_address': 'b c'"),
        (["--manager", "a", "--notify-time", "2w"], "invalid value for element 'notify_time': '1209600'"),
        (["--manager", "a", "--notify-time", "5m"], None),
        (["--manager", "a", "--password", "x\ny"], "not a password"),
        (["--manager", "[::1]:99"], None),
    ],
)
def test_init_agent_creates_a_home_only_for_valid_options(
    words: list[str], told: str | None, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    home = tmp_path / "a"
    assert main(["init", "agent", "--home", str(home), *words]) == (0 if told is None else 1)
    assert home.exists() is (told is None)
    if told is not None:
        assert told in capsys.readouterr().err


def test_init_sets_file_modes_regardless_of_umask_and_keeps_existing_folder_modes(tmp_path: Path) -> None:
    tmp_path.chmod(0o711)
    home = tmp_path / "opt" / "m"
    before = os.umask(0)
    try:
        assert init_manager(home, "--password", "secret") == 0
    finally:
        os.umask(before)
    assert tmp_path.stat().st_mode & 0o777 == 0o711
    for path in home.rglob("*"):
        mode = path.stat().st_mode & 0o777
        if path.is_dir() or path.parent.name == "bin":
            assert mode == 0o750, path
        else:
            assert mode == (0o660 if "shared" in path.parts else 0o640), path


def test_init_force_rewrites_ossec_conf_but_keeps_agent_keys_and_group_configs(tmp_path: Path) -> None:
    assert init_manager(tmp_path) == 0
    (tmp_path / "etc/shared/default/agent.conf").write_text("<agent_config>mine</agent_config>")
    (tmp_path / "etc/client.keys").write_text("001 a any k\n")
    assert init_manager(tmp_path, "--force", "--node-name", "other") == 0
    assert "mine" in (tmp_path / "etc/shared/default/agent.conf").read_text()
    assert (tmp_path / "etc/client.keys").read_text() == "001 a any k\n"
    assert "<node_name>other</node_name>" in (tmp_path / "etc/ossec.conf").read_text()


def test_launcher_scripts_set_garrison_home_regardless_of_the_working_directory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    python = tmp_path / "it's a python"
    python.write_text('#!/bin/sh\necho "$GARRISON_HOME|$*"\n')
    python.chmod(0o755)
    monkeypatch.setattr("sys.executable", str(python))
    home = tmp_path / "a home"
    assert init_manager(home) == 0
    (tmp_path / "elsewhere").mkdir()
    link = tmp_path / "elsewhere" / "control"
    link.symlink_to(home / "bin/wazuh-control")
    for tool in (home / "bin/wazuh-control", link):
        done = subprocess.run([tool, "a  b", "c"], capture_output=True, text=True, check=True, cwd="/")
        assert done.stdout == f"{home}|-P -m garrison.cli.control a  b c\n"


def test_init_exits_with_1_if_the_home_directory_cannot_be_created(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "file").write_text("x")
    assert init_manager(tmp_path / "file" / "m") == 1
    assert "ERROR: " in capsys.readouterr().err


def test_check_config_also_validates_the_agent_conf_of_each_group(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    assert init_manager(tmp_path) == 0
    group = tmp_path / "etc/shared/web"
    group.mkdir()
    (group / "agent.conf").write_text('<agent_config name="x">\n<labels><y/></labels></agent_config>')
    (tmp_path / "etc/local_internal_options.conf").write_text("remoted.nonsense=1\n")
    capsys.readouterr()
    assert main(["check-config", "--home", str(tmp_path)]) == 1
    told = capsys.readouterr()
    assert (
        told.err
        == f"{group}/agent.conf:2: error: invalid element in the configuration: 'y'; <labels> allows only label\n"
    )
    warning, last = told.out.splitlines()
    assert warning.endswith(
        "local_internal_options.conf:1: warning: remoted.nonsense has no effect; Garrison does not use it"
    )
    assert last == "5 files, 36 options read: 1 error, 1 warning"


def test_check_rules_prints_errors_with_file_and_line(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    (tmp_path / "rules").mkdir()
    (tmp_path / "rules/a.xml").write_text(
        '<group name="x,">\n<rule id="1" level="3"><nonsense/></rule>\n</group>'
    )
    assert main(["check-rules", str(tmp_path)]) == 1
    told = capsys.readouterr()
    assert "a.xml:2: error: rule 1: unknown element <nonsense>" in told.err
    assert "the ruleset does not load" in told.out
    assert main(["check-rules", str(tmp_path / "nowhere")]) == 1


def test_init_reads_cluster_key_and_password_from_stdin_when_the_file_name_is_a_dash(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO(f"{KEY}\r\nsecret"))
    assert main(["init", "manager", "--home", str(tmp_path), "--key-file", "-", "--password-file", "-"]) == 0
    assert f"<key>{KEY}</key>" in (tmp_path / "etc/ossec.conf").read_text()
    assert (tmp_path / "etc/authd.pass").read_text() == "secret\n"


@pytest.mark.parametrize(
    ("content", "reason"), [(None, "No such file"), (b"\n", "the line is empty"), (b"\xff", "not a text")]
)
def test_invalid_password_file_aborts_init_with_its_path_and_the_reason(
    content: bytes | None, reason: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    if content is not None:
        (tmp_path / "secret").write_bytes(content)
    with pytest.raises(SystemExit):
        init_manager(tmp_path / "m", "--password-file", str(tmp_path / "secret"))
    assert f"--password-file: {tmp_path}/secret: {reason}" in capsys.readouterr().err
    assert not (tmp_path / "m").exists()


def test_init_refresh_overwrites_only_launcher_scripts_and_starter_rules(tmp_path: Path) -> None:
    refresh = ["init", "refresh", "--home", str(tmp_path)]
    assert main(refresh) == 1 and not list(tmp_path.iterdir())
    assert init_manager(tmp_path) == 0
    ours = [tmp_path / "bin/agent_control", next(tmp_path.glob("ruleset/rules/*.xml"))]
    theirs = [tmp_path / name for name in ("etc/ossec.conf", "etc/authd.pass", "ruleset/rules/own.xml")]
    for path in ours + theirs:
        with path.open("a") as file:
            file.write("<!-- edited -->")
    assert main(refresh) == 0
    assert [path for path in ours + theirs if "<!-- edited -->" in path.read_text()] == theirs


def test_init_manager_writes_the_advertised_address(tmp_path: Path) -> None:
    assert init_manager(tmp_path, "--advertise", "192.0.2.7") == 0
    assert "<advertised_addr>192.0.2.7</advertised_addr>" in (tmp_path / "etc/ossec.conf").read_text()
