"""File names, rotation and the end of a day."""

from __future__ import annotations

from datetime import date

import pytest

from garrison.alerts.rotation import (
    ABSENT,
    ALERTS_JSON,
    ALERTS_TEXT,
    ARCHIVES_JSON,
    ARCHIVES_TEXT,
    FIREWALL_TEXT,
    DayFile,
    FileDigests,
    OutputStream,
    Rotation,
    choose_next_file,
    choose_resume_file,
    find_days_to_sign_or_compress,
    format_sum_file,
    parse_file_name,
)

DAY = date(2026, 11, 25)
FIRST = DayFile(stream=ALERTS_JSON, day=DAY)


@pytest.mark.parametrize(
    ("stream", "part", "path", "link"),
    [
        (ALERTS_JSON, 0, "alerts/2026/Nov/ossec-alerts-25.json", "alerts/alerts.json"),
        (ALERTS_TEXT, 1, "alerts/2026/Nov/ossec-alerts-25-001.log", "alerts/alerts.log"),
        (ARCHIVES_JSON, 12, "archives/2026/Nov/ossec-archive-25-012.json", "archives/archives.json"),
        (ARCHIVES_TEXT, 0, "archives/2026/Nov/ossec-archive-25.log", "archives/archives.log"),
        (FIREWALL_TEXT, 0, "firewall/2026/Nov/ossec-firewall-25.log", "firewall/firewall.log"),
    ],
)
def test_daily_alert_file_names_are_built_and_parsed_back_into_day_and_part(
    stream: OutputStream, part: int, path: str, link: str
) -> None:
    file = DayFile(stream=stream, day=DAY, part=part)
    assert file.path == path
    assert stream.link_path == link
    found = parse_file_name(stream, file.name)
    assert found is not None
    assert (found.day, found.part, found.is_compressed, found.is_sum) == (25, part, False, False)


@pytest.mark.parametrize(
    "name",
    [
        "ossec-alerts-25.log",
        "ossec-alerts-5.json",
        "ossec-alerts-25-1.json",
        "x",
        "ossec-alerts-25-001.json.sum",
        ".ossec-alerts-25.json.gz.tmp",
    ],
)
def test_parse_file_name_returns_none_for_files_that_are_not_daily_alert_files(name: str) -> None:
    assert parse_file_name(ALERTS_JSON, name) is None


NIGHT = date(2026, 11, 26)


@pytest.mark.parametrize(
    ("today", "open_for_s", "size", "rotation", "part"),
    [
        (DAY, 90_000, 10**12, Rotation(), None),
        (NIGHT, 5, 0, Rotation(), 0),
        (DAY, 599, 2_000_000, Rotation(max_bytes=1_000_000), None),
        (DAY, 600, 2_000_000, Rotation(max_bytes=1_000_000), 1),
        (DAY, 600, 999_999, Rotation(max_bytes=1_000_000), None),
        (DAY, 3600, 1, Rotation(interval_s=3600), 1),
        (DAY, 3599, 1, Rotation(interval_s=3600), None),
        (DAY, 9999, 0, Rotation(interval_s=3600), None),
    ],
)
def test_a_new_alert_file_is_started_on_a_new_day_at_the_size_limit_or_after_the_interval(
    today: date, open_for_s: float, size: int, rotation: Rotation, part: int | None
) -> None:
    found = choose_next_file(FIRST, today=today, open_for_s=open_for_s, size_bytes=size, rotation=rotation)
    assert found == (None if part is None else DayFile(stream=ALERTS_JSON, day=today, part=part))


@pytest.mark.parametrize(
    ("sizes", "part"),
    [
        ({}, 0),
        ({"ossec-alerts-25.json": 10, "ossec-alerts-24-009.json": 1, "ossec-alerts-25-004.log": 1}, 0),
        ({"ossec-alerts-25.json": 10, "ossec-alerts-25-001.json": 10}, 1),
        ({"ossec-alerts-25.json": 10, "ossec-alerts-25-001.json": 2000}, 2),
        ({"ossec-alerts-25.json.gz": 10, "ossec-alerts-25.json.sum": 10}, 1),
        ({"ossec-alerts-25.json": 10, "ossec-alerts-25.json.gz": 10}, 1),
    ],
)
def test_the_last_alert_file_is_reused_after_restart_unless_it_is_full_or_compressed(
    sizes: dict[str, int], part: int
) -> None:
    assert choose_resume_file(ALERTS_JSON, DAY, sizes, Rotation(max_bytes=1000)).part == part


def test_past_days_with_unsigned_or_uncompressed_alert_files_are_found() -> None:
    months = {
        (2026, 10): ["ossec-alerts-31.json", "ossec-alerts-30.json.gz", "ossec-alerts-99.json"],
        (2026, 11): ["ossec-alerts-24-001.json", "ossec-alerts-24.json", "ossec-alerts-25.json", "other"],
    }
    ends = find_days_to_sign_or_compress(ALERTS_JSON, months, DAY, sign=True, compress=True)
    assert [(end.day, [part.part for part in end.parts], end.sign) for end in ends] == [
        (date(2026, 10, 31), [0], True),
        (date(2026, 11, 24), [0, 1], True),
    ]
    signed = {(2026, 11): ["ossec-alerts-24.json", "ossec-alerts-24.json.sum"]}
    assert [
        end.sign for end in find_days_to_sign_or_compress(ALERTS_JSON, signed, DAY, sign=True, compress=True)
    ] == [False]
    assert find_days_to_sign_or_compress(ALERTS_JSON, signed, DAY, sign=True, compress=False) == []
    assert [
        end.parts for end in find_days_to_sign_or_compress(ALERTS_JSON, {}, DAY, sign=True, compress=True)
    ] == [()]
    assert find_days_to_sign_or_compress(ALERTS_JSON, {}, DAY, sign=False, compress=True) == []


def test_the_daily_checksum_file_lists_the_digests_of_that_day_and_of_the_previous_day() -> None:
    (end,) = find_days_to_sign_or_compress(ALERTS_JSON, {}, DAY, sign=True, compress=False)
    assert format_sum_file(end, FileDigests(md5="a", sha1="b", sha256="c"), ABSENT) == (
        "Current checksum:\n"
        "MD5  (logs/alerts/2026/Nov/ossec-alerts-24) = a\n"
        "SHA1 (logs/alerts/2026/Nov/ossec-alerts-24) = b\n"
        "SHA256 (logs/alerts/2026/Nov/ossec-alerts-24) = c\n"
        "\n"
        "Chained checksum:\n"
        "MD5  (logs/alerts/2026/Nov/ossec-alerts-23.json.sum) = none\n"
        "SHA1 (logs/alerts/2026/Nov/ossec-alerts-23.json.sum) = none\n"
        "SHA256 (logs/alerts/2026/Nov/ossec-alerts-23.json.sum) = none\n"
        "\n"
    )
