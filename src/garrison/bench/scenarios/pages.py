"""Measures the pages of the console with many agents. It opens no socket itself.

One user requests all pages in turn, several times, so that each page is measured without the others.
"""

from __future__ import annotations

from garrison.bench.console_client import AskPage, log_in
from garrison.bench.console_pages import (
    LIST_PAGE_BY_ENTITY_TYPE,
    PageAnswer,
    find_first_linked_id,
    find_page_error,
    list_page_paths,
)
from garrison.bench.histogram import Histogram
from garrison.bench.run import BenchmarkRun

CONNECT_TIMEOUT_S = 900.0
MIN_ROUND_S = 3.0
"""Minimum time between two requests for the same page, because the console caches responses for two seconds."""
MAX_PAGE_S = 1.0
"""A console page whose 99th percentile load time exceeds this is reported as a problem."""


class PageTimes:
    """The load times, CPU time and size measured for one console page."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.durations = Histogram()
        self.cpu_s = 0.0
        self.size_bytes = 0
        self.error = ""

    def record_response(self, response: PageAnswer, cpu_s: float) -> None:
        """Record one page response: its duration, size, CPU time and any error."""
        self.durations.add(response.seconds)
        self.cpu_s += cpu_s
        self.size_bytes = max(self.size_bytes, response.size_bytes)
        self.error = self.error or find_page_error(response) or ""

    def to_result_row(self) -> dict[str, float | str]:
        """Return the page's median and 99th percentile time, CPU time and size as a row of the result table."""
        return {
            "page": self.path,
            "median ms": round(self.durations.percentile(0.5) * 1000, 1),
            "99 % ms": round(self.durations.percentile(0.99) * 1000, 1),
            "CPU ms": round(self.cpu_s / len(self.durations) * 1000, 1),
            "kB": round(self.size_bytes / 1000, 1),
        }


async def run_console_pages_benchmark(run: BenchmarkRun) -> None:
    """Run the console benchmark: prepare the local nodes if there are any, log in, and time every page."""
    if run.own is not None:
        await _populate_nodes_with_agents_and_alerts(run)
    fetch_page = await log_in(run.targets[0], run.options.login)
    topics = {
        name: entry
        for name in LIST_PAGE_BY_ENTITY_TYPE
        if (entry := await _fetch_first_linked_id(fetch_page, name)) is not None
    }
    pages = [PageTimes(path) for path in list_page_paths(topics, run.options.agents)]
    run.say(f"{len(pages)} pages, {run.options.runs} times each ...")
    before, started_at = run.read_process_usage(), run.now()
    for _ in range(run.options.runs):
        round_started_at = run.now()
        for page in pages:
            cpu_s = run.read_total_cpu_s()
            response = await fetch_page(page.path)
            page.record_response(response, run.read_total_cpu_s() - cpu_s)
        await run.sleep(max(0.0, round_started_at + MIN_ROUND_S - run.now()))
    run.record_cpu_and_memory_usage(before, run.read_process_usage(), run.now() - started_at)
    _record_page_load_measurements(run, pages)


async def _populate_nodes_with_agents_and_alerts(run: BenchmarkRun) -> None:
    """Register all agents, connect some of them, and write alerts to search."""
    run.write_past_alerts()
    await run.start_load_processes(agent_count=min(run.options.connected, run.options.agents))
    await run.provision_agent_keys()
    await run.assign_agents_to_load_processes()
    _, tally = await run.connect_agents(CONNECT_TIMEOUT_S)
    run.result.record_measurement("agents connected", tally.up)


async def _fetch_first_linked_id(fetch_page: AskPage, entity_kind: str) -> str | None:
    return find_first_linked_id(
        entity_kind, (await fetch_page(LIST_PAGE_BY_ENTITY_TYPE[entity_kind][0])).text
    )


def _record_page_load_measurements(run: BenchmarkRun, pages: list[PageTimes]) -> None:
    result = run.result
    slowest = max(pages, key=lambda page: page.durations.percentile(0.99))
    result.record_measurement("pages", len(pages))
    result.record_measurement(
        "pages: median of the slowest", max(page.durations.percentile(0.5) for page in pages), "s", "less"
    )
    result.record_measurement("pages: 99 % of the slowest", slowest.durations.percentile(0.99), "s", "less")
    result.steps = [page.to_result_row() for page in pages]
    result.problems += [f"{page.path}: {page.error}" for page in pages if page.error]
    result.problems += [
        f"{page.path} takes more than {MAX_PAGE_S:g} s (99 %)"
        for page in pages
        if page.durations.percentile(0.99) > MAX_PAGE_S
    ]
