"""Real logs meet the feeds, and the layer `intel` weighs their hits."""

from __future__ import annotations

import json
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from garrison.alerts.response import ActiveResponseSelector
from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.intel_fields import INTEL_FIELDS
from garrison.analysis.native import Arrivals
from garrison.analysis.rules.conditions import INTEL_FIELDS as RULE_FIELDS
from garrison.analysis.ruleset_reader import load_ruleset_from_folder
from garrison.analysis.run import Analyzer
from garrison.config.model import RespondingConfig, ResponseConfig
from garrison.ruleset import FOLDER
from tests.analysis.intel.lab import Site, login, make_feed, make_intel, sshd
from tests.analysis.lab import AT, child, rule, told
from tests.ruleset.test_beside import site
from tests.ruleset.test_layers import STRICT, layered, stock_program, takes
from tests.ruleset.windows_events import build_message
from tests.support.reference import with_stock_set
from tests.support.starter import starter_program

BAD, NET, SHA256, MD5 = "203.0.113.9", "198.51.100.0/24", "ab" * 32, "cd" * 16
VALUES = (BAD, NET, "2001:db8::9", "evil.example", "http://files.example/a.exe", SHA256, MD5)
GUESS = sshd(f"Failed password for ana from {BAD} port 4242 ssh2")


def make_site(program: Any = None) -> Site:
    return Site(make_intel(make_feed("bad", *VALUES, tags="scanner,tlp:clear")), program)


def windows(event: str, **values: str) -> tuple[str, str]:
    return build_message({"windows": event, **values}), "f"


def suricata(kind: str, **members: Any) -> tuple[str, str]:
    flow = {"timestamp": "2026-11-25T10:00:00.0+0000", "src_ip": "10.0.0.5", "dest_ip": "192.0.2.80"}
    return json.dumps({**flow, "event_type": kind, **members}), "1"


def zeek(**members: Any) -> tuple[str, str]:
    flow = {"ts": 1795576975.1, "uid": "C1", "id.orig_h": "10.0.0.5", "id.resp_h": "192.0.2.80"}
    return json.dumps(flow | members), "1"


def aws(**members: Any) -> tuple[str, str]:
    return json.dumps({"integration": "aws", "aws": members}), "1"


def integrity(change: str) -> tuple[str, str]:
    attributes = {"type": "file", "size": 3, "hash_md5": "1" * 32, "hash_sha256": SHA256}
    data = {"path": "/tmp/x", "mode": "realtime", "type": change, "timestamp": 1, "attributes": attributes}
    return json.dumps({"type": "event", "data": data}), "8"


def squid(request: str, peer: str = "HIER_DIRECT/192.0.2.80") -> tuple[str, str]:
    return f"1795576975.123    7 10.0.0.5 TCP_MISS/200 512 {request} - {peer} -", "1"


def firewall(source: str, destination: str) -> tuple[str, str]:
    packet = f"IN=eth0 OUT= SRC={source} DST={destination} LEN=60 PROTO=TCP SPT=4242 DPT=443"
    return f"Nov 25 10:00:00 gate kernel: [UFW BLOCK] {packet}", "1"


CLOUD_LOGIN = {
    "integration": "aws",
    "aws": {
        "source": "cloudtrail",
        "eventSource": "signin.amazonaws.com",
        "eventName": "ConsoleLogin",
        "sourceIPAddress": BAD,
        "userIdentity": {"type": "IAMUser", "userName": "ana"},
        "additionalEventData": {"MFAUsed": "Yes"},
        "responseElements": {"ConsoleLogin": "Success"},
    },
}
WEB = f'{BAD} - - [25/Nov/2026:10:00:00 +0000] "GET http://evil.example/ HTTP/1.1" 200 9 "-" "x"'
REPLY = {"dest_ip": BAD, "src_port": 80, "dest_port": 51234}
VPC = {"source": "vpc", "srcaddr": "10.0.0.5", "dstaddr": BAD}
REQUEST = {"dest_ip": "10.0.0.8", "dest_port": 80, "http": {"hostname": "evil.example", "url": "/"}}
IIS = f"2026-11-25 10:00:00 10.0.0.5 GET http://evil.example/ - 80 - {BAD} Mozilla - 200 0 0 5"
BIND = "Nov 25 10:00:00 gate named[1]: client @0x7f 192.0.2.9#47633 (evil.example): "
CASES = {
    "failed cloud login": (aws(**CLOUD_LOGIN["aws"] | {"responseElements": {"ConsoleLogin": "Failure"}}), []),
    "anonymous session": (
        windows("Security/4624", TargetUserName="ANONYMOUS LOGON", LogonType="3", IpAddress=BAD),
        [],
    ),
    "proxy's server": (squid("GET http://a.example/", f"HIER_DIRECT/{BAD}"), [208002]),
    "scan of IIS": ((IIS, "1"), []),
    "refused query": ((BIND + "query (cache) 'evil.example/A/IN' denied", "1"), []),
    "Unbound's query": (
        ("Nov 25 10:00:00 gate unbound[1]: [1:0] info: 10.0.0.5 evil.example. A IN", "1"),
        [208004],
    ),
    "Zeek's query": (zeek(query="evil.example"), [208004]),
    "Zeek's answer": (zeek(query="shop.example", answers=["a.example", BAD]), [208003]),
    "Zeek's request": (zeek(host="files.example", uri="/a.exe"), [208002]),
    "Zeek's handshake": (zeek(server_name="evil.example"), [208002]),
    "Suricata's answer": (suricata("dns", dns={"grouped": {"A": [BAD]}}), [208003]),
    "page for a scanner": (suricata("fileinfo", **REPLY), []),
    "packet for a client": (suricata("alert", dest_ip=BAD, direction="to_client"), []),
    "packet from a server": (
        suricata("alert", src_ip=BAD, direction="to_client", flow={"dest_ip": BAD}),
        [208002],
    ),
    "flow from a low port": (suricata("flow", **REPLY), [208002]),
    "download": (suricata("fileinfo", **REPLY, http=REQUEST["http"]), [208002]),
    "request from outside": (suricata("http", src_ip="192.0.2.9", **REQUEST), []),
    "request from outside, too": (
        suricata("http", src_ip="192.0.2.9", **REQUEST | {"dest_ip": "192.168.0.8"}),
        [],
    ),
    "request from inside": (suricata("http", src_ip="192.168.0.9", **REQUEST), [208002]),
    "request from inside, too": (suricata("http", **REQUEST), [208002]),
    "reply in a flow log": (aws(**VPC, srcport=22, dstport=51234), []),
    "request in a flow log": (aws(**VPC, srcport=51234, dstport=4444), [208002]),
    "inbound on Windows": (windows("Security/5156", Direction="%%14592", DestAddress=BAD), []),
    "outbound on Windows": (windows("Security/5156", Direction="%%14593", DestAddress=BAD), [208002]),
    "inbound for Sysmon": (windows("Sysmon/3", Initiated="false", DestinationIp=BAD), []),
    "failed login": ((GUESS, "1"), []),
    "login": ((login(BAD), "1"), [208001]),
    "login from a network": ((login("198.51.100.7"), "1"), [208001]),
    "login over IPv6": ((login("2001:db8:0:0::9"), "1"), [208001]),
    "login from a neighbor": ((login("203.0.113.90"), "1"), []),
    "Windows login": (
        windows("Security/4624", TargetUserName="ana", LogonType="10", IpAddress=f"::ffff:{BAD}"),
        [208001],
    ),
    "cloud login": ((json.dumps(CLOUD_LOGIN), "1"), [208001]),
    "packet from it": (firewall(BAD, "10.0.0.5"), []),
    "packet to it": (firewall("10.0.0.5", BAD), [208002]),
    "proxy": (squid("GET http://FILES.example:80/a.exe?x"), [208002]),
    "proxy, other path": (squid("GET http://files.example/b.exe"), []),
    "tunnel of a proxy": (squid("CONNECT www.evil.example:443"), [208002]),
    "scan for open proxies": ((WEB, "1"), []),
    "query": (("Nov 25 10:00:00 gate dnsmasq[5]: query[A] a.b.evil.example from 10.0.0.5", "1"), [208004]),
    "answer": ((f"Nov 25 10:00:00 gate dnsmasq[5]: reply shop.example is {BAD}", "1"), [208003]),
    "Sysmon's answers": (
        windows("Sysmon/22", QueryName="shop.example", QueryResults=f"type:  5 a.example;::ffff:{BAD};"),
        [208003],
    ),
    "Sysmon's connection": (windows("Sysmon/3", SourceIp="10.0.0.5", DestinationIp=BAD), [208002]),
    "Sysmon's hashes": (
        windows("Sysmon/1", Image="C:\\a.exe", Hashes=f"MD5={MD5.upper()},SHA256={SHA256.upper()}"),
        [208005],
    ),
    "IMPHASH": (windows("Sysmon/1", Image="C:\\a.exe", Hashes=f"MD5={'1' * 32},IMPHASH={MD5}"), []),
    "new file": (integrity("added"), [208005]),
    "deleted file": (integrity("deleted"), []),
    "Suricata's request": (suricata("http", http={"hostname": "files.example", "url": "/a.exe"}), [208002]),
    "Suricata's handshake": (suricata("tls", tls={"sni": "evil.example"}), [208002]),
    "Suricata's query": (suricata("dns", dns={"queries": [{"rrname": "evil.example"}]}), [208004]),
    "two roles": (suricata("fileinfo", dest_ip=BAD, fileinfo={"sha256": SHA256}), [208002, 208005]),
}


@pytest.mark.parametrize("ruleset", [starter_program, stock_program])
@pytest.mark.parametrize("name", CASES)
def test_a_hit_is_weighed_by_its_role_and_changes_no_other_verdict(name: str, ruleset: Any) -> None:
    event, expected = CASES[name]
    assert make_site(ruleset()).weigh(*event) == expected
    with_feed, without = make_site(ruleset()).alert(*event), Site(make_intel(), ruleset()).alert(*event)
    others = [alert for alert in with_feed if alert["rule"].get("layer") != "intel"]
    assert [{key: alert[key] for key in alert if key != "indicators"} for alert in others] == without


def test_a_listed_scanner_is_a_remark_on_the_ordinary_alert() -> None:
    (alert,) = make_site().alert(GUESS)
    (remark,) = alert["indicators"]
    assert remark.pop("listed").endswith("Z")
    names = {"feed": "bad", "kind": "address", "value": BAD, "field": "srcip", "observed": BAD}
    assert remark == names | {"role": "source", "age_days": 3, "tags": ["scanner", "tlp:clear"]}


def test_the_alert_of_a_login_names_all_feeds_and_repeats_after_an_hour() -> None:
    lab = Site(make_intel(make_feed("one", "198.51.100.7"), make_feed("two", NET)))
    description = lab.alert(login("198.51.100.7"))[-1]["rule"]["description"]
    assert description == "ana logged in from 198.51.100.7, which is listed in one,two."
    assert lab.weigh(login("198.51.100.7")) == []
    lab.at += 3_600
    assert lab.weigh(login("198.51.100.7")) == [208001]


def test_a_hit_that_only_the_starter_decodes_is_a_remark_on_the_alert_of_the_first_layer() -> None:
    (alert,) = make_site(layered(takes(5))).alert(GUESS)
    assert (alert["rule"]["id"], "data" in alert, alert["indicators"][0]["value"]) == ("5700", False, BAD)


@pytest.mark.long
def test_no_silence_of_another_rule_hides_a_hit_and_a_strict_ruleset_keeps_the_layer() -> None:
    success = takes(3, more="<group>authentication_success,</group>")
    for program in (
        layered(success, child(100001, "", 'level="0"', "5700")),
        site(child(100001, "", 'level="0"', "200101")),
    ):
        assert [alert["rule"]["id"] for alert in make_site(program).alert(login(BAD))] == ["208001"]
    strict = compile_program(replace(with_stock_set(), thresholds=STRICT))
    assert make_site(strict).weigh(login(BAD)) == [208001]


def test_a_rule_with_the_groups_of_both_outcomes_leaves_the_decision_to_the_starter() -> None:
    both = takes(3, more="<group>authentication_failed,authentication_success,</group>")
    assert [make_site(layered(both)).weigh(log) for log in (GUESS, login(BAD))] == [[], [208001]]


def test_a_site_can_weigh_otherwise() -> None:
    own = (
        child(100001, '<field name="@indicator.tags">scanner</field>', 'level="11"', "200104")
        + child(100002, '<field name="@indicator.feed">^bad$</field>', 'level="0"', "208002")
        + child(100003, '<field name="@rule.id">200104,</field>', 'level="7"', "208000")
    )
    lab = make_site(site(own))
    assert [alert["rule"]["id"] for alert in lab.alert(GUESS)] == ["100001", "100003"]
    assert lab.weigh(*firewall("10.0.0.5", BAD)) == []


def test_a_log_cannot_forge_a_hit() -> None:
    forged = {
        "@subject": "indicator",
        "@indicator": {"role": "file", "feed": "x"},
        "indicators": [{"feed": "x"}],
    }
    lab = make_site(site(rule(100001, '<field name="@indicator.feed">x</field>', 'level="9"')))
    assert lab.alert(json.dumps(forged)) == []


def test_each_field_of_rules_loads_and_a_misspelled_one_gets_a_warning() -> None:
    fields = "".join(f'<field name="{name.decode()}">x</field>' for name in RULE_FIELDS)
    assert len(make_site(site(child(100001, fields, parent="200104"))).alert(GUESS)) == 1
    (warning,) = told(child(101, '<field name="@indicator.tag">x</field>'))
    assert warning.endswith("is no field of hits or places; did you mean @indicator.tags?")


def test_a_site_extends_the_table_of_fields_and_learns_of_a_wrong_line() -> None:
    lines = b"peer.name:destination host\njson/dest_ip:off\nx:target host\n"
    program = compile_program(replace(load_ruleset_from_folder(FOLDER), lists={INTEL_FIELDS: lines}))
    assert [warning.found for warning in program.warnings] == ["the line of x is left out"]
    assert make_site(program).weigh('{"peer": {"name": "evil.example:8443"}}') == [208002]
    assert make_site(program).weigh(f'{{"dest_ip": "{BAD}"}}') == []
    assert make_site().weigh(f'{{"dest_ip": "{BAD}"}}') == [208002]


def test_a_field_that_an_alias_fills_is_matched_too() -> None:
    own = rule(100001, '<field name="who">.</field><alias name="srcip">who</alias>', 'level="5"')
    (alert,) = make_site(site(own)).alert(f'{{"who": "{BAD}"}}')
    assert alert["indicators"][0]["field"] == "srcip"


def test_an_alert_says_that_it_lacks_hits_and_many_of_one_role_displace_no_other() -> None:
    answers = [f"n{number}.example" for number in range(40)]
    lab = Site(make_intel(make_feed("f", *answers, SHA256)))
    lookup, file = lab.alert(*suricata("dns", dns={"answers": answers}, fileinfo={"sha256": SHA256}))
    assert (len(lookup["indicators"]), lookup["has_more_indicators"], file["rule"]["id"]) == (
        17,
        True,
        "208005",
    )


PIECES = "evil.example . : :: / // @ [ ] % %4 ? # = , 1 255 ffff http: MD5= é \\ -".split()


@given(st.lists(st.sampled_from([*PIECES, " ", BAD, MD5]), max_size=12).map("".join))
def test_no_value_in_another_field_costs_an_event_its_hit(text: str) -> None:
    members = {"http": {"hostname": text, "url": text}, "tls": {"sni": text}, "dns": {"rrname": text}}
    assert 208005 in make_site().weigh(*suricata("x", **members, fileinfo={"md5": text, "sha256": SHA256}))


def test_only_a_response_that_names_the_rule_answers_a_hit() -> None:
    verdict = make_site().judge(*firewall("10.0.0.5", BAD))[-1]
    for options, expected in (({"level": 7}, False), ({"rules_id": (208002,)}, True)):
        response = ResponseConfig(name="drop0", executable="drop", on_sender=True, **options)
        selector = ActiveResponseSelector(RespondingConfig(responses=(response,)), "")
        assert bool(selector.find_triggered_responses(verdict)) == expected


def test_a_change_of_the_feeds_holds_from_the_next_event_also_for_threads_that_work_ahead() -> None:
    intel = make_intel()
    analyzer = Analyzer(starter_program(), host_name=b"m", intel=intel)
    counts = []
    for feeds in ([], [make_feed("bad", BAD)], []):
        intel.set_feeds(feeds)
        batch = Arrivals(
            [Arrival("1", b"x", log.encode(), AT) for log in (firewall("10.0.0.5", BAD)[0], WEB)]
        )
        analyzer.core.work_ahead(batch)
        verdicts = [verdict for _, verdict in analyzer.analyze_prepared(batch).to_list()]
        counts.append([(len(verdict.further), verdict.enrichment is not None) for verdict in verdicts])
    assert counts == [[(0, False)] * 2, [(1, True), (0, True)], [(0, False)] * 2]
