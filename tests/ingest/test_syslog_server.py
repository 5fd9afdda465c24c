"""Syslog senders over real sockets: events name their sender, unknown senders are refused, and losses are logged."""

from __future__ import annotations

import asyncio
import logging
import socket
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import replace
from logging.handlers import SysLogHandler

import pytest
import uvloop

from garrison.config.model import InternalOptions, RemoteConfig
from garrison.core.clock import SystemClock
from garrison.core.tasks import Stop, start_task
from garrison.ingest.syslog_server import (
    MAX_CONNECTIONS_PER_SOURCE,
    SyslogAccessList,
    SyslogServer,
    normalize_address,
)
from tests.support.ports import free_port
from tests.support.wait import until

NODE = "127.0.0.71"

LOOP: dict[str, Callable[[], asyncio.AbstractEventLoop]] = {}


class Sink:
    """Records lines, and is full from `maximum` lines on."""

    def __init__(self, maximum: int = 1_000_000) -> None:
        self.lines: list[tuple[str, bytes]] = []
        self.maximum = maximum
        self.has_room = asyncio.Event()

    def submit_syslog_lines(self, sender: str, lines: Sequence[bytes]) -> bool:
        self.lines += [(sender, line) for line in lines]
        return len(self.lines) < self.maximum

    async def wait_for_room(self) -> None:
        await self.has_room.wait()


def config(**more: object) -> RemoteConfig:
    base = RemoteConfig(
        connection="syslog", port=free_port(), protocols=frozenset({"tcp", "udp"}), local_ip=NODE,
        allowed_ips=("127.0.0.0/8", "::1"), denied_ips=("127.0.0.66",),
    )  # fmt: skip
    return replace(base, **more)  # type: ignore[arg-type]


@pytest.fixture(
    params=[asyncio.new_event_loop, uvloop.new_event_loop], ids=["asyncio", "uvloop"], autouse=True
)
def loop_kind(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Runs each test on both event loops, because a node runs on uvloop, whose transports are other classes."""
    monkeypatch.setitem(LOOP, "factory", request.param)


def played(sink: Sink, settings: RemoteConfig, script: Callable[[SyslogServer], Awaitable[None]]) -> None:
    async def play() -> None:
        sink.has_room = asyncio.Event()
        server = SyslogServer(settings, InternalOptions(), sink, SystemClock())
        stop = Stop()
        async with asyncio.TaskGroup() as group:
            group.create_task(server.run(stop))
            await until(server.listening.is_set)
            try:
                await script(server)
            finally:
                stop.set()

    with asyncio.Runner(loop_factory=LOOP["factory"]) as runner:
        runner.run(play())


async def sender(source: str, port: int) -> asyncio.StreamWriter:
    _, writer = await asyncio.open_connection(NODE, port, local_addr=(source, 0))
    return writer


def datagram(source: str, port: int, data: bytes) -> None:
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.bind((source, 0))
        sock.sendto(data, (NODE, port))


def test_each_event_carries_the_address_of_its_sender() -> None:
    sink, settings = Sink(), config()

    async def script(server: SyslogServer) -> None:
        for number in (2, 3):
            writer = await sender(f"127.0.0.{number}", settings.port)
            writer.write(b"<34>tcp %d\n<34>last" % number)
            await writer.drain()
            writer.close()
            datagram(f"127.0.0.{number}", settings.port, b"<34>udp %d\n" % number)
        await until(lambda: len(sink.lines) == 6)
        assert sorted(sink.lines) == [
            (f"127.0.0.{number}", text)
            for number in (2, 3)
            for text in (b"last", b"tcp %d" % number, b"udp %d" % number)
        ]

    played(sink, settings, script)


def test_messages_of_the_python_syslog_handler_are_received(caplog: pytest.LogCaptureFixture) -> None:
    caplog.set_level(logging.INFO, "garrison.ingest.syslog_server")
    sink, settings = Sink(), config()
    texts = [b"the first record", *(b"record %d\n  its second line" % number for number in range(99))]

    def send() -> None:
        for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM):
            handler = SysLogHandler((NODE, settings.port), socktype=kind)
            for text in texts:
                handler.emit(logging.makeLogRecord({"msg": text.decode(), "levelno": logging.INFO}))
            handler.close()

    async def script(server: SyslogServer) -> None:
        await asyncio.to_thread(send)
        await until(lambda: len(sink.lines) >= 200)

    played(sink, settings, script)
    assert sorted(line for _, line in sink.lines) == sorted(texts * 2)
    assert caplog.text.count("delimits its messages over TCP by NUL bytes") == 1


def test_tcp_syslog_messages_without_a_delimiter_are_delivered_before_the_connection_closes() -> None:
    sink, settings = Sink(), config()

    async def script(server: SyslogServer) -> None:
        writer = await sender("127.0.0.2", settings.port)
        for number in range(2):
            writer.write(b"<14>record %d" % number)
            await until(lambda: len(sink.lines) == number + 1)  # noqa: B023
        writer.close()

    played(sink, settings, script)
    assert [line for _, line in sink.lines] == [b"record 0", b"record 1"]


def test_shutdown_loses_no_message_sent_before_it() -> None:
    sink, settings, count = Sink(), config(), 20_000

    async def script(server: SyslogServer) -> None:
        writer = await sender("127.0.0.2", settings.port)
        await until(lambda: server._peers)
        for number in range(100):
            datagram("127.0.0.3", settings.port, b"<34>udp %d" % number)
        writer.write(b"".join(b"<34>tcp %d\n" % number for number in range(count)))
        writer.close()

    played(sink, settings, script)
    assert [line for _, line in sink.lines if b"udp" in line] == [b"udp %d" % number for number in range(100)]
    assert [line for _, line in sink.lines if b"tcp" in line] == [
        b"tcp %d" % number for number in range(count)
    ]


def test_unknown_senders_are_refused_and_logged_with_a_rate_limit(caplog: pytest.LogCaptureFixture) -> None:
    sink, settings = Sink(), config(allowed_ips=("127.0.0.5", "127.0.0.66"))

    async def script(server: SyslogServer) -> None:
        writer = await sender("127.0.0.66", settings.port)
        writer.write(b"denied before allowed\n")
        await until(lambda: any("127.0.0.66" in text for text in caplog.messages))
        for _ in range(100):
            datagram("127.0.0.9", settings.port, b"<1>no")
        datagram("127.0.0.5", settings.port, b"<1>yes")
        await until(lambda: sink.lines == [("127.0.0.5", b"yes")])

    with caplog.at_level(logging.WARNING):
        played(sink, settings, script)
    assert sink.lines == [("127.0.0.5", b"yes")]
    told = [text for text in caplog.messages if "'127.0.0.9' not allowed" in text]
    assert 0 < len(told) < 30
    assert told[0].startswith("(1213): Message from '127.0.0.9' not allowed.")


def test_reading_pauses_without_loss_while_the_event_queue_is_full() -> None:
    sink, settings = Sink(maximum=10), config()

    async def script(server: SyslogServer) -> None:
        writer = await sender("127.0.0.2", settings.port)
        writer.write(b"".join(b"<1>line %d\n" % number for number in range(10)))
        await until(lambda: server.is_full)
        writer.write(b"<1>later\n")
        datagram("127.0.0.3", settings.port, b"<1>waits in the kernel")
        await writer.drain()
        late = await sender("127.0.0.4", settings.port)
        late.write(b"<1>late\n")
        await late.drain()
        assert len(sink.lines) == 10
        sink.maximum = 1_000
        sink.has_room.set()
        await until(lambda: len(sink.lines) == 13)
        assert {line for _, line in sink.lines[10:]} == {b"later", b"waits in the kernel", b"late"}

    played(sink, settings, script)


def test_connections_from_one_source_are_bounded() -> None:
    sink, settings = Sink(), config()

    async def script(server: SyslogServer) -> None:
        crowd = [await sender("127.0.0.8", settings.port) for _ in range(MAX_CONNECTIONS_PER_SOURCE + 20)]
        other = await sender("127.0.0.9", settings.port)
        other.write(b"<1>still served\n")
        await until(lambda: sink.lines == [("127.0.0.9", b"still served")])
        assert len(server._peers) == MAX_CONNECTIONS_PER_SOURCE + 1
        for writer in [*crowd, other]:
            writer.close()
        await until(lambda: not server._peers)

    played(sink, settings, script)


def test_datagrams_dropped_by_the_kernel_are_logged(caplog: pytest.LogCaptureFixture) -> None:
    sink, settings = Sink(maximum=1), config(protocols=frozenset({"udp"}))

    async def script(server: SyslogServer) -> None:
        datagram("127.0.0.2", settings.port, b"<1>fills the sink")
        await until(lambda: server.is_full)
        with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
            sock.bind(("127.0.0.2", 0))
            for _ in range(3_000):
                sock.sendto(b"<1>" + b"x" * 9_000, (NODE, settings.port))
        sink.maximum = 1_000_000
        sink.has_room.set()

        def all_are_known() -> bool:
            """Losses are counted even when no datagram follows."""
            server._update_lost_datagram_count()
            return server.lost_datagrams + len(sink.lines) == 3_001

        await until(all_are_known)
        assert server.lost_datagrams > 0
        server._log_lost_and_truncated_messages()
        assert f"{server.lost_datagrams} datagrams of syslog senders were lost" in caplog.text
        server._log_lost_and_truncated_messages()
        assert caplog.text.count("were lost") == 1

    played(sink, settings, script)


def test_the_port_stays_closed_if_no_sender_is_allowed(caplog: pytest.LogCaptureFixture) -> None:
    async def play() -> None:
        stop = Stop()
        server = SyslogServer(config(allowed_ips=()), InternalOptions(), Sink(), SystemClock())
        async with asyncio.TaskGroup() as group:
            group.create_task(server.run(stop))
            await until(lambda: any("No IP or network allowed" in text for text in caplog.messages))
            stop.set()
        assert not server.listening.is_set()

    with asyncio.Runner(loop_factory=LOOP["factory"]) as runner:
        runner.run(play())


def test_addresses_are_normalized_and_checked_against_the_access_lists() -> None:
    assert normalize_address("::ffff:192.0.2.7") == "192.0.2.7"
    assert normalize_address("fe80::1%eth0") == "fe80::1"
    access = SyslogAccessList(
        RemoteConfig(allowed_ips=("10.0.0.0/8", "2001:db8::/32"), denied_ips=("10.1.0.0/16",))
    )
    wanted = {"10.0.0.1": True, "10.1.2.3": False, "192.0.2.1": False, "2001:db8::5": True, "::1": False}
    assert {address: access.allows(address) for address in wanted} == wanted


def test_messages_of_ipv6_senders_are_received() -> None:
    sink, settings = Sink(), config(local_ip="::1", protocols=frozenset({"udp"}))

    async def script(server: SyslogServer) -> None:
        with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as sock:
            sock.sendto(b"<1>six", ("::1", settings.port))
        await until(lambda: sink.lines == [("::1", b"six")])

    try:
        with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as probe:
            probe.bind(("::1", 0))
    except OSError:
        pytest.skip("this machine has no IPv6 loopback address")
    played(sink, settings, script)


def test_udp_syslog_is_still_received_and_a_problem_is_reported_if_the_tcp_port_is_in_use() -> None:
    async def play() -> None:
        remote, sink, stop = config(has_default_protocols=True), Sink(), Stop()
        server = SyslogServer(remote, InternalOptions(), sink, SystemClock())
        with socket.create_server((NODE, remote.port)), socket.socket(type=socket.SOCK_DGRAM) as sender:
            serving = start_task(server.run(stop), name="syslog")
            await until(server.listening.is_set)
            sender.sendto(b"<13>line", (NODE, remote.port))
            await until(lambda: sink.lines)
            assert f"cannot open the syslog port {remote.port}/tcp" in server.intake_report().problems[0]
            stop.set()
            await serving

    asyncio.run(play())
