"""Reads `<history>`: the retention of alerts and events, and where their copies are stored. Pure. See docs/history.md."""

from __future__ import annotations

from dataclasses import replace

from garrison.config.model import HistoryBucketConfig, HistoryConfig, RetentionConfig
from garrison.config.options import (
    read_options,
)
from garrison.config.sections.reading import Section

MIN_SIZE_BYTES = 1_000_000
"""The lowest valid `<max_size>` other than 0. A smaller value most likely lacks its unit."""


def read_history(sections: list[Section]) -> HistoryConfig:
    """Parse and merge all `<history>` blocks. Later blocks override earlier ones."""
    config = HistoryConfig()
    for section in sections:
        events, hosts, bucket = (
            section.find_subsection("events"),
            section.find_subsection("hosts"),
            section.find_subsection("s3"),
        )
        config = read_options(section, config)
        if events is not None:
            config = read_options(events, config, "events")
        if hosts is not None:
            config = read_options(hosts, config, "hosts")
            hosts.report_unknown_options()
        alerts = _read_retention(section.find_subsection("alerts"), config.alerts)
        config = replace(
            config,
            alert_files=_read_daily_file_retention(
                section.find_subsection("alert_files"), config.alert_files, alerts
            ),
            archive_files=_read_daily_file_retention(
                section.find_subsection("archive_files"), config.archive_files, alerts
            ),
            alerts=alerts,
            events=_read_retention(events, config.events),
            bucket=_read_s3_bucket_config(bucket) if bucket else config.bucket,
        )
        section.report_unknown_options()
    return config


def _read_daily_file_retention(
    section: Section | None, base: RetentionConfig | None, alert_retention: RetentionConfig
) -> RetentionConfig | None:
    return (
        base
        if section is None
        else _read_retention(section, base or RetentionConfig(max_age_s=alert_retention.max_age_s))
    )


def _read_retention(section: Section | None, base: RetentionConfig) -> RetentionConfig:
    if section is None:
        return base
    config = read_options(section, base)
    if 0 < config.max_bytes < MIN_SIZE_BYTES:
        section.diagnostics.add(
            section.element.line, "<max_size> is less than a megabyte", "add a unit, as in 50G"
        )
    section.report_unknown_options()
    return config


def _read_s3_bucket_config(section: Section) -> HistoryBucketConfig:
    config = read_options(section, HistoryBucketConfig())
    if section.find_last_option("url") is None:
        section.diagnostics.add(
            section.element.line, "<s3> has no <url>", "add <url>s3://bucket/prefix</url>"
        )
    if bool(config.access_key) != bool(config.secret_key):
        section.diagnostics.add(
            section.element.line, "<s3> has only one key", "set <access_key> and <secret_key>, or none"
        )
    section.report_unknown_options()
    return config
