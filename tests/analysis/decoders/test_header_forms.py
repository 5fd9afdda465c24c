"""Syslog headers that `predecode` cannot read correctly."""

from __future__ import annotations

import json
from functools import partial

import pytest

from garrison.analysis.event import Arrival, Event
from garrison.analysis.run import Analyzer
from tests.analysis.decoders.test_decode import analyzers, kid, root
from tests.analysis.lab import Lab, child, decode_header, rule
from tests.support.cost import cost_s
from tests.support.records import build_predecoder_object
from tests.support.reference import ABSENT, ROOT, full_program

CASES = ROOT / "cases/logs-of-today.jsonl"

ROWS: list[tuple[str, str | None, str | None, str | None, str]] = [
    ("Wed 2026-11-25 10:00:00 UTC h sshd[7]: text", "Wed 2026-11-25 10:00:00 UTC", "h", "sshd", "text"),
    ("Wed Nov 25 10:00:00 2026 authpriv.warn dropbear[9]: text", "Wed Nov 25 10:00:00 2026", None, "dropbear", "text"),
    ("<34>1 2003-10-11T22:14:15.003Z mymachine.example.com su - ID47 - 'su root' failed", "2003-10-11T22:14:15.003Z", "mymachine.example.com", "su", "'su root' failed"),
    ("<165>1 2003-08-24T05:14:15.000003-07:00 192.0.2.1 myproc 8710 - - %% It's time", "2003-08-24T05:14:15.000003-07:00", "192.0.2.1", "myproc", "%% It's time"),
    ('1 2003-10-11T22:14:15Z h evntslog - ID47 [a@1 iut="3\\"]" x="1"][b@1 c="d"] \ufeffAn entry', "2003-10-11T22:14:15Z", "h", "evntslog", "An entry"),
    ("<1>1 - - - - - -", None, None, None, ""),
    ("2022-12-19T15:02:53.288Z host prog: x", "2022-12-19T15:02:53.288Z", "host", "prog", "x"),
    ("2022-12-19T15:02:53.288123Z host prog[7]: x", "2022-12-19T15:02:53.288123Z", "host", "prog", "x"),
    ("2022-12-19T15:02:53.288123456+00:00 host prog: x", "2022-12-19T15:02:53.288123456+00:00", "host", "prog", "x"),
    ("2007-06-14T15:48:55Z host prog: x", "2007-06-14T15:48:55Z", "host", "prog", "x"),
    ("2007-06-14T15:48:55+0400 host prog: x", "2007-06-14T15:48:55+0400", "host", "prog", "x"),
    ("Oct 03 2018 17:34:08 host prog: x", "Oct 03 2018 17:34:08", "host", "prog", "x"),
    ("Oct  3 17:34:08 2018 host prog: x", "Oct  3 17:34:08 2018", "host", "prog", "x"),
    ("Dec 29 10:00:01 fe80::1 prog: x", "Dec 29 10:00:01", "fe80::1", "prog", "x"),
    ("Dec 29 10:00:01 2001:db8::1.2.3.4%eth0 prog[1]:x", "Dec 29 10:00:01", "2001:db8::1.2.3.4%eth0", "prog", "x"),
    ("<34>Dec 29 10:00:01 host prog: x", "Dec 29 10:00:01", "host", "prog", "x"),
    ("1 2026-12-18T15:02:53+00:00 host prog 9 - -  x", "2026-12-18T15:02:53+00:00", "host", "prog", "x"),
    ("1 2026-12-18T15:02:53+00:00 host sudo 9 - -     bob : x", "2026-12-18T15:02:53+00:00", "host", "sudo", "   bob : x"),
    ("2026-12-18T15:02:53 host prog: x", "2026-12-18T15:02:53", "host", "prog", "x"),
    ("Dec 18 15:02:58 prog[12]: x", "Dec 18 15:02:58", None, "prog", "x"),
    ("<13>Dec 18 15:02:58 prog: x", "Dec 18 15:02:58", None, "prog", "x"),
    ("2026-04-14T17:35:24Z prog[2099508]: x", "2026-04-14T17:35:24Z", None, "prog", "x"),
    ("2026-04-10T08:16:38.500Z Wa(164) prog[2099566]: x", "2026-04-10T08:16:38.500Z", None, "prog", "x"),
    ("Dec 18 15:02:58 host auth.info prog[12]: x", "Dec 18 15:02:58", "host", "prog", "x"),
    ("Dec 18 15:02:58 host prog]: x", "Dec 18 15:02:58", "host", "prog", "x"),
    ("2026-12-18T15:20:32Z host host prog: x", "2026-12-18T15:20:32Z", "host", "prog", "x"),
    ("Oct 10 2026 12:34:56 fw1 : %ASA-4-106023: x", "Oct 10 2026 12:34:56", "fw1", None, "%ASA-4-106023: x"),
    ("Oct 25 16:27:46 fw1 CEF:0|a|b", "Oct 25 16:27:46", "fw1", None, "CEF:0|a|b"),
    ("Dec 18 15:02:53 relay 1 2026-12-18T15:02:53Z host prog 9 - -  x", "2026-12-18T15:02:53Z", "host", "prog", "x"),
    ("Dec 18 15:02:53 192.0.2.7 2026-12-18T15:02:53.1Z host prog[1]: x", "2026-12-18T15:02:53.1Z", "host", "prog", "x"),
    ("2026-12-18T15:02:53Z relay <34>Dec 18 15:02:52 host prog: x", "Dec 18 15:02:52", "host", "prog", "x"),
    ("2026-12-18 15:22:52,009 prog.actions        [1452]: x", "2026-12-18 15:22:52,009", None, "prog.actions", "x"),
]  # fmt: skip

OTHERS = [
    "",
    "text",
    "2014-06-10T18:18:26Z 14299 TID-55uqo INFO: Booting Sidekiq",
    "2021-04-06T14:54:34.255Z,61d2c86f,15,0,847",
    "%ASA-4-106023: Deny udp",
    "1 2003-10-11T22:14:15Z h app",
    '1 2003-10-11T22:14:15Z h app - - [a x="1" text',
    '{"a":1}',
    "2026-12-18T15:02:53Z ERROR main: text",
    "2026-12-18T15:02:53.123Z INFO: text",
    "2026-12-18 15:22:16 6 [Warning] Access denied",
    "The 12 things: text",
    "haproxy[7]: text",  # existing rules match such lines as a whole
]


@pytest.mark.parametrize(("message", "timestamp", "host", "program", "log"), ROWS)
def test_each_syslog_header_format_is_split_into_timestamp_host_program_and_message(
    message: str, timestamp: str | None, host: str | None, program: str | None, log: str
) -> None:
    header = decode_header(message.encode())
    wanted = tuple(None if text is None else text.encode() for text in (timestamp, host, program, log))
    assert (header.timestamp, header.header_host, header.program_name, header.log) == wanted


@pytest.mark.parametrize("message", OTHERS)
def test_a_message_without_a_known_header_is_read_as_in_wazuh(message: str) -> None:
    plain, strict = decode_header(message.encode()), decode_header(message.encode(), is_strict=True)
    assert (plain.timestamp, plain.program_name, plain.log) == (
        strict.timestamp,
        strict.program_name,
        strict.log,
    )


def test_read_header_does_not_hang_on_huge_repetitive_syslog_headers() -> None:
    for piece in (b"1 - - - - - [", b"[", b'["', b"[]", b'[\\"]', b"a", b":", b"1 "):
        for head in (b"<1>1 - - - - - ", b"Dec 29 10:00:01 ", b"<1>1 ", b""):
            assert cost_s(partial(decode_header, head + piece * 30_000), 0.5) < 0.5


DECODERS = root("prog", "<program_name>^prog$</program_name>") + kid(
    "c", r"<regex>^x (\w+)</regex><order>user</order>", "prog"
)


def judged(analyzer: Analyzer, message: str, location: bytes = b"x") -> Event:
    verdict = analyzer.analyze(Arrival(queue="1", location=location, message=message.encode(), at=1.0))
    assert verdict is not None
    return verdict.event


def test_decoding_is_retried_with_alternative_syslog_header_formats_if_no_decoder_matches() -> None:
    for analyzer in analyzers(DECODERS):
        for head in (row[0].removesuffix("x") for row in ROWS if row[3] == "prog" and row[4] == "x"):
            event = judged(analyzer, head + "x bob")
            assert event.decoder is not None and event.static == {"dstuser": b"bob"}, head
            assert (event.program_name, event.log, event.size) == (b"prog", b"x bob", 5)
            assert event.full_log == (head + "x bob").encode()
            assert event.hostname in (b"host", b"manager") or b":" in event.hostname
        event = judged(analyzer, "<34>Dec 29 10:00:01 host prog: x bob", b"[001] (web) any->x")
        assert (event.hostname, event.header_host) == (b"web", b"host")
        assert event.static == {"dstuser": b"bob"}


def test_hostname_and_program_name_are_set_even_if_a_prematch_matches_the_raw_syslog_header() -> None:
    taken = root("z", r"<prematch>^\d+-\d+-\d+T\S+Z host </prematch>") + DECODERS
    for analyzer in analyzers(taken):
        event = judged(analyzer, "2007-06-14T15:48:55Z host prog: x bob")
        assert event.decoder is not None and event.decoder.name == b"z"
        assert (event.timestamp, event.program_name) == (b"2007-06-14T15:48:55Z", b"prog")
        assert (event.hostname, event.log) == (b"host", b"2007-06-14T15:48:55Z host prog: x bob")


HEADS = [
    "2022-12-19T15:02:53.288Z host myapp: ",
    "2022-12-19T15:02:53.288123Z host myapp[1]: ",
    "2022-12-19T15:02:53Z host myapp[1]: ",
    "2022-12-19T15:02:53+01:00 host myapp: ",
    "2022-12-19T15:02:53.288123+01:00 host myapp: ",
    "1 2026-12-18T15:02:53+00:00 host myapp 7 - - ",
    '1 2026-12-18T15:02:53.123456Z host myapp 7 - [a@1 b="c"]  ',
    "Dec 29 10:00:01 relay 1 2026-12-18T15:02:53Z host myapp 7 - - ",
    "Dec 29 10:00:01 host myapp: ",
    "Dec 29 10:00:01 myapp[3]: ",
]


@pytest.mark.parametrize("head", HEADS)
def test_custom_rules_match_program_name_and_hostname_without_a_decoder(head: str) -> None:
    wanted = "<program_name>^myapp$</program_name> <match>^hello, a text$</match>"
    lab = Lab(rule(300, wanted) + child(301, "<hostname>^host$</hostname>", parent="300"))
    verdict = lab.analyzer.analyze(
        Arrival(queue="1", location=b"/var/log/x", message=(head + "hello, a text").encode(), at=1.0)
    )
    assert verdict is not None and verdict.rule is not None
    assert verdict.rule.id == (301 if "host " in head else 300)
    assert build_predecoder_object(verdict.event).get("hostname") == ("host" if "host " in head else None)
    assert build_predecoder_object(verdict.event)["program_name"] == "myapp"


@pytest.mark.parametrize(
    "head", ["Dec 18 15:02:58 prog[12]: ", "Dec 18 15:02:58 prog: ", "1 - - prog - - - "]
)
def test_the_sender_address_is_the_hostname_if_the_header_has_none(head: str) -> None:
    for analyzer in analyzers(DECODERS):
        verdict = analyzer.analyze(
            Arrival(queue="2", location=b"192.0.2.7", message=(head + "x bob").encode(), at=1.0)
        )
        assert verdict is not None and verdict.event.static == {"dstuser": b"bob"}
        assert verdict.event.hostname == b"192.0.2.7"
        assert build_predecoder_object(verdict.event)["hostname"] == "192.0.2.7"


# The host and the text behind the header of current programs' lines; their programs stand in the cases.
TODAY: dict[str, tuple[str | None, str]] = {
    "asa-106023": ("fw1", ""),
    "dovecot-sql": ("mx1", "auth(info@"),
    "esxi-nohost-sshd": (None, "Failed password"),
    "esxi8-file": (None, "[Originator@6876"),
    "fail2ban-ban": (None, "NOTICE  [sshd] Ban"),
    "firewalld-zone": ("host1", "filter_IN_public_DROP"),
    "firewalld-scan": ("host1", "FINAL_REJECT"),
    "fortigate-cef": ("fw1", "CEF:0|Fortinet"),
    "named-cache": ("ns1", "client @"),
    "opnsense-audit": ("fw1.example.org", "user installer"),
    "own-rule-program": ("host1", "hello"),
    "pfsense-5424": ("fw1.example.org", "/index.php: "),
    "pfsense-filterlog": (None, "146,,,"),
    "rsyslog5424-accept": ("host1", "Accepted password"),
    "rsyslog5424-brute": ("host1", "Failed password"),
    "unifi-cef": ("gw1", "CEF:0|Ubiquiti"),
    "vcenter-login": ("vc1", "Event [575792]"),
    "nginx-devlog": ("web-1", "203.0.113.57 - -"),
    "sudo-notty-forbidden": ("web-1", "     bob : user NOT"),
}


@pytest.mark.skipif(not CASES.exists(), reason=ABSENT)
def test_sample_logs_of_modern_programs_are_split_into_host_program_and_message() -> None:
    analyzer = Analyzer(full_program(), host_name=b"manager")
    for case in map(json.loads, CASES.read_text("utf-8").splitlines()):
        if case.get("queue", "1") != "1":
            continue
        for line in case["log"] if isinstance(case["log"], list) else [case["log"]]:
            event = judged(analyzer, line)
            if case["expected_program"] is not None:
                assert event.program_name == case["expected_program"].encode(), case["id"]
            host, text = TODAY.get(case["id"], ("web-1" if " web-1 " in line[:45] else None, ""))
            assert event.header_host == (None if host is None else host.encode()), case["id"]
            assert event.log.startswith(text.encode()), case["id"]


@pytest.mark.parametrize(
    ("log", "host"),
    [
        ("2026-12-18 15:02:53,001 gate proftpd[7]: text", "gate"),
        ("2026-12-18 15:02:53,001 Error app: text", None),
        ("2026-12-18 15:02:53,001 worker has ended", None),
        ("2026-12-18T15:02:53+00:00 INFO app: text", None),
    ],
)
def test_a_word_behind_the_time_of_an_application_is_no_host(log: str, host: str | None) -> None:
    verdict = Analyzer(full_program(), host_name=b"vm").analyze(Arrival("1", b"x", log.encode(), 0.0))
    assert verdict is not None and build_predecoder_object(verdict.event).get("hostname") == host
