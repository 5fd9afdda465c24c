"""Runs the demonstration with real processes and ports, and nginx if it is installed; then checks the remaining files."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from garrison.demo import walkthrough
from garrison.demo.command import format_demo_verdict
from garrison.demo.stage import DemoStage
from tests.support.own_network import own_network
from tests.support.wait import until

MAX_LINES = 100
"""Two screens."""


def test_demo_result_is_incomplete_and_lists_the_skipped_step_if_nginx_is_missing(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(walkthrough, "NGINX_ROOTS", (tmp_path,))
    stage = DemoStage(tmp_path)
    walkthrough.Walkthrough(stage).show_load_balancer()
    assert format_demo_verdict(None, stage.skipped).startswith(
        'INCOMPLETE: skipped "A load balancer in front" (it needs nginx'
    )


@pytest.mark.engine
@pytest.mark.long
@pytest.mark.timeout(900)
def test_the_demo_command_exits_with_0_and_leaves_no_process_running(tmp_path: Path) -> None:
    folder = tmp_path / "demo-home"
    done = subprocess.run(
        [*own_network(), sys.executable, "-m", "garrison.cli.main", "demo", "--folder", str(folder)],
        capture_output=True,
        text=True,
        timeout=800,
        check=False,
        cwd=tmp_path,
        env={"PATH": os.environ.get("PATH", "")},
    )
    assert done.returncode == 0, done.stdout[-6000:] + done.stderr[-2000:]
    has_nginx = walkthrough.Walkthrough(DemoStage(folder)).nginx_paths is not None
    lines = done.stdout.splitlines()
    assert lines[-1].startswith("Verdict: PASSED" if has_nginx else "Verdict: INCOMPLETE")
    assert len(lines) <= MAX_LINES
    asyncio.run(until(lambda: not running_below(folder), what="no process is left"))
    assert_secrets_are_kept(folder)
    assert_usual_log_lines(folder)


def running_below(folder: Path) -> list[str]:
    """Return the command lines of processes that contain the folder."""
    found = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                line = (entry / "cmdline").read_bytes().replace(b"\0", b" ").decode("utf-8", "replace")
            except OSError:
                continue
            if str(folder) in line and "pytest" not in line and "garrison.cli.main demo" not in line:
                found.append(line)
    return found


def assert_secrets_are_kept(folder: Path) -> None:
    """Check that no log or alert contains a key, and that other users cannot read the files with keys."""
    conf = (folder / "master/etc/ossec.conf").read_text()
    key = conf.split("<key>")[1].split("</key>")[0]
    agent_keys = [line.split()[3] for line in (folder / "master/etc/client.keys").read_text().splitlines()]
    for path in folder.rglob("logs/**/*"):
        if path.is_file():
            text = path.read_bytes()
            assert key.encode() not in text, path
            assert not any(agent_key.encode() in text for agent_key in agent_keys), path
    for path in (
        "master/etc/ossec.conf",
        "master/etc/client.keys",
        "agent-0/etc/client.keys",
        "master/etc/authd.pass",
    ):
        assert (folder / path).stat().st_mode & 0o007 == 0, path


def assert_usual_log_lines(folder: Path) -> None:
    master = (folder / "master/logs/ossec.log").read_text()
    assert "is not copied to others" in master
    assert "Agent key generated for 'agent-100' (requested by 127.0.0.1)" in master
    agent = (folder / "agent-0/logs/ossec.log").read_text()
    assert "(4102): Connected to the server ([127.0.1.210]:1514/tcp)." in agent
    assert "Trying next server ip in the line: '127.0.1.220'." in agent
    alerts = (folder / "worker-1/logs/alerts/alerts.json").read_bytes()
    assert b'"tactic":["Credential Access"' in alerts
    alert = json.loads(alerts.split(b"\n")[0])
    assert alert["cluster"] == {"name": "wazuh", "node": "worker-1"}
