"""A node that gives prepared answers on its control socket, for tests of the tools."""

from __future__ import annotations

import asyncio
import threading
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from garrison.cluster.control.client import SOCKET
from garrison.cluster.control.server import ControlServer
from garrison.core.rpc import RPC_METHODS, Request, get_response_type, to_json_values
from garrison.core.tasks import Stop
from tests.support.questions import filled, kind_named
from tests.support.wait import until


@contextmanager
def answering(home: Path, answers: Mapping[str, Any]) -> Iterator[list[tuple[str, Mapping[str, Any]]]]:
    """Answers until the block ends; a prepared exception is raised. The list holds what was asked."""
    asked: list[tuple[str, Mapping[str, Any]]] = []
    ready = threading.Event()
    loop = asyncio.new_event_loop()
    stops: list[Stop] = []

    async def answer(question: Request[Any], who: str) -> Any:
        name, arguments = RPC_METHODS[type(question)].name, to_json_values(question)
        arguments.pop("asked_by", None)
        asked.append((name, arguments))
        prepared = answers[name](arguments) if callable(answers[name]) else answers[name]
        if isinstance(prepared, Exception):
            raise prepared
        return filled(prepared, get_response_type(question))

    async def live() -> None:
        stop = Stop()
        stops.append(stop)
        server = ControlServer(home / SOCKET, {name: kind_named(name) for name in answers}, answer)
        running = asyncio.get_running_loop().create_task(server.run(stop))
        await until((home / SOCKET).exists)
        ready.set()
        await running

    thread = threading.Thread(target=lambda: loop.run_until_complete(live()))
    thread.start()
    assert ready.wait(60)
    try:
        yield asked
    finally:
        loop.call_soon_threadsafe(stops[0].set)
        thread.join(60)
        loop.close()
