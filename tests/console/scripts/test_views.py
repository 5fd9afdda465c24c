"""Saved views in a real browser: stored there, limited in number, and never interpreted as HTML."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from playwright.sync_api import expect

from tests.console.pages.test_alerts import COUNTED, FINE
from tests.support.api.played import PlayedApi, listed
from tests.support.console.browser import barriers, browser, visitor
from tests.support.console.pages import Lab
from tests.support.console.served import served_console

pytestmark = pytest.mark.slow


def prepare(lab: Lab, api: PlayedApi) -> None:
    api.answers["GET /x/v1/alerts"] = listed(nodes=FINE)
    api.answers["GET /x/v1/alerts/histogram"] = COUNTED


def test_a_filter_can_be_saved_and_opened_by_name(tmp_path: Path) -> None:
    with (
        served_console(tmp_path, prepare) as place,
        browser() as chromium,
        visitor(chromium, place.url, place.password) as page,
    ):
        page.goto(f"{place.url}/agents?status=disconnected&sort=-id")
        views = page.locator("[data-views]")
        views.locator("summary").click()
        for name in ("lost <b>ones</b>", "another", "another"):
            views.locator("input").fill(name)
            page.keyboard.press("Enter")
        expect(views.locator("li a")).to_have_text(["another", "lost <b>ones</b>"])
        assert not barriers(page)
        views.get_by_role("button", name="Delete").first.click()
        page.goto(f"{place.url}/agents")
        views.locator("summary").click()
        views.locator("li a").click()
        page.wait_for_url("**/agents?status=disconnected&sort=-id")

        kept = [{"name": f"{number:02}", "filter": ""} for number in range(25)]
        page.evaluate("text => localStorage.setItem('views:/agents', text)", json.dumps(kept))
        page.reload()
        views.locator("summary").click()
        expect(views.locator("li")).to_have_count(20)
        expect(views.locator("[data-full]")).to_be_visible()
        page.evaluate("localStorage.setItem('views:/agents', '{\"a\": 1}')")
        page.reload()
        expect(views.locator("li")).to_have_count(0)

        page.goto(f"{place.url}/alerts?level=7")
        assert views.get_attribute("data-filter") == "level=7"
