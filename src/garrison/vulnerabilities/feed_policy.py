"""Decides whether a vulnerability feed may replace the cluster's current one, and which of its sources are outdated.
Pure.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from garrison.vulnerabilities.feeds.model import FeedError, FeedSummary, require_trusted_signer
from garrison.vulnerabilities.reports import FeedSourceStatus
from garrison.vulnerabilities.rpc import PublishedFeed, PublishFeed

_MONTH = timedelta(days=35)
"""The extra age that Microsoft's data may have, because Microsoft publishes only on the second Tuesday of a month."""


def validate_replacement_feed(present: PublishedFeed | None, request: PublishFeed) -> None:
    """Raise `FeedError` unless the requested vulnerability feed may replace the current feed `present`.

    The new feed must have the trusted signer and, unless the request allows it, must not be older. The first import
    sets the trusted signer.
    """
    new = request.feed
    require_trusted_signer(new.signer, request.signer or (present or new).signer)
    if new.summary.built > new.imported + timedelta(days=1):  # it would block all later feeds
        raise FeedError(
            f"The feed was built in the future ({new.summary.built:%Y-%m-%d}). Check both clocks."
        )
    if (
        present
        and not request.allows_older
        and (loss := _describe_older_or_missing_data(present.summary, new.summary))
    ):
        raise FeedError(f"The feed {loss}. Import it with --allow-older if you want that.")


def _describe_older_or_missing_data(present: FeedSummary, new: FeedSummary) -> str:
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


def source_statuses(
    summary: FeedSummary, current_time: datetime, max_age_s: int
) -> tuple[FeedSourceStatus, ...]:
    """Return the status of each source of a feed, including whether it is older than `max_age_s`.

    A `max_age_s` of 0 disables that check.
    """
    statuses = []
    for source in summary.sources:
        age = (
            current_time.date()
            - min(source.date, summary.built.date())
            - _MONTH * (source.name == "microsoft")
        )
        is_old = 0 < max_age_s < age.total_seconds()
        statuses.append(FeedSourceStatus(source.name, source.date, source.records, source.skipped, is_old))
    return tuple(statuses)
