"""Alerts and rules get the place and the owner of an address from MaxMind DB files."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

import pytest

from garrison.analysis.event import Arrival
from garrison.analysis.native import Arrivals, Intel, PlaceDatabase
from garrison.cli.rules.logtest_jsonl import analyze_logs_in_new_session
from garrison.correlation.messages import SHARED
from tests.analysis.intel.lab import Site, login, make_feed, make_intel, sshd
from tests.analysis.intel.test_hits import firewall, windows
from tests.analysis.lab import AT, child, told
from tests.analysis.test_corpus import lines
from tests.correlation.lab import Session, exchange
from tests.ruleset.test_beside import site
from tests.ruleset.test_layers import stock_program
from tests.support.clock import FakeClock
from tests.support.places import KASSEL, PLACES, write_database
from tests.support.played import played
from tests.support.reference import full_program
from tests.support.starter import starter_program

HOME, FAR, NEAR, NEXT_DOOR = "198.51.100.7", "203.0.113.9", "2001:db8::1", "192.0.2.1"
FIRST, TRAVEL = 208102, 208103
COUNTRY = {"ip": HOME, "country_code2": "DE", "country_name": "Germany"}
CITY = {"region_name": "Hesse", "city_name": "Kassel", "location": {"lat": 51.3, "lon": 9.5}}
OWNER = {"as_number": 64500, "as_organization": "Example"}


@pytest.fixture(scope="module")
def intel(tmp_path_factory: pytest.TempPathFactory) -> Intel:
    places = PLACES | {"192.0.2.0/24": replace(KASSEL, city="Hamburg", lat=53.55, lon=10.0)}
    return make_intel(databases=[write_database(tmp_path_factory.mktemp("places") / "city", places=places)])


@pytest.mark.parametrize(
    "types",
    [
        ("GeoLite2-City", "GeoLite2-ASN"),
        ("DBIP-ASN-Lite (compat=GeoLite2-ASN)", "DBIP-City-Lite"),
        ("ipinfo ipinfo_lite.mmdb", "ipinfo standard_location.mmdb"),
    ],
)
def test_the_files_of_each_vendor_give_the_same_members(types: tuple[str, ...], tmp_path: Path) -> None:
    lab = Site(make_intel(databases=[write_database(tmp_path / name, name) for name in types]))
    (alert,) = lab.alert(sshd(f"Failed password for ana from {HOME} port 4242 ssh2"))
    assert alert["GeoLocation"] == COUNTRY | CITY | OWNER


def test_a_destination_has_its_own_member_and_a_private_or_unknown_address_has_none(intel: Intel) -> None:
    own = child(100001, '<field name="@destination.city">Kassel</field>', 'level="9"', "200651")
    lab = Site(intel, site(own))
    (alert,) = lab.alert(*firewall("10.0.0.5", HOME))
    assert (alert["DestinationGeoLocation"], "GeoLocation" in alert) == (COUNTRY | CITY, False)
    assert [list(alert)[-1] for alert in lab.alert(login("233.1.1.1")) + lab.alert(login("9.9.9.9"))] == [
        "location"
    ] * 2


def test_another_file_is_refused_and_a_damaged_one_fails_its_verification(tmp_path: Path) -> None:
    path = write_database(tmp_path / "city")
    PlaceDatabase(str(path)).verify()
    (tmp_path / "damaged").write_bytes(b"\xff" * 64 + path.read_bytes()[64:])
    (tmp_path / "cut").write_bytes(path.read_bytes()[:500])
    write_database(tmp_path / "other layout", "GeoIP2-Anonymous-IP")
    for name in ("damaged", "cut", "absent", "other layout"):
        with pytest.raises(ValueError, match=r"\w"):
            PlaceDatabase(str(tmp_path / name)).verify()


def test_the_cases_of_the_corpus_for_geoip_get_their_rules(tmp_path: Path) -> None:
    names = {
        "8.8.8.0/24": ("US", "California"),
        "194.69.224.0/24": ("ES", "Madrid"),
        "200.16.16.0/24": ("AR", "Cordoba"),
        "41.78.120.0/24": ("CF", "Haut-Mbomou"),
        "2.136.147.0/24": ("ES", "Andalusia"),
        "2.136.14.0/24": ("ES", "Galicia"),
    }
    places = {network: replace(KASSEL, code=code, region=region) for network, (code, region) in names.items()}
    program, intel = full_program(), make_intel(databases=[write_database(tmp_path / "city", places=places)])
    cases = [case for case in lines("cases.jsonl") if "geoip" in case.get("requires", [])]
    assert len(cases) == 18
    for case in cases:
        found = analyze_logs_in_new_session(program, case["logs"], case["location"], intel=intel)
        assert int(found["rule_id"] or 0) == (case["expected"]["rule_id"] or 0), case["id"]


@pytest.mark.parametrize("ruleset", [starter_program, stock_program])
def test_the_first_login_of_a_user_from_a_country_alerts_once_for_all_hosts(intel: Intel, ruleset) -> None:
    lab = Site(intel, ruleset())
    assert [lab.weigh(login(HOME)), lab.weigh(login(NEXT_DOOR), agent="002")] == [[FIRST], []]
    assert [lab.weigh(login(HOME, "bert")), lab.weigh(login(HOME, "git"))] == [[FIRST], []]
    assert lab.weigh(sshd(f"Failed password for cora from {HOME} port 4242 ssh2")) == []
    assert lab.weigh(*windows("Security/4624", TargetUserName="cora", LogonType="10", IpAddress=HOME)) == [
        FIRST
    ]


@pytest.mark.parametrize(
    ("address", "hours", "expected"),
    [(FAR, 1, True), (FAR, 16, True), (FAR, 17, False), (NEAR, 0.5, True), (NEAR, 1, False), (NEXT_DOOR, 0, False)],
)  # fmt: skip
def test_two_logins_alert_if_they_lie_too_far_apart_for_their_time(
    intel: Intel, address: str, hours: float, expected: bool
) -> None:
    lab = Site(intel)
    lab.weigh(login(HOME))
    lab.at += hours * 3_600
    assert TRAVEL not in lab.weigh(login(address, "bert"), agent="002")
    assert (TRAVEL in lab.weigh(login(address), agent="002")) == expected


def test_the_case_of_a_name_makes_no_other_user(intel: Intel) -> None:
    lab = Site(intel)
    assert [lab.weigh(login(HOME, "Ana")), lab.weigh(login(HOME, "ana"))] == [[FIRST], []]
    assert TRAVEL in lab.weigh(login(FAR, "ANA"))


def test_a_login_without_a_user_and_that_of_an_application_have_no_place(intel: Intel) -> None:
    def sign_in(category: str, address: str) -> str:
        properties = {"servicePrincipalName": "backup", "ipAddress": address, "status": {"errorCode": 0}}
        record = {"operationName": "Sign-in activity", "resultType": "0", "properties": properties}
        return json.dumps({"category": category, **record})

    lab = Site(intel)
    for address in (HOME, FAR):
        assert lab.weigh(*windows("Security/4624", LogonType="3", IpAddress=address)) == []
        assert lab.weigh(sign_in("ServicePrincipalSignInLogs", address)) == []
    assert lab.weigh(sign_in("SignInLogs", HOME)) == [FIRST]


def test_the_alert_of_a_journey_shows_both_logins(intel: Intel) -> None:
    lab = Site(intel)
    lab.alert(login(HOME))
    lab.at += 600
    alert = lab.alert(login(FAR), agent="002")[-1]
    description = "ana logged in from AU only 10 minutes after a login 16390 km away, in Kassel, DE."
    assert (alert["rule"]["description"], alert["previous_log"]) == (description, login(HOME))
    assert alert["GeoLocation"]["city_name"] == "Sydney"


def test_logins_of_a_day_that_arrive_together_are_no_journey(intel: Intel) -> None:
    lab = Site(intel)
    assert [lab.weigh(login(HOME, time="01:00:00")), lab.weigh(login(FAR, time="23:00:00"))] == [[FIRST]] * 2


def test_without_a_database_the_rules_of_places_stay_silent() -> None:
    lab = Site(make_intel(make_feed("f", "a.example")))
    assert lab.weigh(login(HOME)) == lab.weigh(login(FAR)) == []


def test_a_wrong_speed_is_an_error() -> None:
    assert "write kilometers per hour" in told(child(101, "<min_speed>fast</min_speed>"))[0]
    assert "compares two events" in told(child(101, "<min_speed>900</min_speed>"))[0]


@played
async def test_a_login_that_waits_for_the_master_gets_each_alert_once(tmp_path: Path) -> None:
    intel = make_intel(make_feed("bad", FAR), databases=[write_database(tmp_path / "city")])
    clock, options = FakeClock(), {"program": starter_program(), "intel": intel}
    master, worker = (
        Session("m", clock, **options).load(SHARED),
        Session("worker", clock, **options).load("001"),
    )
    for number, address in enumerate((HOME, FAR)):
        arrival = Arrival("1", b"[001] (gate) any->auth.log", login(address).encode(), AT)
        assert not worker.session.evaluate(number, Arrivals([arrival]))
        await exchange(worker, master)
    further = [[own.rule.id for own in verdict.further] for _, verdict in worker.session.finished]
    assert further == [[FIRST], [208001, FIRST]]
    assert [(verdict.rule.id, verdict.layer) for verdict in master.session.added] == [(TRAVEL, "intel")]
