"""The rules for replacing the cluster's feed, and for calling its sources old. Pure."""

from __future__ import annotations

from datetime import datetime, timedelta

from garrison.vulnerabilities.feeds.model import FeedError, FeedSummary, check_signer
from garrison.vulnerabilities.reports import FeedSourceStatus
from garrison.vulnerabilities.rpc import PublishedFeed, PublishFeed

_MONTH = timedelta(days=35)
"""Microsoft publishes on the second Tuesday of a month."""


def validate_replacement_feed(present: PublishedFeed | None, request: PublishFeed) -> None:
    """Raise FeedError unless the feed may replace the present one. The first import sets the trusted signer."""
    new = request.feed
    check_signer(new.signer, request.signer or (present or new).signer)
    if new.summary.built > new.imported + timedelta(days=1):  # it would block all later feeds
        raise FeedError(
            f"The feed was built in the future ({new.summary.built:%Y-%m-%d}). Check both clocks."
        )
    if present and not request.allows_older and (loss := _describe_regression(present.summary, new.summary)):
        raise FeedError(f"The feed {loss}. Import it with --allow-older if you want that.")


def _describe_regression(present: FeedSummary, new: FeedSummary) -> str:
    if new.built < present.built:
        return f"of {new.built:%Y-%m-%d %H:%M:%S} is older than the present one of {present.built:%Y-%m-%d %H:%M:%S}"
    dates = {source.name: source.date for source in new.sources}
    for source in present.sources:
        if source.name not in dates:
            return f"lacks the source {source.name}, which the present one has"
        if dates[source.name] < min(source.date, present.built.date()):
            return (
                f"has older data of {source.name} ({dates[source.name]}) than the present one ({source.date})"
            )
    return ""


def source_statuses(summary: FeedSummary, at: datetime, max_age_s: int) -> tuple[FeedSourceStatus, ...]:
    """Return each source, and whether it is too old. With `max_age_s` 0, none is."""
    statuses = []
    for source in summary.sources:
        age = at.date() - min(source.date, summary.built.date()) - _MONTH * (source.name == "microsoft")
        is_old = 0 < max_age_s < age.total_seconds()
        statuses.append(FeedSourceStatus(source.name, source.date, source.records, source.skipped, is_old))
    return tuple(statuses)
