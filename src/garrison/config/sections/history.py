"""Reads `<history>`: how long alerts and events are kept, and where copies go. Pure. See docs/history.md."""

from __future__ import annotations

from dataclasses import replace

from garrison.config.model import HistoryBucketConfig, HistoryConfig, RetentionConfig
from garrison.config.options import (
    read_options,
)
from garrison.config.sections.reading import Section

MIN_SIZE_BYTES = 1_000_000
"""A smaller `<max_size>` most likely lacks its unit."""


def read_history(sections: list[Section]) -> HistoryConfig:
    """Return all `<history>` blocks, later ones over earlier ones."""
    config = HistoryConfig()
    for section in sections:
        events, hosts, bucket = section.only("events"), section.only("hosts"), section.only("s3")
        config = read_options(section, config)
        if events is not None:
            config = read_options(events, config, "events")
        if hosts is not None:
            config = read_options(hosts, config, "hosts")
            hosts.finish()
        alerts = _read_retention(section.only("alerts"), config.alerts)
        config = replace(
            config,
            alert_files=_read_file_retention(section.only("alert_files"), config.alert_files, alerts),
            archive_files=_read_file_retention(section.only("archive_files"), config.archive_files, alerts),
            alerts=alerts,
            events=_read_retention(events, config.events),
            bucket=_read_bucket(bucket) if bucket else config.bucket,
        )
        section.finish()
    return config


def _read_file_retention(
    section: Section | None, former: RetentionConfig | None, alerts: RetentionConfig
) -> RetentionConfig | None:
    return (
        former
        if section is None
        else _read_retention(section, former or RetentionConfig(max_age_s=alerts.max_age_s))
    )


def _read_retention(section: Section | None, former: RetentionConfig) -> RetentionConfig:
    if section is None:
        return former
    config = read_options(section, former)
    if 0 < config.max_bytes < MIN_SIZE_BYTES:
        section.faults.add(
            section.element.line, "<max_size> is less than a megabyte", "add a unit, as in 50G"
        )
    section.finish()
    return config


def _read_bucket(section: Section) -> HistoryBucketConfig:
    config = read_options(section, HistoryBucketConfig())
    if section.last("url") is None:
        section.faults.add(section.element.line, "<s3> has no <url>", "add <url>s3://bucket/prefix</url>")
    if bool(config.access_key) != bool(config.secret_key):
        section.faults.add(
            section.element.line, "<s3> has only one key", "set <access_key> and <secret_key>, or none"
        )
    section.finish()
    return config
