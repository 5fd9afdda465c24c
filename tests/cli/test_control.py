"""`garrison-control`: a failed reload is reported; stop and status work with a damaged home folder."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from garrison.agent.requests import AgentState, format_state_file
from garrison.cli import control
from garrison.cli.control import (
    CLUSTER_WAIT_NOTICE_S,
    NODE_DAEMON_NAMES,
    Service,
    format_missing_members_message,
    reload_service,
)
from garrison.cluster.rpc.nodes import ReloadOutcome

FAULT = "etc/rules/local_rules.xml:3: error: rule 100001: unknown element <mach>; did you mean <match>?"


@pytest.mark.parametrize(
    ("outcome", "status", "said"),
    [
        ({"reloaded": ["ruleset"], "needs_restart": [], "faults": []}, 0, "Reloaded: ruleset\n"),
        (
            {"reloaded": [], "needs_restart": ["remotes"], "faults": [FAULT]},
            1,
            f"{FAULT}\nNot reloaded: the ruleset has errors; the previous one stays in use\n"
            "Takes effect with the next restart: remotes\n",
        ),
    ],
)
def test_the_reload_command_prints_whether_the_reload_succeeded_and_sets_the_exit_status(
    outcome: dict[str, Any],
    status: int,
    said: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setattr(control, "find_running_pid", lambda service: os.getpid())
    monkeypatch.setattr(
        control, "call_control_socket", lambda home, question, timeout_s: ReloadOutcome(**outcome)
    )
    service = Service(home=tmp_path, kind="node", parts=NODE_DAEMON_NAMES)
    assert reload_service(service, as_json=False) == status
    assert capsys.readouterr().out == said


@pytest.fixture
def running(tmp_path: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Runs a process that looks like the node of this home."""
    words = ["garrison.cli.main", "node", "--home", str(tmp_path)]
    with subprocess.Popen([sys.executable, "-c", "import signal; signal.pause()", *words]) as process:
        (tmp_path / "var/run").mkdir(parents=True)
        (tmp_path / "bin").mkdir()
        (tmp_path / "etc").mkdir()
        (tmp_path / "etc/ossec.conf").write_text("<ossec_config><cluster><node_name>")
        (tmp_path / "var/run/garrison-node.pid").write_text(f"{process.pid}\n")
        while not Path(f"/proc/{process.pid}/cmdline").read_bytes():
            time.sleep(0.001)  # Popen can return a moment before the system shows the arguments
        yield process
        process.kill()


def test_status_and_stop_succeed_but_restart_fails_when_ossec_conf_is_invalid(
    tmp_path: Path, running: subprocess.Popen[bytes], capsys: pytest.CaptureFixture[str]
) -> None:
    home = ["--home", str(tmp_path)]
    assert control.main([*home, "status"]) == 0
    shown = capsys.readouterr()
    assert "wazuh-remoted is running..." in shown.out and "ossec.conf" in shown.err
    assert control.main([*home, "restart"]) == 1 and running.poll() is None, "what runs goes on"
    assert control.main([*home, "stop"]) == 0
    assert running.wait(10) != 0
    assert control.main([*home, "status"]) == 1


def test_stop_and_status_succeed_but_start_fails_if_the_lock_file_is_unwritable(
    tmp_path: Path, running: subprocess.Popen[bytes], capsys: pytest.CaptureFixture[str]
) -> None:
    home = ["--home", str(tmp_path)]
    (tmp_path / "var/start-script-lock").mkdir()  # a folder, so that even root cannot write the file
    assert control.main([*home, "status"]) == 0 and control.main([*home, "stop"]) == 0
    (tmp_path / "etc/ossec.conf").write_text("<ossec_config></ossec_config>")
    assert control.main([*home, "start"]) == 1
    assert "start-script-lock: Is a directory" in capsys.readouterr().err


def test_status_warns_when_the_agent_monitors_no_log_file(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(control, "find_running_pid", lambda service: os.getpid())
    (tmp_path / "var/run").mkdir(parents=True)
    service = Service(home=tmp_path, kind="agent", parts=control.AGENT_DAEMON_NAMES)
    for count, is_told in ((0, True), (2, False)):
        state = AgentState(
            status="connected",
            last_keepalive="",
            last_ack="",
            msg_count=0,
            msg_sent=0,
            msg_buffer=0,
            buffer_enabled=True,
            log_sources=count,
        )
        (tmp_path / control.AGENT_STATE_FILE).write_bytes(format_state_file(state))
        assert control.print_service_status(service, as_json=False) == 0
        assert ("reads no log file" in capsys.readouterr().out) is is_told


def test_stop_exits_with_1_for_an_invalid_home_folder(tmp_path: Path) -> None:
    assert control.main(["--home", str(tmp_path), "stop"]) == 1


def test_start_prints_a_hint_to_start_the_other_cluster_members_after_a_long_wait() -> None:
    members = ["192.0.2.1", "192.0.2.2", "192.0.2.3"]
    assert "192.0.2.1, 192.0.2.2, 192.0.2.3. Start the others." in format_missing_members_message(
        members, CLUSTER_WAIT_NOTICE_S + 1
    )
    assert (
        format_missing_members_message(members, CLUSTER_WAIT_NOTICE_S)
        == format_missing_members_message(members[:1], 60)
        == format_missing_members_message([], 60)
        == ""
    )
