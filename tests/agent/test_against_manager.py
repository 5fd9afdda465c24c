"""Our agent against our manager over real sockets; the test records and decodes their traffic."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from garrison.agent.service import serve
from garrison.config import template
from garrison.core.clock import SystemClock
from garrison.core.entropy import SystemEntropy
from garrison.core.tasks import Stop, start_task
from garrison.registry.model import Agent
from garrison.wire import agent_message, control, event_line
from garrison.wire.agent_frame import FrameReader
from garrison.wire.agent_message import ById, CipherMethod
from garrison.wire.merged import encode_bundle
from tests.ingest.test_server import WEB, Bundle, Node, running
from tests.support.wait import until


class Relay:
    """A relay between agent and manager that records both directions of each connection."""

    def __init__(self, manager_port: int) -> None:
        self._manager_port = manager_port
        self.connections: list[tuple[bytearray, bytearray]] = []
        self._writers: list[asyncio.StreamWriter] = []

    @asynccontextmanager
    async def listening(self) -> AsyncIterator[int]:
        server = await asyncio.start_server(self._serve, "127.0.0.1", 0)
        try:
            yield server.sockets[0].getsockname()[1]
        finally:
            server.close()
            self.cut()

    def cut(self) -> None:
        """End every connection, as a failing network does."""
        for writer in self._writers:
            writer.transport.abort()
        self._writers.clear()

    async def _serve(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        said, heard = bytearray(), bytearray()
        self.connections.append((said, heard))
        try:
            there, back = await asyncio.open_connection("127.0.0.1", self._manager_port)
        except OSError:
            writer.close()
            return
        self._writers += [writer, back]
        try:
            async with asyncio.TaskGroup() as group:
                group.create_task(self._copy(reader, back, said))
                group.create_task(self._copy(there, writer, heard))
        except* (ConnectionError, OSError):
            pass

    async def _copy(
        self, source: asyncio.StreamReader, target: asyncio.StreamWriter, kept: bytearray
    ) -> None:
        while data := await source.read(65536):
            kept += data
            target.write(data)
            await target.drain()
        target.close()


def decoded(stream: bytes, agent: Agent, *, is_agent: bool) -> list[bytes]:
    """The messages of a recorded stream, with a check of each envelope, prefix and counter."""
    key = agent_message.derive_channel_key(agent.entry)
    messages, last = [], None
    for envelope in FrameReader().feed(stream):
        found = agent_message.classify_envelope(envelope)
        assert isinstance(found, ById) == is_agent
        assert not isinstance(found, agent_message.ClearPing)
        opened = agent_message.decrypt_envelope(found.rest, key)
        assert opened.method is CipherMethod.AES and (last is None or opened.counters > last)
        last = opened.counters
        messages.append(opened.message)
    return messages


def lay_out(home: Path, agent: Agent, ports: list[int], log: Path) -> None:
    for folder in ("etc/shared", "logs"):
        (home / folder).mkdir(parents=True)
    (home / "etc/client.keys").write_text(agent.entry.format_line() + "\n")
    servers = tuple(template.ServerAnswer(address="127.0.0.1", port=port) for port in ports)
    answers = template.AgentAnswers(
        servers=servers, logs=(str(log),), max_retries=1, retry_interval_s=1, notify_time_s=1
    )
    text = template.render_agent_conf(answers).replace(
        "<enabled>yes</enabled>\n", "<enabled>no</enabled>\n", 1
    )
    (home / "etc/ossec.conf").write_text(text)


@asynccontextmanager
async def agent_running(home: Path) -> AsyncIterator[None]:
    stop = Stop()
    task = start_task(serve(home, SystemClock(), SystemEntropy(), stop), name="agent")
    try:
        yield
    finally:
        stop.set()
        await asyncio.wait_for(task, 60)


def append(log: Path, *lines: str) -> None:
    with log.open("a") as file:
        file.writelines(line + "\n" for line in lines)


def texts(node: Node) -> list[str]:
    return [event.message.decode() for event in node.events if event.location.endswith(b".log")]


def test_captured_traffic_between_agent_and_manager_follows_the_wazuh_protocol(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path / "m")) as node:
            bundle = encode_bundle(
                "web", [("agent.conf", b"<agent_config>\n</agent_config>\n"), ("x.txt", b"z" * 2000)]
            )
            node.bundles[("web",)] = Bundle(bundle)
            log, relay = tmp_path / "app.log", Relay(node.port)
            log.touch()
            async with relay.listening() as port:
                lay_out(tmp_path / "a", WEB, [port], log)
                async with agent_running(tmp_path / "a"):
                    await until(lambda: ("keepalive", "001", True) in node.statuses)
                    append(log, "one: |two|", "three \\ vier")
                    await until(lambda: texts(node) == ["one: |two|", "three \\ vier"])
                    assert (tmp_path / "a/etc/shared/x.txt").read_bytes() == b"z" * 2000
                await until(lambda: ("shutdown", "001") in node.statuses)
            said, heard = relay.connections[0]
            from_agent = decoded(bytes(said), WEB, is_agent=True)
            assert control.decode_from_agent(from_agent[0]) == control.Startup(
                version="v4.14.7",
                wants_receipts=True,
                wants_heartbeats=True,
                wants_ages=True,
                wants_batches=True,
            )
            events = [
                event_line.WireEvent(*event_line.decode_event(message))
                for message in from_agent
                if not control.is_control_message(message)
            ]
            assert events[0] == event_line.WireEvent(
                "1", b"wazuh-agent", b"ossec: Agent started: 'web01->any'."
            )
            assert [event.text for event in events[1:]] == [b"one: |two|", b"three \\ vier"]
            assert from_agent[-1] == control.SHUTDOWN
            kinds = {
                type(control.decode_from_agent(m)).__name__
                for m in from_agent
                if control.is_control_message(m)
            }
            assert kinds == {"Startup", "Keepalive", "Shutdown"}
            from_manager = decoded(bytes(heard), WEB, is_agent=False)
            assert from_manager[0] == control.ACK
            # Each second there is a keepalive: its answer may come before the file that the first one asked for.
            pushed = from_manager[from_manager.index(control.ACK, 1) :]
            begin = next(message for message in pushed if message != control.ACK)
            assert isinstance(control.decode_from_manager(begin), control.FileBegin)
            assert control.FILE_END in pushed

    asyncio.run(play())


def test_no_log_line_is_lost_or_duplicated_across_failover_restart_and_rotation(tmp_path: Path) -> None:
    async def play() -> None:
        async with running(Node(tmp_path / "m1")) as first, running(Node(tmp_path / "m2")) as second:
            log, relay = tmp_path / "app.log", Relay(first.port)
            log.touch()
            async with relay.listening() as port:
                lay_out(tmp_path / "a", WEB, [port, second.port], log)
                async with agent_running(tmp_path / "a"):
                    await until(lambda: first.server.count_connected_agents() == 1)
                    append(log, *(f"before {number}" for number in range(50)))
                    await until(lambda: len(texts(first)) == 50)
                # the relay is gone now: the agent must find the second manager by itself
            log.rename(tmp_path / "app.log.1")
            append(tmp_path / "app.log.1", "last words of the old file")
            append(log, "first words of the new file")
            async with agent_running(tmp_path / "a"):
                await until(lambda: second.server.count_connected_agents() == 1)
                append(log, *(f"after {number}" for number in range(50)))
                expected = ["last words of the old file", "first words of the new file"]
                expected += [f"after {number}" for number in range(50)]
                await until(lambda: len(texts(second)) >= len(expected), what=str(texts(second)))
                assert texts(second) == expected
            assert texts(first) == [f"before {number}" for number in range(50)]

    asyncio.run(play())


@pytest.mark.parametrize("seed", range(3))
def test_repeated_network_failures_cause_no_lost_or_duplicate_events(tmp_path: Path, seed: int) -> None:
    async def play() -> None:
        async with running(Node(tmp_path / "m")) as node:
            log, relay = tmp_path / "app.log", Relay(node.port)
            log.touch()
            async with relay.listening() as port:
                lay_out(tmp_path / "a", WEB, [port], log)
                async with agent_running(tmp_path / "a"):
                    for round_ in range(3):
                        await until(lambda: node.server.count_connected_agents() == 1)
                        append(log, *(f"{round_}.{number}" for number in range(20)))
                        await until(lambda r=round_: len(texts(node)) >= 20 * (r + 1))
                        relay.cut()
                        await until(lambda r=round_: len(relay.connections) > r + 1)
            assert texts(node) == [f"{round_}.{number}" for round_ in range(3) for number in range(20)]

    asyncio.run(play())
