"""A real browser for tests of the console: the distribution's Chromium, driven by Playwright.

with browser() as chromium, visitor(chromium, url, password) as page:
    page.goto(f"{url}/nodes")
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager

import pytest
from axe_playwright_python.base import AXE_SCRIPT
from playwright.sync_api import Browser, Page, expect, sync_playwright

PROGRAMS = ("chromium-headless-shell", "chromium", "google-chrome")
"""The first one needs the least CPU time, because it builds no tabs and toolbars for each page."""
QUIET = ("--disable-quic", "--disable-background-networking", "--disable-component-update", "--disable-sync")
WITHIN_MS = 60_000
expect.set_options(timeout=WITHIN_MS)  # five seconds otherwise, whatever a page is told


@contextmanager
def browser() -> Iterator[Browser]:
    """Chromium without a window; skips the test where none is installed."""
    program = os.environ.get("CHROMIUM") or next(filter(None, map(shutil.which, PROGRAMS)), None)
    if program is None:
        pytest.skip("no Chromium on this machine: make deps, as root, or name one in CHROMIUM")
    with sync_playwright() as driver:
        found = driver.chromium.launch(executable_path=program, args=[*QUIET, "--disable-gpu"])
        try:
            yield found
        finally:
            found.close()


@contextmanager
def visitor(
    chromium: Browser,
    url: str,
    password: str,
    *,
    language: str = "en-US",
    theme: str = "light",
    width: int = 1400,
) -> Iterator[Page]:
    """Yield a page on which the first administrator is logged in. A script error fails the test."""
    context = chromium.new_context(
        ignore_https_errors=True,
        locale=language,
        color_scheme="dark" if theme == "dark" else "light",
        viewport={"width": width, "height": 900},
    )
    context.set_default_timeout(WITHIN_MS)
    page = context.new_page()
    faults: list[str] = []
    page.on("pageerror", lambda error: faults.append(str(error)))
    page.on(
        "console", lambda line: faults.append(line.text) if "Content Security Policy" in line.text else None
    )
    page.goto(f"{url}/login")
    page.locator("input[name=user]").fill("wazuh")
    page.locator("input[name=password]").fill(password)
    page.keyboard.press("Enter")
    page.wait_for_url(f"{url}/")
    try:
        yield page
        assert not faults, faults
    finally:
        context.close()


def barriers(page: Page) -> list[str]:
    """Return the violations of WCAG 2.2 A and AA that axe-core finds."""
    options = {
        "runOnly": ["wcag2a", "wcag2aa", "wcag21a", "wcag21aa", "wcag22aa"],
        "resultTypes": ["violations"],
    }
    if not page.evaluate("'axe' in window"):
        page.evaluate(f"{AXE_SCRIPT}\n;null")
    # The passed checks stay in the page, because their transfer costs more than the checks.
    found = page.evaluate("async options => (await axe.run(options)).violations", options)
    return [
        f"{each['id']}: {node['html'][:200]} {node['failureSummary'][:300]}"
        for each in found
        for node in each["nodes"][:5]
    ]
