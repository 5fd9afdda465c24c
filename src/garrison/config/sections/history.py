"""Reads `<history>`: how long alerts and events are kept, and where copies go. Pure. See docs/history.md."""

from __future__ import annotations

import re

from garrison.config.model import HistoryBucketConfig, HistoryConfig, RetentionConfig
from garrison.config.sections.reading import Section

MIN_AGE_S = 3600
"""A shorter `<max_age>` is most likely a number of days without its `d`, which would delete everything."""
MIN_SIZE_BYTES = 1_000_000
"""A smaller `<max_size>` most likely lacks its unit too."""


def read_history(sections: list[Section]) -> HistoryConfig:
    """Return all `<history>` blocks, later ones over earlier ones."""
    config = HistoryConfig()
    for section in sections:
        events, bucket = section.only("events"), section.only("s3")
        alerts = _retention(section.only("alerts"), config.alerts)
        config = HistoryConfig(
            alert_files=_file_retention(section.only("alert_files"), config.alert_files, alerts),
            archive_files=_file_retention(section.only("archive_files"), config.archive_files, alerts),
            keeps_events=events.flag("enabled", config.keeps_events) if events else config.keeps_events,
            alerts=alerts,
            events=_retention(events, config.events),
            hosts_max_age_s=_hosts_age_s(section.only("hosts"), config.hosts_max_age_s),
            max_disk_percent=section.number("max_disk_percent", config.max_disk_percent, 1, 100),
            seal_after_s=section.interval("seal_after", config.seal_after_s, 1),
            copy_from=config.copy_from + section.texts("copy_from"),
            bucket=_bucket(bucket) if bucket else config.bucket,
        )
        section.finish()
    return config


def _hosts_age_s(section: Section | None, former_s: int) -> int:
    if section is None:
        return former_s
    age_s = section.interval("max_age", former_s, MIN_AGE_S)
    section.finish()
    return age_s


def _file_retention(
    section: Section | None, former: RetentionConfig | None, alerts: RetentionConfig
) -> RetentionConfig | None:
    return (
        former
        if section is None
        else _retention(section, former or RetentionConfig(max_age_s=alerts.max_age_s))
    )


def _retention(section: Section | None, former: RetentionConfig) -> RetentionConfig:
    if section is None:
        return former
    found = RetentionConfig(
        max_age_s=section.interval("max_age", former.max_age_s, MIN_AGE_S),
        max_bytes=section.size("max_size", former.max_bytes),
    )
    if 0 < found.max_bytes < MIN_SIZE_BYTES:
        section.faults.add(
            section.element.line, "<max_size> is less than a megabyte", "add a unit, as in 50G"
        )
    section.finish()
    return found


def _bucket(section: Section) -> HistoryBucketConfig:
    def matching(name: str, pattern: str, example: str) -> str:
        return section.text(
            name, "", lambda text: None if re.fullmatch(pattern, text) else f"a URL such as {example}"
        )

    found = HistoryBucketConfig(
        url=matching("url", r"s3://[a-z0-9][a-z0-9.\-]+(/[\w.\-/]*)?", "s3://bucket/prefix"),
        endpoint=matching("endpoint", r"https?://[^\s@]+", "https://s3.example.org:9000"),
        region=section.text("region", ""),
        access_key=section.text("access_key", ""),
        secret_key=section.text("secret_key", ""),
    )
    if section.last("url") is None:
        section.faults.add(section.element.line, "<s3> has no <url>", "add <url>s3://bucket/prefix</url>")
    if bool(found.access_key) != bool(found.secret_key):
        section.faults.add(
            section.element.line, "<s3> has only one key", "set <access_key> and <secret_key>, or none"
        )
    section.finish()
    return found
