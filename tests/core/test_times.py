"""Commands, the API, queries and options read the same times and durations."""

import argparse
from datetime import UTC, datetime, timedelta, timezone

import pytest

from garrison.api.alerts.filter import parse_time_value
from garrison.api.http import formats
from garrison.cli.rehearsal.job_client import parse_time_period
from garrison.cli.terminal.time_options import parse_duration_option, validate_time_option
from garrison.core.times import format_duration, parse_duration, parse_iso_time, parse_time
from garrison.query.checks import DateError, FieldKind, compile_clause
from garrison.query.syntax import DATABASE_LIST, SEARCH, Clause

AT = datetime(2026, 3, 1, 12, tzinfo=UTC)
NOW = AT.timestamp()
DURATIONS = {"90": 90, "0.5": 0.5, "45s": 45, "5m": 300, "1.5h": 5_400, "7d": 604_800, "2w": 1_209_600}
AGES_S = DURATIONS | {
    "now": 0,
    "2026-03-01": 43_200,
    "2026-03-01 11:00": 3_600,
    "2026-03-01T11:59:30Z": 30,
    "2026-03-01T19:00+08:00": 3_600,
    "1969-01-01": NOW,
    "999999999w": NOW,
}


@pytest.mark.parametrize(("text", "seconds"), DURATIONS.items())
def test_duration_string_is_parsed_into_seconds(text: str, seconds: float) -> None:
    assert parse_duration(text) == parse_duration_option(text) == seconds


@pytest.mark.parametrize("text", ["", "m", "-1", "5 m", "5M", "1e3", "nan", "now", "5\n", "\u0665", "9" * 13])
def test_invalid_duration_string_is_rejected(text: str) -> None:
    with pytest.raises(argparse.ArgumentTypeError, match="is not a duration; write 90, 5m"):
        parse_duration_option(text)


@pytest.mark.parametrize(("text", "age_s"), AGES_S.items())
def test_api_and_cli_parse_a_time_string_to_the_same_timestamp(text: str, age_s: float) -> None:
    assert formats.TIME.matches(text) and validate_time_option(text) == text
    assert parse_time(text, NOW) == parse_time_value(text, "since", AT) == NOW - age_s


@pytest.mark.parametrize(
    "text", ["", "soon", "2026-02-30", "20260301", "1772366400", "0001-01-01T00:00+01:00"]
)
def test_invalid_or_ambiguous_time_is_refused(text: str) -> None:
    with pytest.raises(argparse.ArgumentTypeError, match="is not a time; write 2026-03-01"):
        validate_time_option(text)


def test_job_time_range_accepts_seconds_without_a_unit_and_the_keyword_now() -> None:
    period = parse_time_period("90", "now")
    assert period.until - period.since == pytest.approx(90)


def test_iso_time_without_a_zone_is_read_in_the_given_zone() -> None:
    assert parse_iso_time("2026-03-01T20:00", timezone(timedelta(hours=8))) == AT


@pytest.mark.parametrize(("value", "op", "age_s"), [("2w", ">", 1_209_600), ("now", "<", 0)])
def test_week_units_and_the_now_keyword_are_valid_dates_in_searches_but_not_wazuh_api_queries(
    value: str, op: str, age_s: int
) -> None:
    clause = Clause(field="seen", op="<", value=value)
    check = compile_clause(clause, FieldKind.DATE, SEARCH, AT)
    assert (check.op, check.wanted) == (op, (NOW - age_s,))
    with pytest.raises(DateError):
        compile_clause(clause, FieldKind.DATE, DATABASE_LIST, AT)


@pytest.mark.parametrize(
    ("seconds", "text"), [(45, "45s"), (90, "1.5m"), (43_200, "12.0h"), (129_600, "1.5d")]
)
def test_duration_round_trips_through_formatting_and_parsing(seconds: int, text: str) -> None:
    assert format_duration(seconds) == text and parse_duration(text) == seconds
