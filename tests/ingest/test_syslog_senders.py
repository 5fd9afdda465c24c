"""The encodings and time zones of syslog senders, from their options."""

from __future__ import annotations

from datetime import datetime

import pytest

from garrison.analysis.event import Arrival
from garrison.analysis.run import Analyzer
from garrison.config.model import RemoteConfig
from garrison.core.errors import ConfigError
from garrison.ingest.syslog_senders import FAULT_SHOWN_S, SenderEncodings, list_zone_ranges
from tests.local.lab import parse_sections
from tests.support.starter import starter_program

OPTIONS = """<encoding>GBK</encoding><time_zone>Asia/Shanghai</time_zone>
<sender><address>10.2.0.0/16</address><encoding>cp1252</encoding><time_zone>Europe/Berlin</time_zone></sender>
<sender><address>10.2.0.7</address><encoding>utf8</encoding></sender>"""


def parse_ports(*options: str) -> tuple[RemoteConfig, ...]:
    form = "<remote><connection>syslog</connection><port>{}</port><allowed-ips>any</allowed-ips>{}</remote>"
    return parse_sections("".join(form.format(*pair) for pair in enumerate(options, 514))).remotes


def test_the_narrowest_network_names_the_encoding_and_a_misfit_is_reported_for_a_while() -> None:
    encodings = SenderEncodings(*parse_ports(OPTIONS))
    converted = [
        encodings.convert(address, [b"\xd5\xc5\xff"], 0)[0] for address in ("::1", "10.2.0.1", "10.2.0.7")
    ]
    assert converted == [r"张\xff".encode(), "ÕÅÿ".encode(), b"\xd5\xc5\xff"]
    assert encodings.problems(1) == ["lines of the syslog sender ::1 are not GBK: set <encoding> in <remote>"]
    assert encodings.problems(FAULT_SHOWN_S) == []


@pytest.mark.parametrize(
    ("location", "shown", "received", "expected"),
    [
        ("::1", "Jan  1 07:00:00", "2026-12-31T23:00", "2026-12-31T23:00"),
        ("10.1.0.1", "2026-07-01T12:00:00+01:00", "2026-07-01T11:00", "2026-07-01T11:00"),
        ("[001] (fw) any->10.2.0.7", "Oct  1 12:00:00", "2026-11-25T10:00", "2026-10-01T10:00"),
        ("10.2.0.1", "Oct 25 02:30:00", "2026-10-25T00:30", "2026-10-25T00:30"),
        ("10.2.0.1", "Oct 25 02:30:00", "2026-10-25T01:30", "2026-10-25T01:30"),
    ],
)
def test_a_time_without_a_zone_gets_that_of_its_sender(
    location: str, shown: str, received: str, expected: str
) -> None:
    analyzer, at = (
        Analyzer(starter_program(), host_name=b"gate"),
        datetime.fromisoformat(f"{received}Z").timestamp(),
    )
    analyzer.roster.set_zones(list_zone_ranges(parse_ports(OPTIONS)))
    verdict = analyzer.analyze(Arrival("2", location.encode(), f"{shown} host program: text".encode(), at))
    assert verdict and verdict.ecs and verdict.ecs["event.start"] == f"{expected}:00.000Z".encode()


@pytest.mark.parametrize(
    ("ports", "error"),
    [
        (["<encoding>utf-16</encoding>"], "an encoding such as"),
        (["<time_zone>../Beijing</time_zone>"], "a time zone such as"),
        (["<sender><encoding>gbk</encoding></sender>"], "needs one <address>"),
        (["", OPTIONS], "another time zone"),
    ],
)
def test_a_wrong_option_is_refused(ports: list[str], error: str) -> None:
    with pytest.raises(ConfigError, match=error):
        parse_ports(*ports)
