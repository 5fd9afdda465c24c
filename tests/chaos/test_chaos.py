"""The short form of the chaos run: real processes on hosts of their own where those are allowed, else on loopback."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from tests.chaos.faults import SHORT
from tests.chaos.play import play
from tests.network.hosts import Namespaces, why_no_namespaces

COVERED = """agent alerts cluster coordination core correlation enrollment filesync history incidents ingest node outputs
pipeline registry""".split()


@pytest.mark.long
@pytest.mark.covers("native/src", "tests/network/hosts.py", *(f"src/garrison/{name}" for name in COVERED))
@pytest.mark.engine
@pytest.mark.timeout(900)
@pytest.mark.invariant
def test_chaos_run_loses_no_acknowledged_change_and_has_no_unexplained_log_loss(tmp_path: Path) -> None:
    told: list[str] = []
    verdict = play(SHORT, folder=tmp_path, say=told.append, loses_another=False)
    print("\n".join(told), verdict.text(), sep="\n")
    assert not verdict.wrong, verdict.text()
    assert verdict.enrolled > 20 and verdict.groups > 20 and verdict.lines["seen"] > 1000
    assert verdict.called > 20 and verdict.searches > 5 and verdict.probes > 5
    for course in verdict.courses:
        assert course.skipped or course.well > course.ended > course.began


def test_network_namespaces_of_chaos_runs_are_isolated_and_removed_afterwards() -> None:
    if (why := why_no_namespaces()) is not None:
        pytest.skip(why)
    hosts = Namespaces()
    try:
        one, two = hosts.add("one"), hosts.add("two")
        ping = hosts.words("one", "bash", "-c", f"exec 3<>/dev/tcp/{two}/9")
        refused = subprocess.run(ping, capture_output=True, text=True, timeout=60, check=False)
        assert one != two and "refused" in refused.stderr, refused.stderr
        hosts.cut_off("two")
        with pytest.raises(subprocess.TimeoutExpired):
            subprocess.run(ping, capture_output=True, timeout=1, check=False)
        hosts.join("two")
        hosts.impair("one", 0.1, 0.0)
        late = subprocess.run(ping, capture_output=True, text=True, timeout=60, check=False)
        assert "refused" in late.stderr
        hosts.repair("one")
    finally:
        hosts.close()
    left = subprocess.run(["ip", "netns"], capture_output=True, text=True, check=True).stdout
    assert f"gc{os.getpid()}-" not in left
