"""From verdicts to files, with a test clock and a disk that fails on demand."""

from __future__ import annotations

import asyncio
import json
import os
import threading
from collections.abc import Awaitable, Callable
from dataclasses import replace
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path
from typing import Any

import pytest

from garrison.alerts import buffer_store
from garrison.alerts.record import Context
from garrison.alerts.rotation import ALERTS_JSON, Rotation
from garrison.alerts.sink import AlertSink, SinkPlan
from garrison.analysis.event import Verdict
from garrison.core.clock import SystemClock
from garrison.core.tasks import Stop, start_task
from tests.alerts.disks import FragileDisk
from tests.alerts.samples import event, verdict
from tests.support.clock import FakeClock
from tests.support.records import to_batch

Story = Callable[["Stage"], Awaitable[None]]


async def inline(work: Callable[[], Any]) -> Any:
    """Runs the work of threads immediately, so that only the clock decides."""
    return work()


class Stage:
    """A running sink."""

    def __init__(self, logs: Path, plan: SinkPlan, disk: FragileDisk, begin: datetime) -> None:
        self.logs = logs
        self.clock = FakeClock(begin)
        self.disk = disk
        context = Context(manager_name="gate.example", cluster_name="wazuh", node_name="node01")
        self.sink = AlertSink(
            logs,
            plan,
            context,
            self.clock,
            zone=UTC,
            disk=disk,
            offload=inline,
            unwritten_path=logs / "unwritten",
        )

    def write(self, subject: Verdict | None = None, *, log: bytes = b"hello") -> None:
        at = self.clock.now().timestamp()
        self.sink.write(to_batch(subject or verdict(event(at=at, full_log=log))))

    def lines(self, name: str) -> list[Any]:
        return [json.loads(line) for line in (self.logs / name).read_bytes().splitlines()]

    def logs_of(self, name: str) -> list[str]:
        return [line["full_log"] for line in self.lines(name)]


BEGIN = datetime(2026, 11, 25, 10, 0, 0, tzinfo=UTC)
EVENING = datetime(2026, 11, 25, 23, 59, 58, tzinfo=UTC)


def play(
    logs: Path,
    story: Story,
    plan: SinkPlan | None = None,
    disk: FragileDisk | None = None,
    begin: datetime = BEGIN,
) -> Stage:
    """Run `story` beside the sink; stop and close the sink afterwards."""

    async def run() -> Stage:
        stage = Stage(logs, plan or SinkPlan(), disk or FragileDisk(), begin)
        stop = Stop()
        running = start_task(stage.sink.run(stop), name="sink")
        try:
            await stage.clock.advance(0)
            await story(stage)
        finally:
            stop.set()
            await asyncio.wait_for(running, 60)
        return stage

    return asyncio.run(run())


def test_an_alert_is_written_to_the_json_and_text_files_within_the_flush_interval(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        stage.write()
        assert stage.sink.pending_bytes
        await stage.clock.advance(0.05)
        assert stage.logs_of("alerts/alerts.json") == ["hello"]
        assert b"Rule: 200101 (level 3)" in (stage.logs / "alerts/alerts.log").read_bytes()
        assert not stage.sink.pending_bytes

    play(tmp_path, story)


def test_the_alert_id_contains_the_byte_offset_of_the_alert_in_alerts_log(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        stage.write()
        stage.write()

    stage = play(tmp_path, story)
    first, second = stage.lines("alerts/alerts.json")
    text = (tmp_path / "alerts/alerts.log").read_bytes()
    assert first["id"] == f"{int(BEGIN.timestamp())}.0"
    offset = int(second["id"].split(".")[1])
    assert text[offset:].startswith(f"** Alert {second['id']}:".encode())


def test_the_alert_id_uses_the_alerts_json_offset_if_alerts_log_is_disabled(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        stage.write()
        stage.write()

    stage = play(tmp_path, story, SinkPlan(alerts_text=False))
    first, second = (tmp_path / "alerts/alerts.json").read_bytes().splitlines(keepends=True)
    assert json.loads(second)["id"].endswith(f".{len(first)}")
    assert not (stage.logs / "alerts/alerts.log").exists()


def test_alerts_json_gets_only_alerts_and_archives_json_gets_all_events(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        stage.write(verdict(event(full_log=b"alert")))
        stage.write(verdict(event(full_log=b"level 0"), level=0))
        stage.write(verdict(event(full_log=b"quiet"), is_alert=False))
        stage.write(Verdict(event=event(full_log=b"nothing")))
        stage.write(Verdict(event=event(full_log=b"alive", location=b"(a) any->ossec-keepalive")))

    stage = play(tmp_path, story, SinkPlan(archives_json=True, archives_text=True))
    assert stage.logs_of("alerts/alerts.json") == ["alert"]
    assert stage.logs_of("archives/archives.json") == ["alert", "level 0", "quiet", "nothing"]
    assert ["rule" in line for line in stage.lines("archives/archives.json")] == [True, False, True, False]
    assert len((tmp_path / "archives/archives.log").read_bytes().splitlines()) == 4


def test_write_returns_the_json_line_for_an_alert_and_nothing_for_other_events(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        alert = stage.sink.write(to_batch(verdict())).files[ALERTS_JSON]
        assert json.loads(alert)["rule"]["id"] == "200101"
        assert stage.sink.write(to_batch(Verdict(event=event()))).files[ALERTS_JSON] == b""

    play(tmp_path, story)


def test_non_utf8_bytes_are_written_unchanged(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        stage.write(log=b"caf\xe9 \x01")

    play(tmp_path, story)
    assert b'"full_log":"caf\xe9 \\u0001"' in (tmp_path / "alerts/alerts.json").read_bytes()


def test_firewall_events_are_written_to_the_firewall_log(tmp_path: Path) -> None:
    six = {
        "action": b"DROP",
        "protocol": b"TCP",
        "srcip": b"203.0.113.5",
        "srcport": b"4000",
        "dstip": b"10.0.0.9",
        "dstport": b"22",
    }

    async def story(stage: Stage) -> None:
        stage.write(Verdict(event=event(category="firewall", static=six)))

    play(tmp_path, story)
    assert b" DROP TCP 203.0.113.5:4000->10.0.0.9:22\n" in (tmp_path / "firewall/firewall.log").read_bytes()


def test_alert_files_rotate_at_midnight_even_if_no_event_arrives(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        stage.write(log=b"late")
        await stage.clock.advance(3)
        assert (stage.logs / "alerts/alerts.json").samefile(
            stage.logs / "alerts/2026/Nov/ossec-alerts-26.json"
        )
        stage.write(log=b"early")
        await stage.clock.advance(12)
        assert stage.logs_of("alerts/alerts.json") == ["early"]
        names = sorted(path.name for path in (stage.logs / "alerts/2026/Nov").iterdir())
        assert names == [
            "ossec-alerts-24.json.sum",
            "ossec-alerts-24.log.sum",
            "ossec-alerts-25.json.gz",
            "ossec-alerts-25.json.sum",
            "ossec-alerts-25.log.gz",
            "ossec-alerts-25.log.sum",
            "ossec-alerts-26.json",
            "ossec-alerts-26.log",
        ]

    async def before(stage: Stage) -> None:
        await stage.clock.advance(11)

    play(tmp_path, before, begin=BEGIN)
    play(tmp_path, story, begin=EVENING)


def test_alert_files_rotate_at_midnight_of_the_local_time_zone(tmp_path: Path) -> None:
    async def run() -> None:
        clock = FakeClock(EVENING)
        sink = AlertSink(
            tmp_path,
            SinkPlan(),
            Context(manager_name="gate"),
            clock,
            zone=timezone(timedelta(hours=9)),
            offload=inline,
        )
        sink.write(to_batch(verdict(event(at=clock.now().timestamp()))))
        await sink.flush()

    asyncio.run(run())
    assert (tmp_path / "alerts/2026/Nov/ossec-alerts-26.json").exists()


def test_interval_rotation_splits_a_day_into_several_files_without_losing_alerts(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        for count in range(3):
            stage.write(log=b"%d" % count)
            await stage.clock.advance(3600)

    stage = play(tmp_path, story, SinkPlan(rotation=Rotation(interval_s=3600)))
    folder = "alerts/2026/Nov/ossec-alerts-25"
    parts = [stage.logs_of(f"{folder}{part}.json") for part in ("", "-001", "-002")]
    assert [log for part in parts for log in part] == ["0", "1", "2"]
    assert stage.lines(f"{folder}-001.json")[0]["id"].endswith(".0")


def test_a_full_disk_is_reported_and_loses_no_alerts(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level("INFO")

    async def story(stage: Stage) -> None:
        await stage.clock.advance(1)
        stage.write(log=b"0")
        await stage.clock.advance(0.1)
        stage.disk.free_bytes = 900
        for count in range(1, 20):
            stage.write(log=b"%d" % count)
            await stage.clock.advance(2)
        assert not stage.sink.is_healthy()
        assert "No space left on device" in stage.sink.failure_reason()
        stage.disk.free_bytes = 1 << 30
        await stage.clock.advance(2)
        assert stage.sink.is_healthy() and stage.sink.failure_reason() == ""

    stage = play(tmp_path, story)
    assert stage.logs_of("alerts/alerts.json") == [str(count) for count in range(20)]
    offsets = [int(line["id"].split(".")[1]) for line in stage.lines("alerts/alerts.json")]
    text = (tmp_path / "alerts/alerts.log").read_bytes()
    assert all(text[offset:].startswith(b"** Alert ") for offset in offsets)
    assert [record.levelname for record in caplog.records] == ["ERROR", "INFO"]


def test_backpressure_lasts_until_the_disk_accepts_writes(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        stage.disk.free_bytes = 0
        await stage.sink.wait_for_room()
        while stage.sink.pending_bytes < 4000:
            stage.write()
        waiting = start_task(stage.sink.wait_for_room(), name="room")
        await stage.clock.advance(5)
        assert not waiting.done() and not stage.sink.has_room()
        stage.disk.free_bytes = 1 << 30
        await stage.clock.advance(2)
        assert waiting.done()

    play(tmp_path, story, SinkPlan(bound_bytes=4000))


@pytest.mark.parametrize("free_bytes", [0, 700, 5000, 12_000])
def test_alerts_blocked_by_a_full_disk_at_shutdown_are_written_after_restart(
    tmp_path: Path, free_bytes: int
) -> None:
    """The disk is full in the middle of a record, and still full at a second start."""

    def story(logs: list[bytes], free_bytes: int) -> Story:
        async def write(stage: Stage) -> None:
            stage.disk.free_bytes = free_bytes
            for log in logs:
                stage.write(log=log)
                await stage.clock.advance(0.1)

        return write

    play(tmp_path, story([b"%d" % number for number in range(20)], free_bytes))
    play(tmp_path, story([b"20", b"21"], 0))
    stage = play(tmp_path, story([b"22"], 1 << 30))
    assert stage.logs_of("alerts/alerts.json") == [str(number) for number in range(23)]
    text = (tmp_path / "alerts/alerts.log").read_bytes()
    assert text.count(b"** Alert ") == text.count(b"\n\n") == 23
    offsets = [int(line["id"].split(".")[1]) for line in stage.lines("alerts/alerts.json")]
    assert all(text[offset:].startswith(b"** Alert ") for offset in offsets)
    assert not (tmp_path / "unwritten").exists()


def test_alerts_left_unwritten_before_midnight_go_to_the_previous_days_file_after_restart(
    tmp_path: Path,
) -> None:
    async def full(stage: Stage) -> None:
        stage.disk.free_bytes = 0
        stage.write(log=b"before midnight")

    async def well(stage: Stage) -> None:
        stage.write(log=b"after midnight")

    play(tmp_path, full, begin=EVENING)
    stage = play(tmp_path, well, begin=EVENING + timedelta(seconds=10))
    assert stage.logs_of("alerts/2026/Nov/ossec-alerts-25.json") == ["before midnight"]
    assert stage.logs_of("alerts/alerts.json") == ["after midnight"]


def test_a_kill_during_the_replay_of_unwritten_alerts_causes_no_duplicates(tmp_path: Path) -> None:
    async def full(stage: Stage) -> None:
        stage.disk.free_bytes = 0
        for number in range(3):
            stage.write(log=b"%d" % number)

    async def nothing(stage: Stage) -> None:
        await stage.clock.advance(1)

    play(tmp_path, full)
    kept = (tmp_path / "unwritten").read_bytes()
    play(tmp_path, nothing)
    (tmp_path / "unwritten").write_bytes(kept)  # as after a kill before the copy was deleted
    path = tmp_path / "alerts/2026/Nov/ossec-alerts-25.json"
    os.truncate(path, path.stat().st_size - 100)
    stage = play(tmp_path, nothing)
    assert stage.logs_of("alerts/alerts.json") == ["0", "1", "2"]


def test_a_hanging_disk_neither_blocks_shutdown_nor_loses_alerts(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(buffer_store, "SHUTDOWN_TIMEOUT_S", 0.05)
    unwritten, hangs = tmp_path / "unwritten", threading.Event()
    hangs.set()
    writers: set[threading.Thread] = set()

    class HangingDisk(FragileDisk):
        def write(self, descriptor: int, data: memoryview) -> int:
            writers.add(threading.current_thread())
            hangs.wait()
            return super().write(descriptor, data)

    async def run(logs: list[bytes], *, is_hanging: bool) -> None:
        plan = replace(SinkPlan(), flush_interval_s=0.001)
        context = Context(manager_name="gate")
        sink = AlertSink(tmp_path, plan, context, SystemClock(), disk=HangingDisk(), unwritten_path=unwritten)
        stop = Stop()
        running = start_task(sink.run(stop), name="sink")
        if is_hanging:
            hangs.clear()
        for log in logs:
            sink.write(to_batch(verdict(event(at=SystemClock().now().timestamp(), full_log=log))))
            await asyncio.sleep(0.002)
        stop.set()
        await asyncio.wait_for(running, 60)
        assert unwritten.exists() == is_hanging
        hangs.set()  # the hanging write returns while the process ends

    asyncio.run(run([b"0", b"1", b"2"], is_hanging=True))
    for thread in writers:  # the next start is that of a new process
        thread.join(60)
    asyncio.run(run([b"3"], is_hanging=False))
    lines = (tmp_path / "alerts/alerts.json").read_bytes().splitlines()
    assert [json.loads(line)["full_log"] for line in lines] == ["0", "1", "2", "3"]


def test_the_lost_alert_count_is_logged_if_unwritten_alerts_cannot_be_saved_at_shutdown(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def story(stage: Stage) -> None:
        (stage.logs / "unwritten").mkdir()
        stage.disk.free_bytes = 0
        stage.write()
        stage.write()

    play(tmp_path, story)
    assert "before the end: 2 of alerts/alerts.json, 2 of alerts/alerts.log." in caplog.text


def test_the_sink_lifts_backpressure_during_shutdown(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        stage.disk.free_bytes = 0
        while stage.sink.has_room():
            stage.write()
        stage.sink.raise_limit_for_shutdown()
        assert stage.sink.has_room()
        await stage.sink.wait_for_room()

    play(tmp_path, story, SinkPlan(bound_bytes=4000))


def test_a_daily_alert_file_is_not_compressed_while_it_has_pending_writes(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        await stage.clock.advance(0.1)
        stage.disk.free_bytes = 0
        stage.write(log=b"late")
        await stage.clock.advance(60)
        assert not list(stage.logs.rglob("*.gz"))
        stage.disk.free_bytes = 1 << 30
        await stage.clock.advance(3)
        assert list(stage.logs.rglob("ossec-alerts-25.json.gz"))

    play(tmp_path, story, begin=EVENING)


def test_after_a_restart_alerts_are_appended_to_the_existing_daily_file(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        stage.write(log=b"x")

    play(tmp_path, story)
    path = tmp_path / "alerts/2026/Nov/ossec-alerts-25.json"
    with path.open("ab") as file:
        file.write(b'{"cut": "by a k')
    play(tmp_path, story)
    lines = path.read_bytes().splitlines()
    assert [line.startswith(b'{"timestamp"') for line in lines] == [True, False, True]
    assert lines[1] == b'{"cut": "by a k'


def test_1000_alerts_are_batched_into_two_disk_writes_and_two_fsyncs(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        await stage.clock.advance(1)
        before = stage.disk.writes
        for _ in range(1000):
            stage.write()
        await stage.clock.advance(0.05)
        assert stage.disk.writes - before == 2
        before = stage.disk.syncs
        await stage.clock.advance(10)
        assert stage.disk.syncs - before == 2

    play(tmp_path, story)


def test_alerts_are_written_in_order_with_real_threads(tmp_path: Path) -> None:
    async def run() -> None:
        plan = replace(SinkPlan(), flush_interval_s=0.001, sync_every_s=0.01)
        sink = AlertSink(tmp_path, plan, Context(manager_name="gate"), SystemClock())
        stop = Stop()
        running = start_task(sink.run(stop), name="sink")
        for count in range(2000):
            sink.write(to_batch(verdict(event(full_log=b"%d" % count))))
            if count % 50 == 0:
                await sink.wait_for_room()
                await asyncio.sleep(0)
        stop.set()
        await asyncio.wait_for(running, 60)

    asyncio.run(run())
    lines = (tmp_path / "alerts/alerts.json").read_bytes().splitlines()
    assert [json.loads(line)["full_log"] for line in lines] == [str(count) for count in range(2000)]


def test_a_warning_is_logged_if_both_json_and_text_alert_outputs_are_disabled(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def story(stage: Stage) -> None:
        stage.write()

    play(tmp_path, story, SinkPlan(alerts_json=False, alerts_text=False))
    assert "no alerts are written" in caplog.text


def test_alert_ids_do_not_depend_on_the_write_batch_size(tmp_path: Path) -> None:
    verdicts = [verdict(is_alert=is_alert) for is_alert in (True, False, True, True)]
    quiet_lines = []

    async def singly(stage: Stage) -> None:
        for subject in verdicts:
            stage.write(subject)

    async def together(stage: Stage) -> None:
        [(_, line)] = stage.sink.write(to_batch(*verdicts), lambda rule: True).responders[1]
        quiet_lines.append(json.loads(line))

    plan = SinkPlan(archives_json=True)
    first, second = play(tmp_path / "singly", singly, plan), play(tmp_path / "together", together, plan)
    for name in ("alerts/alerts.json", "archives/archives.json"):
        assert first.lines(name) == second.lines(name)
    assert quiet_lines == [first.lines("archives/archives.json")[1]]


def test_a_past_day_is_compressed_soon_after_the_disk_refused_it(tmp_path: Path) -> None:
    async def story(stage: Stage) -> None:
        await stage.clock.advance(0.1)
        stage.write(log=b"late")
        obstacle = stage.logs / "alerts/2026/Nov/ossec-alerts-25.json.gz"
        obstacle.mkdir(parents=True)
        await stage.clock.advance(20)
        assert "not signed or compressed" in stage.sink.past_days_problem
        obstacle.rmdir()
        await stage.clock.advance(40)
        assert obstacle.is_file() and not stage.sink.past_days_problem

    play(tmp_path, story, begin=EVENING)
