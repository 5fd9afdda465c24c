"""Every alert arrives in order, whatever happens to the destination, the files or the node."""

from __future__ import annotations

import random
import shutil
from collections.abc import Sequence
from datetime import timedelta
from pathlib import Path

import orjson
import pytest

from garrison.alerts.closing_store import sign_and_compress_past_days
from garrison.alerts.rotation import ALERTS_JSON
from garrison.config.home import Home
from garrison.outputs import delivery
from garrison.outputs.alert import OutgoingAlert
from garrison.outputs.destination import BatchReceipt, BatchRefused, Destination, DestinationUnavailable
from tests.outputs.lab import NOW, OutputLab, alert, write_alerts

TODAY, DAY = NOW.date(), timedelta(days=1)


class Recorder(Destination):
    """Takes `room` alerts, then raises `failure`. It refuses batches with an alert of level 0."""

    def __init__(self, root: Path, room: int = 10_000) -> None:
        self.root, self.room = root, room
        self.failure: Exception = DestinationUnavailable("full")
        self.alerts: list[OutgoingAlert] = []

    async def send(self, batch: Sequence[OutgoingAlert]) -> BatchReceipt:
        if not (taken := batch[: self.room]):
            raise self.failure
        if not all(each.level for each in taken):
            raise BatchRefused("no level")
        self.room -= len(taken)
        self.alerts += taken
        return BatchReceipt(len(taken))

    @property
    def numbers(self) -> list[int]:
        return [int(each.field_text("id")) for each in self.alerts]

    def lab(self, options: str = "") -> OutputLab:
        section = (
            f"<output><type>webhook</type><hook_url>https://a/planted-token</hook_url>{options}</output>"
        )
        return OutputLab(self.root, section, lambda context: self)


@pytest.fixture
def peer(tmp_path: Path) -> Recorder:
    return Recorder(tmp_path)


@pytest.mark.parametrize(("start", "numbers"), [("end", [3]), ("beginning", [1, 2, 3])])
def test_start_at_controls_whether_a_new_output_also_delivers_existing_alerts(
    peer: Recorder, start: str, numbers: list[int]
) -> None:
    write_alerts(Home(peer.root), TODAY - 40 * DAY, alert(1))
    write_alerts(Home(peer.root), TODAY, alert(2))
    with peer.lab(f"<start_at>{start}</start_at>") as lab:
        lab.deliver(alert(3))
    assert peer.numbers == numbers


@pytest.mark.parametrize("seed", range(6))
def test_outages_restarts_rotation_and_compression_lose_nothing(
    peer: Recorder, seed: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(delivery, "READ_BYTES", 700)
    chance, day, written, peer.max_batch = random.Random(seed), TODAY, 0, 4
    for _ in range(5):
        with peer.lab() as lab:
            for _ in range(5):
                day += DAY * chance.choice((0, 0, 1, 20))
                count, peer.room = chance.randrange(9), chance.randrange(8)
                write_alerts(lab.home, day, *map(alert, range(written, written + count)))
                written += count
                sign_and_compress_past_days(
                    lab.home.logs, [ALERTS_JSON], day, sign=False, compress=chance.random() < 0.5
                )
                lab.deliver()
    peer.room = written
    with peer.lab() as lab:
        assert lab.deliver().state == "ok"
    assert peer.numbers == list(range(written))
    assert len({each.id for each in peer.alerts}) == written


def test_all_alerts_are_delivered_in_order_when_the_clock_jumps_backwards(peer: Recorder) -> None:
    with peer.lab() as lab:
        for number, days in enumerate((0, 400, 0, -1, 0, 1, -900, 1)):
            write_alerts(lab.home, TODAY + days * DAY, alert(number))
            lab.deliver()
    assert peer.numbers == list(range(8))


def test_a_destination_outage_is_logged_once_and_the_output_status_shows_the_delivery_lag(
    peer: Recorder, caplog: pytest.LogCaptureFixture
) -> None:
    peer.room, peer.failure = 0, ValueError("no /planted-token\nhere")
    with peer.lab() as lab:
        for number in range(8):
            status = lab.deliver(alert(number), after_s=10)
        assert (status.state, status.failures, status.lag_s) == ("failing", 8, 80)
        assert status.lag_bytes == lab.home.alerts_json.stat().st_size and 15 <= lab.wait_s <= 45
        assert "no /*****" in status.problem and "\n" not in status.problem
        assert len(caplog.records) == 1 and "planted" not in caplog.text
        peer.room = 8
        status = lab.deliver()
        assert (status.state, status.delivered, status.lag_s, status.problem) == ("ok", 8, 0, "")


def test_output_status_reports_a_backlog_between_batches_until_all_alerts_are_delivered(
    peer: Recorder, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(delivery, "READ_BYTES", 1)
    peer.max_batch = 1
    with peer.lab() as lab:
        lab.deliver(after_s=400)
        write_alerts(lab.home, TODAY, alert(1), alert(2))
        lab.run(lab.delivery.attempt_delivery())
        assert (lab.delivery.status().state, lab.deliver().lag_s) == ("behind", 0)


def test_output_status_stays_failing_while_the_next_attempt_waits_for_the_batch_delay(
    peer: Recorder, monkeypatch: pytest.MonkeyPatch
) -> None:
    peer.room = 0
    with peer.lab() as lab:
        lab.deliver(alert(1))
        monkeypatch.setattr(peer, "batch_delay_s", lambda oldest: 3.0)
        assert lab.deliver().state == "failing"


@pytest.mark.parametrize("damage", [b"", bytes(40), b'{"since":"\xff"}', None])
def test_undelivered_alerts_of_earlier_days_are_delivered_when_the_cursor_file_is_corrupt(
    peer: Recorder, damage: bytes | None, caplog: pytest.LogCaptureFixture
) -> None:
    with peer.lab() as lab:
        lab.deliver(alert(1), after_s=delivery.CHECKPOINT_INTERVAL_S)
        lab.deliver(alert(2))
    write_alerts(lab.home, TODAY, alert(3))
    write_alerts(lab.home, TODAY + DAY, alert(4))
    cursor = lab.home.output_state / "webhook/cursor.json"
    cursor.unlink()
    if damage is not None:
        cursor.write_bytes(damage)
    with peer.lab() as lab:
        lab.deliver()
    assert peer.numbers == [1, 2, 2, 3, 4] and "cursor.json is damaged" in caplog.text


def test_delivery_stops_with_an_error_when_cursor_and_checkpoint_files_are_both_corrupt(
    peer: Recorder,
) -> None:
    with peer.lab() as lab:
        lab.deliver(alert(1))
    for path in (lab.home.output_state / "webhook").iterdir():
        path.write_bytes(b"")
    lab = peer.lab()
    assert "delete this folder" in lab.deliver(alert(2)).problem
    shutil.rmtree(lab.home.output_state / "webhook")
    with lab:
        assert lab.deliver(alert(3)).state == "ok" and peer.numbers == [1, 3]


def test_cursor_does_not_advance_when_writing_a_dead_letter_fails(peer: Recorder) -> None:
    with peer.lab() as lab:
        lab.deliver(alert(1))
        lab.home.dead_letters.touch()
        assert lab.deliver(alert(2, level=0)).state == "failing"
    lab.home.dead_letters.unlink()
    with peer.lab() as lab:
        assert lab.deliver().refused == len(lab.dead_letters()) == 1


def test_only_refused_alerts_and_damaged_lines_become_dead_letters(peer: Recorder) -> None:
    with peer.lab() as lab:
        status = lab.deliver(
            b'{"cut\n', b"[]\n", *(alert(number, level=number % 7) for number in range(1, 10))
        )
        assert [each["alert"] for each in lab.dead_letters()] == ['{"cut', "[]", alert(7, level=0)]
        assert (status.delivered, status.refused) == (
            8,
            3,
        ) and "logs/outputs/webhook.dead.json" in status.problem
        assert not lab.deliver(after_s=601).problem
    assert peer.numbers == [1, 2, 3, 4, 5, 6, 8, 9]


def test_a_partly_written_alert_is_delivered_once_complete_with_non_utf8_bytes_replaced(
    peer: Recorder,
) -> None:
    line = orjson.dumps(alert(1, full_log="X")).replace(b"X", b"a\xff") + b"\n"
    with peer.lab() as lab:
        assert lab.deliver(line[:30]).refused == 0
        with lab.home.alerts_json.open("ab") as file:
            file.write(line[30:])
        lab.deliver()
    assert [orjson.loads(each.line)["full_log"] for each in peer.alerts] == ["a\ufffd"]


def test_delivery_restarts_at_the_beginning_of_alerts_json_after_the_file_is_truncated(
    peer: Recorder,
) -> None:
    with peer.lab() as lab:
        lab.deliver(alert(1))
        lab.home.alerts_json.write_bytes(b"")
        lab.deliver(alert(2, timestamp="2026-11-05T12:00:00.000+0000"), alert(3))
    assert peer.numbers == [1, 2, 3]


def test_corrupt_alert_archive_is_reported_and_not_skipped(peer: Recorder) -> None:
    with peer.lab() as lab:
        write_alerts(lab.home, TODAY, alert(1))
        write_alerts(lab.home, TODAY + DAY, alert(2))
        sign_and_compress_past_days(lab.home.logs, [ALERTS_JSON], TODAY + DAY, sign=False, compress=True)
        (archive,) = lab.home.logs.rglob("*.gz")
        whole = archive.read_bytes()
        archive.write_bytes(whole[:60])
        assert f"{archive.name}: the file is damaged" in lab.deliver().problem
        archive.write_bytes(whole)
        assert lab.deliver().delivered == 2


@pytest.mark.parametrize(
    ("options", "numbers"),
    [
        ("<level>6</level>", [2]),
        ("<query>timestamp>2026-11-05T10:00</query>", [1, 2, 3]),
        ("<rule_id>7, 8</rule_id>", [3]),
        ("<group>ssh,web</group>", [3]),
        ("<group>pci_dss_10.2.4</group>", [1, 2]),
        ("<location>^journald|(db)</location>", [2, 3]),
        ("<location>!auth.log</location>", [2]),
        ("<query>agent.name=db,(rule.level>5;data.srcip~113)</query>", [2, 3]),
        ("<level>6</level><rule_id>7</rule_id>", []),
    ],
)
def test_only_alerts_that_match_the_filter_are_delivered(
    peer: Recorder, options: str, numbers: list[int]
) -> None:
    other = alert(3, rule={"id": "7", "level": 3, "groups": ["web"]}, agent={"id": "002", "name": "db"})
    with peer.lab(options) as lab:
        lab.deliver(alert(1), alert(2, level=6, location="journald"), other)
    assert peer.numbers == numbers


def test_dead_letters_are_sent_again_with_their_ids_also_after_a_restart(peer: Recorder) -> None:
    with peer.lab() as lab:
        peer.room, peer.failure = 0, BatchRefused("too large")
        lab.deliver(alert(1), alert(2), b"no alert\n", alert(3, level=0), alert(4))
        ids = [each["id"] for each in lab.dead_letters()]
        peer.room, peer.failure = 1, DestinationUnavailable("full")
        assert lab.run(lab.delivery.resend_dead_letters()) == 5
        assert lab.deliver().state == "failing"
    peer.room = 100
    with peer.lab() as lab:
        lab.deliver(alert(5))
        assert peer.numbers == [1, 5, 2, 4] and peer.alerts[-1].id == ids[-1]
        assert [each["alert"] for each in lab.dead_letters()] == ["no alert", alert(3, level=0)]
        assert not list(lab.home.dead_letters.glob("*.resend/*"))


@pytest.mark.parametrize(
    ("query", "numbers", "hint"),
    [
        ("rule.level>=10", [2, 3], ""),
        ("rule.level&lt;=10 AND NOT id=1", [2], ""),
        (
            "rule.levle>=10",
            [],
            "none of the 3 alerts that its query has tested has a value in the field 'rule.levle'; did you mean 'rule.level'?",
        ),
    ],
)
def test_an_output_query_filters_alerts_and_shows_a_hint_if_no_alert_has_the_queried_field(
    peer: Recorder, query: str, numbers: list[int], hint: str
) -> None:
    write_alerts(
        Home(peer.root), TODAY, *(alert(number, level=level) for number, level in ((1, 3), (2, 10), (3, 12)))
    )
    with peer.lab(f"<start_at>beginning</start_at><query>{query}</query>") as lab:
        assert lab.deliver().hint == hint
    assert peer.numbers == numbers
