"""The resource use and the short names of processes."""

from __future__ import annotations

import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import pytest

from garrison.bench.usage import (
    UsageReading,
    compute_usage_between_readings,
    find_process_tree,
    format_process_name,
    sum_cpu_seconds,
    sum_memory_bytes,
)
from garrison.bench.usage_reader import find_running_pids_from_pid_files, read_process_tree_usage


def reading(pid: int, cpu_s: float, name: str = "node") -> UsageReading:
    return UsageReading(pid=pid, name=name, cpu_s=cpu_s, pss_bytes=1000)


def test_cpu_usage_is_the_delta_between_samples_or_the_total_for_new_processes() -> None:
    before = {1: reading(1, 5.0), 2: reading(2, 1.0), 4: reading(4, 9.0, "old")}
    after = {1: reading(1, 7.5), 3: reading(3, 0.5), 4: reading(4, 1.0, "new")}
    uses = compute_usage_between_readings(before, after)
    assert [(use.pid, use.cpu_s) for use in uses] == [(1, 2.5), (3, 0.5), (4, 1.0)]
    assert sum_cpu_seconds(uses) == 4.0
    assert sum_memory_bytes(after) == 3000


def test_cpu_time_of_exited_children_is_counted_only_since_the_first_sample() -> None:
    before = {1: replace(reading(1, 5.0), ended_cpu_s=2.0), 2: reading(2, 1.0, "sealer")}
    after = {1: replace(reading(1, 6.0), ended_cpu_s=7.0)}
    assert [(use.name, use.cpu_s) for use in compute_usage_between_readings(before, after)] == [
        ("node", 1.0),
        ("ended processes", 4.0),
    ]


def test_process_tree_includes_all_descendants() -> None:
    assert find_process_tree({1}, {2: 1, 3: 2, 4: 9, 5: 3}) == {1, 2, 3, 5}


@pytest.mark.parametrize(
    ("words", "name"),
    [
        (["/usr/bin/python3", "-m", "garrison.cli.main", "node", "--home", "/x"], "garrison node"),
        (["/v/bin/python", "/v/bin/garrison", "node", "--home", "/x"], "garrison node"),
        (["/v/bin/python3.11", "-I", "-m", "garrison.history.sealer"], "garrison.history.sealer"),
        (["/v/bin/nats-server", "-c", "x"], "nats-server"),
        (["/var/ossec/bin/wazuh-remoted"], "wazuh-remoted"),
        (["python3"], "python3"),
        ([], "?"),
    ],
)
def test_format_process_name_shortens_a_command_line_to_a_display_name(words: list[str], name: str) -> None:
    assert format_process_name(words) == name


def test_read_usage_reports_cpu_and_memory_of_a_real_process_and_its_child(tmp_path: Path) -> None:
    script = "import subprocess, sys; subprocess.run([sys.executable, '-c', 'input()'])"
    parent = subprocess.Popen([sys.executable, "-c", script], stdin=subprocess.PIPE)
    try:
        while len(found := read_process_tree_usage([parent.pid])) < 2:
            assert parent.poll() is None
        assert parent.pid in found
        assert all(each.pss_bytes >= 0 and each.cpu_s >= 0 for each in found.values())
        (tmp_path / "var/run").mkdir(parents=True)
        (tmp_path / "var/run/garrison-node.pid").write_text(f"{parent.pid}\n")
        (tmp_path / "var/run/old.pid").write_text("999999999\n")
        (tmp_path / "var/run/bad.pid").write_text("words\n")
        assert find_running_pids_from_pid_files(tmp_path) == {parent.pid}
    finally:
        parent.communicate(b"\n", timeout=60)
    assert read_process_tree_usage([parent.pid]) == {}
    assert read_process_tree_usage([os.getpid()])[os.getpid()].ended_cpu_s >= os.times().children_user
