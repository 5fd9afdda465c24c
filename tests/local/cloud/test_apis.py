"""The collectors of Office 365, Microsoft Graph and GitHub, against a local server."""

from __future__ import annotations

import json
from collections.abc import Iterator
from email.utils import formatdate
from pathlib import Path

import pytest

from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.presence import Presence
from garrison.core.tasks import Stop, TaskSet
from garrison.local.cloud import api_client, position
from garrison.local.cloud.collector import BATCH_RECORDS, MIN_REFUSED_S, Cursor
from garrison.local.cloud.service import CloudCollectors
from tests.local.cloud.lab import SECRET, CloudLab, Provider, provider
from tests.local.lab import parse_sections
from tests.support.played import played
from tests.support.wait import until

every_api = pytest.mark.parametrize("kind", ["office365", "ms-graph", "github"])


@pytest.fixture
def server() -> Iterator[Provider]:
    with provider() as state:
        yield state


async def begin(tmp_path: Path, server: Provider, kind: str, names: str = "abcde") -> CloudLab:
    """Return a lab whose collector has a position, with one unread record for each name."""
    lab = CloudLab(tmp_path)
    server.records.append((lab.now - 1, "before the first run"))
    assert await lab.make_collector(server.build_section(kind)).run_once()
    server.records += [(lab.now + 1, name) for name in names]
    await lab.time.sleep(60)
    return lab


@every_api
@played
async def test_pages_rate_limits_expired_tokens_and_late_records_give_each_record_once(
    tmp_path: Path, server: Provider, kind: str
) -> None:
    lab = await begin(tmp_path, server, kind)
    collector, began = lab.make_collector(server.build_section(kind)), lab.now
    server.faults = [None, (429, {"Retry-After": "7"}, {}), (503, {}, {})]
    assert await collector.run_once() and lab.now >= began + 7
    await lab.time.sleep(1800)
    assert await collector.run_once()
    server.tokens.clear()
    server.records += [(began, "late"), (lab.now, "new")]
    await lab.time.sleep(900)
    assert await collector.run_once()
    assert await lab.make_collector(server.build_section(kind)).run_once()
    assert lab.list_values(kind, "Id") == [*"abcde", "late", "new"]
    added = {"office365": {"Subscription"}, "ms-graph": {"resource", "relationship"}, "github": set()}[kind]
    event = json.loads(lab.texts[0])
    assert event["integration"] == lab.taken[0][1].decode() == kind and added <= event[kind].keys()


@every_api
@played
async def test_revoked_secret_is_reported_without_the_secret_and_nothing_is_lost(
    tmp_path: Path, server: Provider, kind: str, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("DEBUG")
    lab = await begin(tmp_path, server, kind)
    collector, server.secret = lab.make_collector(server.build_section(kind)), "another"
    assert not await collector.run_once()
    (problem,) = collector.problems()
    assert "HTTP 401" in problem and (kind == "github" or "AADSTS7000215" in problem)
    await lab.time.sleep(2 * 86_400 if kind == "office365" else 7 * 3600)
    server.secret = SECRET
    assert await collector.run_once() and collector.problems() == []
    assert lab.list_values(kind, "Id") == [*"abcde"]
    assert SECRET not in problem + caplog.text


@every_api
@played
async def test_link_to_another_host_is_not_followed(tmp_path: Path, server: Provider, kind: str) -> None:
    lab = await begin(tmp_path, server, kind)
    collector = lab.make_collector(server.build_section(kind))
    with provider() as stranger:
        server.link_url = stranger.url
        assert not await collector.run_once() and "leads away" in collector.problems()[0]
        server.faults = [(302, {"Location": stranger.url}, {})]
        assert not await collector.run_once() and stranger.requests == []
    server.link_url = server.url
    assert await collector.run_once() and lab.list_values(kind, "Id") == [*"abcde"]


@played
async def test_position_stays_until_events_are_written_and_repeats_have_the_same_ids(
    tmp_path: Path, server: Provider
) -> None:
    lab, tasks = await begin(tmp_path, server, "github"), TaskSet("test")
    lab.is_writing = False
    tasks.start(lab.make_collector(server.build_section("github")).run_once(), name="former master")
    await until(lambda: len(lab.ids) == 5)
    await tasks.cancel_all()
    lab.is_writing = True
    assert await lab.make_collector(server.build_section("github")).run_once()
    assert lab.ids[:5] == lab.ids[5:] and len(set(lab.ids)) == 5


@played
async def test_replay_of_the_write_ahead_log_keeps_the_ids(tmp_path: Path) -> None:
    killed, stop, tasks = CloudLab(tmp_path), Stop(), TaskSet("test")
    killed.is_writing = False
    await killed.events.submit_with_ids("github", [(b"000-a", b"{}"), (b"000-b", b"{}")])
    lab = CloudLab(tmp_path)
    replayed = lab.journals.schedule_replay()
    tasks.start(lab.journals.run(stop), name="replay")
    assert await replayed == 2 and lab.ids == [b"000-a", b"000-b"]
    await tasks.cancel_all()


@played
async def test_long_rate_limit_of_github_pauses_all_requests(tmp_path: Path, server: Provider) -> None:
    lab = await begin(tmp_path, server, "github")
    collector = lab.make_collector(server.build_section("github"))
    server.faults = [(403, {"x-ratelimit-remaining": "0", "x-ratelimit-reset": f"{lab.now + 900:.0f}"}, {})]
    assert not await collector.run_once() and not await collector.run_once()
    assert len(server.requests) == 1 and "limits its requests" in collector.problems()[0]
    await lab.time.sleep(900)
    assert await collector.run_once() and len(lab.texts) == 5


@played
async def test_office_starts_a_missing_subscription_and_reports_records_that_are_gone(
    tmp_path: Path, server: Provider
) -> None:
    lab, server.is_subscribed = await begin(tmp_path, server, "office365", ""), False
    collector = lab.make_collector(server.build_section("office365"))
    assert await collector.run_once() and server.is_subscribed
    await lab.time.sleep(8 * 86_400)
    assert await collector.run_once() and "no longer has those since" in collector.problems()[0]


def test_full_late_window_is_shortened_from_its_old_end(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(position, "MAX_SEEN_ITEMS", 2)
    place = position.Position(0, 30, {1: 10, 2: 20, 3: 30, 4: 40})
    assert not place.advance(40, 100)
    assert place == position.Position(21, 40, {3: 30, 4: 40})
    assert list(place.plan_windows(70, 100, 30)) == [(21, 51), (51, 70)]


def test_period_whose_items_were_forgotten_is_not_read_again() -> None:
    place = position.Position(0, 90)
    windows = place.plan_windows(100, 100, 30)
    assert next(windows) == (0, 30)
    place.start = 80
    assert list(windows) == [(80, 100)]


@played
async def test_stopped_subscription_is_started_and_reported(tmp_path: Path, server: Provider) -> None:
    lab = await begin(tmp_path, server, "office365")
    collector = lab.make_collector(server.build_section("office365"))
    server.faults = [(400, {}, {"error": {"code": "AF20023"}})]
    assert await collector.run_once() and server.requests[-1].endswith("/start")
    assert "subscription was stopped" in collector.problems()[0]


@pytest.mark.parametrize("kind", ["ms-graph", "github"])
@played
async def test_outage_beyond_the_retention_is_reported_and_collection_goes_on(
    tmp_path: Path, server: Provider, kind: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab = await begin(tmp_path, server, kind, "")
    collector = lab.make_collector(server.build_section(kind))
    monkeypatch.setattr(collector, "step_s", 86_400)
    await lab.time.sleep(8 * 86_400)
    server.records.append((lab.now - 1, "new"))
    if kind == "ms-graph":
        message = "(Parameter 'Minimum allowed time for activityDateTime is 11/26/2026 12:00:00 AM')"
        server.faults = [(400, {}, {"error": {"code": "UnknownError", "message": message}})]
    assert await collector.run_once() and "no longer ha" in collector.problems()[0]
    assert lab.list_values(kind, "Id") == ["new"]


@played
async def test_wrong_clock_fails_the_run_and_keeps_the_position(tmp_path: Path, server: Provider) -> None:
    lab = await begin(tmp_path, server, "github")
    collector, date = lab.make_collector(server.build_section("github")), formatdate(lab.now, usegmt=True)
    await lab.time.sleep(7 * 3600)
    server.faults = [(200, {"Date": date}, [])]
    assert not await collector.run_once() and "set this node's time" in collector.problems()[0]
    assert await collector.run_once() and len(lab.texts) == 5


@played
async def test_position_in_the_future_is_moved_back_and_reported(tmp_path: Path, server: Provider) -> None:
    lab, server.records = CloudLab(tmp_path), []
    collector = lab.make_collector(server.build_section("github"))
    await Cursor.open(lab.deps, collector.name, int(lab.now) + 365 * 86_400)
    server.records.append((lab.now - 60, "a"))
    assert await collector.run_once() and "in the future" in collector.problems()[0]
    assert lab.list_values("github", "Id") == ["a"]


@pytest.mark.parametrize(
    "padding", ["é" * 100_000, ["x" * 50] * 5000, {str(key): "x" * 50 for key in range(5000)}], ids=range(3)
)
@played
async def test_padded_record_stays_json_with_its_fields(
    tmp_path: Path, server: Provider, padding: object
) -> None:
    lab = await begin(tmp_path, server, "github", "")
    server.faults = [(200, {}, [{"padding": padding, "action": "org.add_member"}])]
    assert await lab.make_collector(server.build_section("github")).run_once()
    event = json.loads(lab.texts[0])
    assert event["is_shortened"] and event["github"]["action"] == "org.add_member"


@played
async def test_large_page_is_submitted_in_batches_and_a_huge_one_is_not_parsed(
    tmp_path: Path, server: Provider, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab, sizes = await begin(tmp_path, server, "github", ""), list[int]()
    collector = lab.make_collector(server.build_section("github"))
    monkeypatch.setattr(api_client, "MAX_RESPONSE_VALUES", 1000)
    monkeypatch.setattr(lab.journals, "submit_local_events", lambda events: sizes.append(len(events)))
    server.faults = [(200, {}, [{}] * 1000), (200, {}, [{"a": number} for number in range(300)])]
    assert not await collector.run_once() and "over 1000 values" in collector.problems()[0]
    assert await collector.run_once() and (sum(sizes), max(sizes)) == (300, BATCH_RECORDS)


@played
async def test_same_organization_on_two_servers_has_two_positions(tmp_path: Path, server: Provider) -> None:
    lab = await begin(tmp_path, server, "github")
    await lab.time.sleep(7 * 3600)
    with provider() as other:
        assert await lab.make_collector(other.build_section("github")).run_once()
    assert await lab.make_collector(server.build_section("github")).run_once() and len(lab.texts) == 5


@played
async def test_master_reports_a_candidate_that_lacks_its_collector(
    tmp_path: Path, server: Provider, monkeypatch: pytest.MonkeyPatch
) -> None:
    lab = CloudLab(tmp_path)
    sources = parse_sections(server.build_section("github") + server.build_section("ms-graph")).collectors
    first, second, worker = (
        Presence(lab.deps.link, lab.time, NodeInfo(name=name, address="", type=kind))
        for name, kind in (("m1", "master"), ("m2", "master"), ("w1", "worker"))
    )
    master = CloudCollectors(sources, lab.deps, lambda: True, first)
    CloudCollectors(sources[:1], lab.deps, lambda: False, second)
    monkeypatch.setattr(
        first, "list_live_nodes", lambda: [one.node_info() for one in (first, second, worker)]
    )
    assert master.problems() == [
        "its collector 'ms-graph t auditLogs/directoryAudits' is missing on m2: give each candidate the same section"
    ]


@played
async def test_damaged_blob_is_skipped_at_the_third_try_and_a_refused_one_after_hours(
    tmp_path: Path, server: Provider, caplog: pytest.LogCaptureFixture
) -> None:
    lab = await begin(tmp_path, server, "office365")
    server.bad_blobs = {"b": (200, {}, "no list"), "d": (404, {}, {})}
    collector = lab.make_collector(server.build_section("office365"))
    for _ in range(2):
        assert not await collector.run_once() and "failed: the blob b is damaged" in collector.problems()[0]
    for _ in range(4):
        assert not await collector.run_once() and "failed: the blob d cannot be" in collector.problems()[0]
    assert lab.list_values("office365", "Id") == ["a", "c"]
    await lab.time.sleep(MIN_REFUSED_S)
    assert await collector.run_once() and await collector.run_once()
    assert lab.list_values("office365", "Id") == ["a", "c", "e"]
    for name, problem in zip("bd", collector.problems(), strict=True):
        assert f"skipped records: the blob {name} " in problem
        assert caplog.text.count(f"skipped records: the blob {name} ") == 1
