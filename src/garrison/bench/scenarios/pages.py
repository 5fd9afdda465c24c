"""Measures the pages of the console with many agents. It opens no socket itself.

One user requests all pages in turn, several times, so that each page is measured without the others.
"""

from __future__ import annotations

from garrison.bench.console_client import AskPage, log_in
from garrison.bench.console_pages import (
    TOPICS,
    PageAnswer,
    find_page_error,
    find_topic_entry,
    list_page_paths,
)
from garrison.bench.histogram import Histogram
from garrison.bench.run import BenchmarkRun

CONNECT_TIMEOUT_S = 900.0
MIN_ROUND_S = 3.0
"""Minimum time between two rounds, because the console caches answers for two seconds."""
MAX_PAGE_S = 1.0
"""A page with a higher 99th percentile is a problem."""


class PageTimes:
    """The measurements of one page."""

    def __init__(self, path: str) -> None:
        self.path = path
        self.took = Histogram()
        self.cpu_s = 0.0
        self.size_bytes = 0
        self.fault = ""

    def add(self, answer: PageAnswer, cpu_s: float) -> None:
        """Add one answer."""
        self.took.add(answer.seconds)
        self.cpu_s += cpu_s
        self.size_bytes = max(self.size_bytes, answer.size_bytes)
        self.fault = self.fault or find_page_error(answer) or ""

    def row(self) -> dict[str, float | str]:
        """Return a row of the result."""
        return {
            "page": self.path,
            "median ms": round(self.took.percentile(0.5) * 1000, 1),
            "99 % ms": round(self.took.percentile(0.99) * 1000, 1),
            "CPU ms": round(self.cpu_s / len(self.took) * 1000, 1),
            "kB": round(self.size_bytes / 1000, 1),
        }


async def play(run: BenchmarkRun) -> None:
    """Prepare our own nodes if there are any, log in, and measure every page."""
    if run.own is not None:
        await _prepare_nodes(run)
    ask = await log_in(run.targets[0], run.options.login)
    topics = {name: entry for name in TOPICS if (entry := await _fetch_topic_entry(ask, name)) is not None}
    pages = [PageTimes(path) for path in list_page_paths(topics, run.options.agents)]
    run.say(f"{len(pages)} pages, {run.options.runs} times each ...")
    before, began = run.usage(), run.now()
    for _ in range(run.options.runs):
        at = run.now()
        for page in pages:
            cpu_s = run.cpu_until_now()
            answer = await ask(page.path)
            page.add(answer, run.cpu_until_now() - cpu_s)
        await run.sleep(max(0.0, at + MIN_ROUND_S - run.now()))
    run.record_usage(before, run.usage(), run.now() - began)
    _record_results(run, pages)


async def _prepare_nodes(run: BenchmarkRun) -> None:
    """Register all agents, connect some of them, and write alerts to search."""
    run.write_past_alerts()
    await run.start_workers(agents=min(run.options.connected, run.options.agents))
    await run.get_keys()
    await run.set_up()
    _, tally = await run.connect(CONNECT_TIMEOUT_S)
    run.result.note("agents connected", tally.up)


async def _fetch_topic_entry(ask: AskPage, name: str) -> str | None:
    return find_topic_entry(name, (await ask(TOPICS[name][0])).text)


def _record_results(run: BenchmarkRun, pages: list[PageTimes]) -> None:
    result = run.result
    slowest = max(pages, key=lambda page: page.took.percentile(0.99))
    result.note("pages", len(pages))
    result.note("pages: median of the slowest", max(page.took.percentile(0.5) for page in pages), "s", "less")
    result.note("pages: 99 % of the slowest", slowest.took.percentile(0.99), "s", "less")
    result.steps = [page.row() for page in pages]
    result.problems += [f"{page.path}: {page.fault}" for page in pages if page.fault]
    result.problems += [
        f"{page.path} takes more than {MAX_PAGE_S:g} s (99 %)"
        for page in pages
        if page.took.percentile(0.99) > MAX_PAGE_S
    ]
