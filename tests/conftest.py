"""Settings of all tests: their order, which are left out, a bytecode cache, and repeatable property tests.

`pytest --hypothesis-profile=default` looks for new examples instead.
"""

from __future__ import annotations

import gc
import json
import os
import shutil
import sys
from collections import Counter
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import patch

import pytest
from hypothesis import HealthCheck, settings

from garrison.api.http.application import Application
from garrison.api.http.envelope import ApiReply
from garrison.api.http.routes import Call, Route
from garrison.config.home import Home
from garrison.config.memory_names_store import derive_shared_memory_paths
from garrison.core.decoding import convert
from garrison.core.garbage import reduce_gc_frequency
from garrison.web.answers.results import Message

if sys.dont_write_bytecode:
    # Hundreds of processes are started here. In containers, where Python is often told to write no bytecode, each
    # would compile all of them anew: half of what a node's start costs.
    os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
    sys.dont_write_bytecode = False

# No test may reach a cluster of the person who runs it.
os.environ["GARRISON_CONTEXTS"] = f"{os.devnull}/contexts.json"
for variable in ("GARRISON_CLUSTER", "GARRISON_TOKEN", "GARRISON_CA_FILE"):
    os.environ.pop(variable, None)

LEFT_OUT = {
    "network": "needs root for its network namespaces: make test-network",
    "long": "a long scenario: make test-full",
}
"""The marks that `--leave-out` takes, and the reason that the summary prints."""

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
            paths = derive_shared_memory_paths(Home(Path(root)))
            paths.counts.unlink(missing_ok=True)
            shutil.rmtree(paths.journal, ignore_errors=True)


@pytest.fixture(scope="session", autouse=True)
def _check_api_results() -> Iterator[None]:
    """Fail each call of the API in this process whose result is outside its declared type. Structs do not check that."""
    run_handler = Application._run_route_handler

    async def run_and_check(application: Application, route: Route, call: Call) -> ApiReply:
        reply = await run_handler(application, route, call)
        if route.result not in (None, Message, ApiReply):
            convert(json.loads(reply.body)["data"], route.result, str_keys=True)
        return reply

    with patch.object(Application, "_run_route_handler", run_and_check):
        yield


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--rewrite", action="store_true", help="record the output in tests/transcripts again")
    parser.addoption(
        "--leave-out", action="append", default=[], choices=LEFT_OUT, help="skip tests with this mark"
    )


def pytest_sessionstart() -> None:
    """Collect garbage as rarely as a node does, because each full collection visits all tests and cached rulesets."""
    reduce_gc_frequency()


def pytest_collection_finish() -> None:
    gc.freeze()


@pytest.hookimpl(tryfirst=True)  # before the groups are read
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Skip what `--leave-out` names, and put slow tests first, so that no worker runs one alone at the end.

    A worker takes a whole file, because its tests may share fixtures. A test with its own `slow`, `long` or `network` mark
    is scheduled alone, if it shares none.
    Files that need the reference ruleset go to one worker, which compiles it once.
    """
    left_out = [mark for mark in LEFT_OUT if mark in config.getoption("leave_out")]
    first_cases: dict[object, pytest.Item] = {}
    for item in items:
        if item.get_closest_marker("long_table") and first_cases.setdefault(item.function, item) is not item:
            item.add_marker(pytest.mark.long)
        if item.nodeid.startswith("tests/network/"):
            item.add_marker(pytest.mark.network)
        if mark := next(filter(item.get_closest_marker, left_out), None):
            item.add_marker(pytest.mark.skip(reason=LEFT_OUT[mark]), append=False)
    slow_files = {item.path for item in items if _is_slow(item)}
    items.sort(key=lambda item: (not _is_slow(item), item.path not in slow_files, not _needs_reference(item)))
    if config.getoption("loadgroup", False):
        for item in items:
            if not any(
                mark.name in ("slow", "long", "network") for mark in item.own_markers
            ) or _shares_setup(item):
                file = ".".join(item.path.with_suffix("").parts[-3:])
                item.add_marker(pytest.mark.xdist_group("reference" if _needs_reference(item) else file))


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print how many tests were left out, for each reason."""
    reasons = Counter(
        report.longrepr[2].removeprefix("Skipped: ") for report in terminalreporter.stats.get("skipped", ())
    )
    if reasons:
        terminalreporter.section("left out")
    for reason, count in reasons.most_common():
        terminalreporter.write_line(f"{count:5}  {reason}")


def _is_slow(item: pytest.Item) -> bool:
    return any(map(item.get_closest_marker, ("slow", "long", "network")))


def _shares_setup(item: pytest.Item) -> bool:
    fixtures = item._fixtureinfo.name2fixturedefs.values()
    return _needs_reference(item) or any(versions[-1].scope == "module" for versions in fixtures)


def _needs_reference(item: pytest.Item) -> bool:
    return isinstance(item, pytest.Function) and hasattr(item.module, "full_program")
