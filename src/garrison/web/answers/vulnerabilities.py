"""The page of a list about vulnerabilities. Its items are in `garrison.vulnerabilities.reports`. Pure."""

from __future__ import annotations

from datetime import datetime
from typing import TypeVar

from garrison.web.answers.results import Listed

T = TypeVar("T")


class VulnerabilityPage(Listed[T], frozen=True, kw_only=True):
    """A page of a report. `feed_built` is the build time of its feed; without a feed it is null, and nothing is known.

    `hosts` counts the selected hosts with an inventory, and `hosts_not_judged` those of them whose release the feed does
    not cover. `hosts_without_inventory` counts the other selected agents. `not_judged` has each host's reasons for
    missing findings, by agent id. It is null for the whole fleet, and for more than 20 hosts.
    """

    feed_built: datetime | None
    hosts: int = 0
    hosts_not_judged: int = 0
    hosts_without_inventory: int = 0
    not_judged: dict[str, list[str]] | None = None
