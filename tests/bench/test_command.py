"""`garrison bench`: refused options, and every scenario once with real nodes."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from garrison.bench.result import Result, parse_result
from garrison.bench.usage_reader import find_node_pids
from tests.support.cluster import cluster
from tests.support.forked import run_garrison
from tests.support.wait import until

GARRISON = (sys.executable, "-m", "garrison.cli.main")


def bench(*words: str | Path, within_s: float = 280.0) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [*GARRISON, "bench", *map(str, words)], capture_output=True, text=True, timeout=within_s, check=False
    )


@pytest.mark.parametrize(
    ("words", "text"),
    [
        (["steady"], "no manager: give --start for new nodes, or --manager ADDRESS"),
        (["steady", "--start", "--manager", "127.0.0.1"], "--start and --manager exclude each other"),
        (["steady", "--start", "--agents", "0"], "--agents 0: give a number from 1 to 1e+06"),
        (["steady", "--start", "--set", "nothing"], "--set nothing: give an internal option"),
        (["steady", "--start", "--nodes", "2"], "two nodes cannot form a majority"),
        (["steady", "--start", "--keys", __file__], "--start creates its own agents: do not give --keys"),
        (["steady", "--manager", "127.0.0.1:x"], "--manager 127.0.0.1:x: give ADDRESS or ADDRESS:PORT"),
        (["steady", "--manager", "127.0.0.1", "--home", "/nowhere"], "--home /nowhere: no such folder"),
        (["steady", "--manager", "127.0.0.1", "--alerts", "/nowhere"], "--alerts /nowhere: no such file"),
        (["fleet", "--manager", "127.0.0.1"], "fleet adds its own rules to the nodes: give --start"),
        (["keys", "--manager", "127.0.0.1"], "two or more managers are needed"),
        (["list", "--manager", "127.0.0.1"], "the manager's home folder is needed"),
        (["pages", "--manager", "127.0.0.1"], "a login is needed: give --login USER:PASSWORD, or the manager's --home"),
        (["pages", "--manager", "127.0.0.1", "--login", "eve"], "--login: give USER:PASSWORD"),
        (["pages", "--manager", "127.0.0.1", "--login", "a:b", "--console", "127.0.0.1:1"], "does not answer"),
        (["steady", "--start", "--ruleset", "/nowhere"], "--ruleset /nowhere: this folder needs decoders/ and rules/"),
        (["steady", "--start", "--compare", __file__], "is not a result file of garrison bench --json"),
        (["steady", "--manager", "127.0.0.1:1", "--enroll-port", "1"], "only 0 of 1000 agents could be enrolled"),
    ],
    ids=lambda value: " ".join(value[:3])[:40] if isinstance(value, list) else None,
)  # fmt: skip
def test_invalid_bench_options_exit_with_status_2_and_a_hint(words: list[str], text: str) -> None:
    done = run_garrison(["bench", *words])
    assert done.returncode == 2, done.stdout + done.stderr
    assert text in done.stderr
    assert "Traceback" not in done.stderr


@pytest.mark.long
def test_every_benchmark_scenario_is_listed_in_help_and_has_its_own_help_text() -> None:
    done = run_garrison(["bench", "--help"])
    for name in ("connect", "steady", "fleet", "throughput", "enroll", "keys", "failover", "list", "pages"):
        assert name in done.stdout
        assert "--agents" in run_garrison(["bench", name, "--help"]).stdout


TRIES = 3


def sound(*words: str | Path) -> subprocess.CompletedProcess[str]:
    """Return the first run without a problem, or the last of several."""
    for _ in range(TRIES):
        done = bench(*words)
        if done.returncode == 0:
            break
    return done


def measured(tmp_path: Path, *words: str | Path) -> Result:
    """Return the result of a run without a problem.

    Other work on the computer can cause one, so the run is repeated then.
    """
    path = tmp_path / "result.json"
    for number in range(TRIES):
        homes = tmp_path / f"homes{number}"
        done = bench(*words, "--json", path, "--folder", homes)
        assert not left_behind(homes)
        if done.returncode == 0:
            break
    assert done.returncode == 0, done.stdout[-3000:] + done.stderr[-3000:]
    result = parse_result(path.read_text(), str(path))
    for name, figure in result.figures.items():
        assert name in done.stdout
        assert figure.value >= 0 or figure.unit == "kB"  # a node may free more memory than a few agents take
    assert result.problems == []
    return result


def left_behind(folder: Path) -> list[str]:
    """Return the command lines of processes that contain the folder."""
    found = []
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit() and int(entry.name) != os.getpid():
            try:
                line = (entry / "cmdline").read_bytes().replace(b"\0", b" ").decode("utf-8", "replace")
            except OSError:
                continue
            if str(folder) in line:
                found.append(line)
    return found


def value(result: Result, name: str) -> float:
    return result.figures[name].value


COVERED = "bench cli cluster config core enrollment ingest node registry wire".split()
pytestmark = [
    pytest.mark.covers(*(f"src/garrison/{name}" for name in COVERED)),
    pytest.mark.engine,
    pytest.mark.timeout(900),
]


@pytest.mark.long
def test_the_connect_scenario_connects_all_agents(tmp_path: Path) -> None:
    result = measured(tmp_path, "connect", "--start", "--agents", "40")
    assert value(result, "agents connected") == 40
    assert {"garrison node", "nats-server"} <= {each["name"] for each in result.processes}


@pytest.mark.long
def test_the_steady_load_benchmark_reports_event_rate_and_latency_with_two_load_processes(
    tmp_path: Path,
) -> None:
    words = "steady --start --agents 80 --seconds 5 --keepalive 2 --rate 200 --processes 2".split()
    result = measured(tmp_path, *words)
    assert value(result, "steady: connections dropped") == 0
    # The rates are 40 and 200 per second; other work may stop the computer for some of the five seconds.
    assert 8 <= value(result, "steady: answers") <= 80
    assert 40 <= value(result, "steady: events") <= 400
    assert value(result, "steady: line to alert, 99 %") > 0
    assert value(result, "memory: of all processes") > 10


@pytest.mark.long
def test_the_fleet_benchmark_finds_all_planted_attacks_of_two_load_processes(tmp_path: Path) -> None:
    path = tmp_path / "result.json"
    done = bench(
        *"fleet --start --agents 40 --seconds 2 --rate 100 --attacks 30 --processes 2".split(), "--json", path
    )
    assert done.returncode in (0, 1), (
        done.stderr
    )  # a busy computer may make the node late, which is a problem
    result = parse_result(path.read_text(), str(path))
    assert [value(result, f"attacks: {kind} ones found") for kind in ("fast", "slow", "spread")] == [10] * 3
    assert value(result, "events: lost") == 0
    assert value(result, "inventory: messages") > 0
    assert len(result.steps) == 10
    assert "the managers have lost changes of the quiet day" not in result.problems


@pytest.mark.long
@pytest.mark.invariant
def test_the_throughput_benchmark_runs_each_requested_event_rate_and_loses_no_events(tmp_path: Path) -> None:
    words = "throughput --start --agents 20 --seconds 2 --rates 100,300 --marks 20".split()
    result = measured(tmp_path, *words)
    assert [step["wished/s"] for step in result.steps] == [100.0, 300.0]
    assert all(step["lost"] == 0 and step["alerts/s"] > 10 for step in result.steps)
    assert value(result, "throughput: highest rate held") > 80
    assert value(result, "events lost") == 0


@pytest.mark.long
def test_the_enrollment_burst_enrolls_all_agents(tmp_path: Path) -> None:
    words = "enroll --start --nodes 1 --agents 40 --clients 8 --burst 60".split()
    result = measured(tmp_path, *words)
    assert value(result, "enroll: enrolled") == 40
    assert value(result, "burst: enrolled") == 60


@pytest.mark.long
def test_keys_scenario_measures_time_until_a_new_agent_key_works_on_every_node(tmp_path: Path) -> None:
    result = measured(tmp_path, "keys", "--start", "--agents", "12", "--clients", "2")
    assert value(result, "keys: enrolled") == 12
    for where in ("where it was made", "at node 2", "at node 3"):
        assert value(result, f"keys: usable {where}, most") > 0


@pytest.mark.long
def test_failover_scenario_reports_that_agents_of_a_killed_node_reconnect_elsewhere(tmp_path: Path) -> None:
    result = measured(tmp_path, "failover", "--start", "--agents", "30", "--keepalive", "1")
    assert value(result, "failover: agents that lost their node") == 10
    assert value(result, "failover: 100% of them active elsewhere after") > 0
    assert value(result, "failover: other agents disturbed") == 0


@pytest.mark.long
def test_terminated_benchmark_leaves_no_node_processes_running(tmp_path: Path) -> None:
    words = [*GARRISON, "bench", "steady", "--start", "--agents", "2", "--folder", str(tmp_path / "homes")]
    running = subprocess.Popen(words, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    engine = tmp_path / "homes/bench-1/queue/engine/engine.pid"
    asyncio.run(until(engine.is_file, within_s=120, what="the engine of a node"))
    running.terminate()
    _, said = running.communicate(timeout=120)
    assert (running.returncode, said.splitlines()[-1]) == (130, "garrison bench: interrupted")
    assert not left_behind(tmp_path / "homes")


@pytest.mark.long
def test_the_inventory_benchmark_reports_disk_use_per_host_and_no_resent_messages(tmp_path: Path) -> None:
    result = measured(tmp_path, "inventory", "--start", "--agents", "2", "--seconds", "0.1")
    assert value(result, "managers: messages sent again after a new connection") == 0
    assert (
        0
        < value(result, "store: disk for each further host, 30 days")
        < value(result, "store: disk for 2 hosts") / 2
    )


@pytest.mark.long
def test_the_list_benchmark_reports_that_cluster_control_and_agent_control_list_every_agent(
    tmp_path: Path,
) -> None:
    result = measured(tmp_path, "list", "--start", "--agents", "30", "--runs", "1")
    assert value(result, "cluster_control -a: lines") >= 30
    assert value(result, "agent_control -l: lines") >= 30
    assert value(result, "start with these agents: serves after") > 0


@pytest.mark.long
def test_the_pages_benchmark_loads_every_console_page_and_reports_a_result_for_each(tmp_path: Path) -> None:
    words = "pages --start --agents 30 --connected 5 --past-alerts 100 --runs 1".split()
    path = tmp_path / "result.json"
    done = bench(*words, "--json", path)
    result = parse_result(path.read_text(), str(path))
    assert value(result, "agents connected") == 5
    assert value(result, "pages") == len(result.steps) > 30
    assert all(step["kB"] for step in result.steps)
    assert not [each for each in result.problems if "takes more than" not in each], done.stdout


@pytest.mark.long
def test_the_home_folder_alone_finds_a_node_without_a_pid_file(tmp_path: Path) -> None:
    with cluster(tmp_path) as nodes:
        node = nodes["m1"]
        assert node.process is not None and not list(node.home.glob("var/run/*.pid"))
        result = measured(
            tmp_path, "connect", "--manager", f"{node.address}:{nodes.agent_port}", "--home", node.home,
            "--enroll-port", str(nodes.enroll_port), "--agents", "2",
        )  # fmt: skip
        assert node.process.pid in {process["pid"] for process in result.processes}
    assert find_node_pids(node.home) == ()


@pytest.mark.long
def test_benchmark_measures_an_already_running_manager_given_its_address_and_home(tmp_path: Path) -> None:
    lines = tmp_path / "lines.log"
    lines.write_text("Nov 25 22:00:00 h sshd[1]: Failed password for root from 203.0.113.9 port 22 ssh2\n")
    with cluster(tmp_path) as nodes:
        node = nodes["m1"]
        path = tmp_path / "result.json"
        common: list[str | Path] = [
            "--manager", f"{node.address}:{nodes.agent_port}", "--home", node.home,
            "--agents", "10", "--seconds", "2", "--keepalive", "1",
        ]  # fmt: skip
        done = sound(
            "steady", *common, "--enroll-port", str(nodes.enroll_port), "--log", lines, "--rate", "50", "--fresh",
            "--json", path,
        )  # fmt: skip
        assert done.returncode == 0, done.stdout + done.stderr
        first: dict[str, Any] = json.loads(path.read_text())
        assert first["figures"]["steady: line to alert, 99 %"]["value"] > 0
        again = sound("connect", *common, "--keys", node.home / "etc/client.keys", "--compare", path)
        assert again.returncode == 0, again.stdout + again.stderr
        assert "now / before" in again.stdout
