"""A tool says what the operator must do when no node answers."""

from __future__ import annotations

import json
import socket
import threading
from dataclasses import replace
from pathlib import Path

import pytest

from garrison.cli.main import main
from garrison.cluster.control.client import SOCKET, NotRunning, call_control_socket, send_raw_command
from garrison.cluster.rpc.status import ClusterStatus, ShowClusterStatus
from garrison.cluster.status.report import NodeReport
from garrison.core.rpc import to_json_values
from garrison.core.unix_path import short_socket_path
from tests.support.questions import filled


def test_the_control_client_raises_not_running_with_a_hint_for_a_wrong_home_or_stopped_node(
    tmp_path: Path,
) -> None:
    with pytest.raises(NotRunning, match="is not a home folder of a node: give --home, or set GARRISON_HOME"):
        send_raw_command(tmp_path, "status")
    (tmp_path / "etc").mkdir()
    (tmp_path / "etc/ossec.conf").touch()
    with pytest.raises(NotRunning, match=f"does not run here: {tmp_path}/bin/garrison-control start"):
        send_raw_command(tmp_path, "status")


@pytest.mark.parametrize("words", [["restore", "x"], ["import-keys", "x"], ["import-home", "x"], ["cluster", "config", "push", "x"]])  # fmt: skip
def test_a_missing_input_file_exits_with_1_and_a_one_line_error_without_errno(
    words: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.chdir(tmp_path)
    assert main([*words, "--home", str(tmp_path)]) == 1
    said = capsys.readouterr().err
    assert said.startswith("ERROR: ") and "x" in said and "Errno" not in said and said.count("\n") == 1


def test_control_characters_in_a_peer_response_are_escaped(tmp_path: Path) -> None:
    (tmp_path / "queue/sockets").mkdir(parents=True)
    report = NodeReport(name="a\x1b[2J\u009b1m", at=5, version="\x1b" * 400, problems=("two\n\tlines",))
    answer = {"data": to_json_values(filled({"view": {"nodes": [{"report": report}]}}, ClusterStatus))}
    with (
        socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as server,
        short_socket_path(tmp_path / SOCKET) as name,
    ):
        server.bind(name)
        server.listen()

        def serve() -> None:
            link, _ = server.accept()
            with link:
                link.makefile("rb").readline()
                link.sendall(json.dumps(answer).encode() + b"\n")

        thread = threading.Thread(target=serve)
        thread.start()
        shown = call_control_socket(tmp_path, ShowClusterStatus()).view.nodes[0].report
        assert shown == replace(report, name=r"a\x1b[2J\x9b1m", version=r"\x1b" * 400)
        thread.join()
