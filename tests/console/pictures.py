"""Takes the pictures of the documentation from a console that runs: `python -m tests.console.pictures URL PASSWORD`."""

from __future__ import annotations

import sys
from pathlib import Path

from tests.support.console.browser import browser, visitor

FOLDER = Path(__file__).parents[2] / "docs/images"
PICTURES = (
    ("/", "overview", "en-US", "light"),
    ("/", "overview", "zh-CN", "dark"),
    ("/failover", "failover", "en-US", "light"),
    ("/failover", "failover", "zh-CN", "dark"),
    ("/alerts", "alerts", "en-US", "light"),
    ("/logtest", "logtest", "en-US", "dark"),
)
LINE = "Dec 10 12:00:00 gate sshd[9]: Invalid user eve from 203.0.113.9"


def main(url: str, password: str) -> None:
    """One file for each picture, named by page, language and theme."""
    FOLDER.mkdir(parents=True, exist_ok=True)
    with browser() as chromium:
        for path, name, language, theme in PICTURES:
            with visitor(chromium, url, password, language=language, theme=theme, width=1280) as page:
                page.goto(url + path)
                if name == "logtest":
                    page.locator("textarea").first.fill(LINE)
                    page.keyboard.press("Control+Enter")
                    page.wait_for_load_state("networkidle")
                page.screenshot(path=FOLDER / f"{name}-{language[:2]}-{theme}.png")


if __name__ == "__main__":
    main(*sys.argv[1:])
