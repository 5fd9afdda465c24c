"""The rules for replacing the cluster's feed, and for calling its sources old. Pure."""

from __future__ import annotations

from datetime import datetime, timedelta

from garrison.vulnerabilities.feeds.model import FeedError, FeedSummary, check_signer
from garrison.vulnerabilities.reports import FeedSourceStatus
from garrison.vulnerabilities.rpc import PublishedFeed, PublishFeed

_MONTH = timedelta(days=35)
"""Microsoft publishes on the second Tuesday of a month."""


def check_successor(present: PublishedFeed | None, request: PublishFeed) -> None:
    """Raise FeedError unless the feed may replace the present one. The first import sets the trusted signer."""
    new = request.feed
    check_signer(new.signer, request.signer or (present or new).signer)
    if new.summary.built > new.imported + timedelta(days=1):  # it would block all later feeds
        raise FeedError(
            f"The feed was built in the future ({new.summary.built:%Y-%m-%d}). Check both clocks."
        )
    if present and not request.allows_older and (loss := _loss(present.summary, new.summary)):
        raise FeedError(f"The feed {loss}. Import it with --allow-older if you want that.")


def _loss(present: FeedSummary, new: FeedSummary) -> str:
    if new.built < present.built:
        return f"of {new.built:%Y-%m-%d %H:%M:%S} is older than the present one of {present.built:%Y-%m-%d %H:%M:%S}"
    dates = {each.name: each.date for each in new.sources}
    for each in present.sources:
        if each.name not in dates:
            return f"lacks the source {each.name}, which the present one has"
        if dates[each.name] < min(each.date, present.built.date()):
            return f"has older data of {each.name} ({dates[each.name]}) than the present one ({each.date})"
    return ""


def source_statuses(summary: FeedSummary, at: datetime, max_age_s: int) -> tuple[FeedSourceStatus, ...]:
    """Return each source, and whether it is too old. With `max_age_s` 0, none is."""
    statuses = []
    for each in summary.sources:
        age = at.date() - min(each.date, summary.built.date()) - _MONTH * (each.name == "microsoft")
        is_old = 0 < max_age_s < age.total_seconds()
        statuses.append(FeedSourceStatus(each.name, each.date, each.records, each.skipped, is_old))
    return tuple(statuses)
