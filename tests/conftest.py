"""Settings of all tests: their order, a shared bytecode cache, and repeatable property tests.

`pytest --hypothesis-profile=default` looks for new examples instead.
"""

from __future__ import annotations

import gc
import os
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import HealthCheck, settings

from garrison.config.home import Home
from garrison.config.memory_names_store import memory_paths
from garrison.core.garbage import collect_rarely

if sys.dont_write_bytecode:
    # Hundreds of processes are started here. In containers, where Python often may not write beside the sources, each
    # would compile all of them anew: half of what a node's start costs.
    BYTECODE = Path(__file__).resolve().parents[1] / "build/bytecode"
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    os.environ["PYTHONPYCACHEPREFIX"] = str(BYTECODE)
    sys.dont_write_bytecode, sys.pycache_prefix = False, str(BYTECODE)

# No test may reach a cluster of the person who runs it.
os.environ["GARRISON_CONTEXTS"] = f"{os.devnull}/contexts.json"
for variable in ("GARRISON_CLUSTER", "GARRISON_TOKEN", "GARRISON_CA_FILE"):
    os.environ.pop(variable, None)

settings.register_profile(
    "garrison",
    derandomize=True,
    database=None,
    deadline=None,  # a busy machine makes any example slow
    suppress_health_check=[HealthCheck.too_slow],
    print_blob=True,
)
settings.load_profile("garrison")


@pytest.fixture(scope="session", autouse=True)
def _clean_shared_memory(tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    """Delete the files that the killed nodes of this run left in shared memory."""
    yield
    for root, folders, _ in os.walk(tmp_path_factory.getbasetemp()):
        if "queue" in folders:
            folders.clear()
            paths = memory_paths(Home(Path(root)))
            paths.counts.unlink(missing_ok=True)
            shutil.rmtree(paths.journal, ignore_errors=True)


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="record the output in tests/transcripts again")


def pytest_sessionstart() -> None:
    """Collect garbage as rarely as a node does, because each full collection visits all tests and cached rulesets."""
    collect_rarely()


def pytest_collection_finish() -> None:
    gc.freeze()


@pytest.hookimpl(tryfirst=True)  # before the groups are read
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Put slow tests first, so that no worker runs one alone at the end.

    A worker takes a whole file, because its tests may share fixtures. A test with its own `slow` mark is scheduled
    alone. Files that need the reference ruleset go to one worker, which compiles it once.
    """
    slow = {item.path for item in items if item.get_closest_marker("slow") is not None}
    items.sort(
        key=lambda item: (
            item.get_closest_marker("slow") is None, item.path not in slow, not _needs_reference(item)
        )
    )  # fmt: skip
    if config.getoption("loadgroup", False):
        for item in items:
            if not any(mark.name == "slow" for mark in item.own_markers):
                file = ".".join(item.path.with_suffix("").parts[-3:])
                item.add_marker(pytest.mark.xdist_group("reference" if _needs_reference(item) else file))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Say how many tests used a real OpenSearch or Kafka, because they are skipped by default."""
    passed, failed, skipped = (
        sum(
            report.nodeid.startswith("tests/outputs/java/")
            for report in terminalreporter.stats.get(outcome, ())
        )
        for outcome in ("passed", "failed", "skipped")
    )
    if total := passed + failed + skipped:
        terminalreporter.write_line(
            f"{passed + failed} of {total} tests with Java peers ran (make test-peers)"
        )


def _needs_reference(item: pytest.Item) -> bool:
    return isinstance(item, pytest.Function) and hasattr(item.module, "full_program")
