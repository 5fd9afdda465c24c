"""The alert files of a time range."""

from __future__ import annotations

from datetime import date

from garrison.history.search.days import find_day_files


def test_files_are_listed_once_with_the_newest_first() -> None:
    first, last = date(2026, 10, 31), date(2026, 11, 2)
    names = {
        (2026, 10): ["ossec-alerts-30.json.gz", "ossec-alerts-31.json.gz", "ossec-alerts-31.json", "ossec-alerts-31.log"],
        (2026, 11): [
            "ossec-alerts-01.json", "ossec-alerts-01.json.sum", "ossec-alerts-01-001.json.gz", "ossec-alerts-01-010.json",
            "ossec-alerts-03.json", "ossec-alerts-99.json", "../x", "alerts.json",
        ],
    }  # fmt: skip
    assert [file.name for file in find_day_files(names, first, last)] == [
        "ossec-alerts-01-010.json",
        "ossec-alerts-01-001.json",
        "ossec-alerts-01.json",
        "ossec-alerts-31.json",
    ]
