"""The event socket: its two forms, refusals, backpressure and the write-ahead log."""

from __future__ import annotations

import socket
from pathlib import Path

import pytest

from garrison.core.tasks import Stop, start_task
from garrison.core.unix_path import short_socket_path
from garrison.local.event_socket import EventSocket
from tests.local.lab import LocalLab
from tests.support.played import played
from tests.support.wait import until


def send_datagram(home: Path, datagram: bytes) -> None:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as sender:
        with short_socket_path(home / "queue/sockets/queue") as name:
            sender.connect(name)
        sender.send(datagram, socket.MSG_DONTWAIT)


@pytest.mark.parametrize(
    ("datagram", "location", "problem"),
    [
        (b"1:a|:b||c:x", b"a:b|c", ""),
        (b"1:[001] (other) fe80|:|:1->lookup:x", b"[001] (web001) any->lookup", ""),
        (b"1:[000] (m1) any->lookup:x", b"lookup", ""),
        (b"1:[009] (a) any->lookup:x", None, "agent 009 is not registered"),
        (b"1:[002] (a) any->lookup:x", None, "not an agent of this restricted node"),
        (b"1:[000] (m1) any->[002] (a) any->lookup:x", None, "agent 000 is not registered"),
        (b"1:[000] (m1) any->:", None, "has no location"),
        (b"8:[001] (a) any->syscheck:x", None, "must have the form"),
        (b"1:[002]x:x", None, "must have the form"),
        (b"", None, "without a queue"),
        (b"1:big:" + b"x" * 65_530, b"big", "has over 65535 bytes"),
    ],
    ids=lambda value: repr(value)[:30],
)
@played
async def test_a_datagram_belongs_to_the_node_or_to_a_permitted_agent_or_is_refused(
    tmp_path: Path, datagram: bytes, location: bytes | None, problem: str
) -> None:
    lab = LocalLab(tmp_path)
    lab.events.submit_now([datagram])
    assert [taken for _, taken, _ in lab.taken] == ([location] if location else [])
    assert problem in lab.events.problem() and bool(problem) == bool(lab.events.problem())


@played
async def test_senders_wait_while_the_node_has_no_room_and_lose_nothing(tmp_path: Path) -> None:
    lab, stop, count = LocalLab(tmp_path), Stop(), 0
    server = EventSocket(lab.home.event_socket, lab.events)
    server.open()
    assert lab.home.event_socket.stat().st_mode & 0o777 == 0o660
    lab.room.clear()
    running = start_task(server.run(stop), name="socket")

    def is_blocked() -> bool:
        nonlocal count
        try:
            for _ in range(200):
                send_datagram(tmp_path, b"1:a:%d\0" % count)
                count += 1
        except BlockingIOError:
            return True
        return False

    await until(is_blocked)
    assert lab.taken == []
    lab.room.set()
    await until(lambda: len(lab.taken) == count)
    send_datagram(tmp_path, b"1:a:%d" % count)
    await until(lambda: lab.texts == [b"%d" % number for number in range(count + 1)])
    stop.set()
    await running
    server.close()


@played
async def test_unwritten_and_unread_events_come_after_the_next_start(tmp_path: Path) -> None:
    lab = LocalLab(tmp_path)
    lab.is_writing = False
    server = EventSocket(lab.home.event_socket, lab.events)
    server.open()
    lab.events.submit_now([b"8:sys|:check:unwritten"])
    send_datagram(tmp_path, b"1:[001] (web001) any->lookup:unread")
    server.close()
    lab.journals.close()
    lab, stop = LocalLab(tmp_path), Stop()
    replaying = start_task(lab.journals.run(stop), name="replay")
    await lab.journals.schedule_replay()
    stop.set()
    await replaying
    assert lab.taken == [("8", b"sys:check", b"unwritten"), ("1", b"[001] (web001) any->lookup", b"unread")]


@played
async def test_a_socket_that_another_process_serves_is_left_alone(tmp_path: Path) -> None:
    lab = LocalLab(tmp_path)
    first, second = (EventSocket(lab.home.event_socket, lab.events) for _ in range(2))
    first.open()
    second.open()
    second.close()
    assert "another program listens there" in second.problem and lab.home.event_socket.exists()
    first.close()
