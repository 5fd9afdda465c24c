"""The span of the logs' own times, in each format."""

from __future__ import annotations

from datetime import UTC, datetime

import pytest

from garrison.analysis.event import Arrival
from tests.analysis.lab import Lab, rule

NOW = datetime(2027, 1, 1, tzinfo=UTC).timestamp()


COUNT = rule(
    101, "<if_matched_sid>100</if_matched_sid><global_frequency/>", 'level="9" frequency="2" timeframe="120"'
)
BASE = f'<group name="g,">{rule(1, "")}{rule(100, "<if_sid>1</if_sid>")}</group>'


def find_span(first: str, second: str, second_sender: bytes = b"001") -> int:
    analyzer = Lab(COUNT, base=BASE).analyzer
    analyzer.analyze(Arrival("1", b"[001] (a) any->x", first.encode(), NOW))
    verdict = analyzer.analyze(Arrival("1", b"[%b] (a) any->x" % second_sender, second.encode(), NOW))
    assert verdict is not None and verdict.level == 9
    return verdict.log_span_s


@pytest.mark.parametrize(
    "form",
    [
        "Dec 26 10:0{}:00 gate sshd[7]: x",
        "<38>Dec  6 10:0{}:00 gate sshd[7]: x",
        "Oct 10 2026 12:0{}:56 host : %ASA-4-106023: x",
        "[Wed Oct 11 14:0{}:52.123 2026] [error] x",
        "2026-12-26T10:0{}:00.123456+01:00 gate sshd[7]: x",
        "<34>1 2026-12-26T10:0{}:00Z gate su 42 - - x",
        "2026/12/26 10:0{}:00 [error] x",
        '203.0.113.9 - - [26/Dec/2026:10:0{}:00 -0700] "GET / HTTP/1.1" 404 1',
        '{{"win":{{"system":{{"eventID":"4625","systemTime":"2026-12-26T10:0{}:00.123456700Z"}}}}}}',
    ],
)
def test_a_span_counts_only_beyond_the_time_frame(form: str) -> None:
    assert [find_span(form.format(minute), form.format(1)) for minute in (3, 4)] == [0, 180]


@pytest.mark.parametrize(
    ("first", "second", "span_s"),
    [
        ("Dec 31 23:59:50 h p: x", "Jan  1 00:00:10 h p: x", 0),
        ("Dec 31 23:58:00 h p: x", "Jan  1 00:02:00 h p: x", 240),
        ("Feb 28 23:59:50 h p: x", "Mar  1 00:00:10 h p: x", 0),
        ("Dec 26 10:00:00 berlin p: x", "Dec 26 17:00:00 beijing p: x", 0),
        ("Dec 26 10:00:00 h p: x", "2026-12-26 17:00:00 h p: x", 0),
        ("2026-12-26T10:00:00+01:00 h p: x", "2026-12-26T03:30:10-0530 h p: x", 0),
        ("Dec 26 10:00:00 h p: x", "Dec 99 99:00:00 h p: x", 0),
        ("0000-00-00T00:00:00Z h p: x", "no time", 0),
        ("Dec 26 10:00:00 h p: x", "Dec 26 10:00:01 h p: user Dec 26 11:00:00", 0),
        ("type=USER_AUTH msg=audit(1798000000.243:7): x", "type=USER_AUTH msg=audit(1798000154.1:9): x", 154),
    ],
)
def test_years_zones_and_unreadable_times_make_no_false_span(first: str, second: str, span_s: int) -> None:
    assert find_span(first, second) == span_s


def test_times_of_two_senders_are_compared_only_if_they_name_their_zones() -> None:
    assert find_span("Dec 26 10:00:00 h p: x", "Dec 26 17:00:00 h p: x", b"002") == 0
    assert find_span("2026-12-26T10:00:00+01:00 a p: x", "2026-12-26T09:03:00Z b p: x", b"002") == 180
