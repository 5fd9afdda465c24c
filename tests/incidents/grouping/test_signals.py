from __future__ import annotations

from typing import Any

import msgspec
import pytest

from garrison.core.decoding import decode_json
from garrison.history.columns import COALESCED_COLUMNS
from garrison.incidents.grouping.signals import Signal, collect_signals
from tests.incidents.lab import START, alert_line


def read_signal(line: bytes) -> Signal:
    (signal,), malformed = collect_signals([line])
    assert not malformed
    return decode_json(msgspec.json.encode(signal), type=Signal)


@pytest.mark.parametrize(
    ("column", "path"),
    [
        (column, path)
        for column in ("source.ip", "user.name", "source.user.name")
        for path in COALESCED_COLUMNS[column]
    ],
)
def test_a_signal_reads_each_field_that_the_search_reads(column: str, path: str) -> None:
    members: Any = "192.0.2.7"
    for name in reversed(path.split(".")):
        members = {name: members}
    signal = read_signal(alert_line(**members))
    assert (signal.address if column == "source.ip" else signal.account) == "192.0.2.7"


@pytest.mark.parametrize(
    ("written", "address"),
    [("::ffff:192.0.2.7", "192.0.2.7"), ("2001:DB8:0::1", "2001:db8::1")]
    + [(text, "") for text in ("10.1.0.1", "127.0.0.1", "-", "224.0.0.251", ["192.0.2.7"])],
)
def test_only_the_address_of_another_host_counts(written: object, address: str) -> None:
    assert read_signal(alert_line(data={"srcip": written})).address == address


@pytest.mark.parametrize(
    "odd", [b'"win":5', b'"aws":{"userIdentity":[]}', b'"dstuser":"\xff"', b'"dstuser":"\\ud800"']
)
def test_an_odd_field_of_a_log_does_not_hide_the_alert(odd: bytes) -> None:
    line = alert_line(data={"srcip": "192.0.2.7", "odd": 1}).replace(b'"odd": 1', odd)
    assert read_signal(line).address == "192.0.2.7"


def test_equal_alerts_of_one_minute_become_one_signal() -> None:
    signals, _ = collect_signals(alert_line(START + second) for second in range(70))
    assert [(signal.count, signal.last_at - signal.first_at) for signal in signals] == [(60, 59), (10, 9)]


def test_syslog_senders_are_hosts_of_their_own() -> None:
    assert read_signal(alert_line(host=0, predecoder={"hostname": "fw1"})).host.name == "fw1"


def test_findings_about_the_state_of_a_host_give_no_signal() -> None:
    line = alert_line(rule={"id": "1", "level": 13, "groups": ["vulnerability-detector"]})
    assert collect_signals([line]) == ([], [])


def test_malformed_lines_are_named_with_their_reason() -> None:
    signals, malformed = collect_signals([b"{", b"\n", b"{}", alert_line(timestamp="soon"), alert_line()])
    assert len(signals) == 1
    assert malformed == [
        (0, "it is no JSON object"),
        (2, "Object missing required field timestamp"),
        (3, "its timestamp is no ISO time"),
    ]


@pytest.mark.parametrize(
    ("groups", "data", "outcome"),
    [
        (["authentication_failed"], {}, "failed"),
        (["authentication_failed", "authentication_success"], {}, "entered"),
        (["invalid_login"], {}, ""),
        (["web"], {"id": "404"}, "failed"),
        (["web"], {"id": "301"}, "failed"),
        (["web"], {"id": "302"}, ""),
        (["windows"], {"id": "400"}, ""),
        (["recon"], {"srcip": "192.0.2.1"}, "failed"),
        (["recon"], {}, ""),
    ],
)
def test_the_groups_and_the_status_of_a_web_request_tell_the_outcome(
    groups: list[str], data: dict[str, str], outcome: str
) -> None:
    (signal,), _ = collect_signals([alert_line(rule={"id": "1", "level": 12, "groups": groups}, data=data)])
    assert signal.outcome == outcome
