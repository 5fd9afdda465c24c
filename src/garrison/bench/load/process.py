"""One load process: reads commands from its parent as frames of JSON, and answers each with one frame.

    {"order": "set_up", ...}   {"order": "connect", "per_s": 0}   {"order": "flow", "events_per_s": 100, ...}
    {"order": "read"}          {"order": "enroll", ...}           {"order": "end"}

It exits when its channel closes. Only our own parent process uses it.
"""

from __future__ import annotations

import gc
import json
import os
import traceback
from pathlib import Path
from typing import Any

import uvloop

from garrison.bench.load import lines
from garrison.bench.load.enroll_client import Enrollments, EnrollOptions, summarize_enrollments
from garrison.bench.load.swarm_client import SimulatedAgents, SwarmOptions
from garrison.core.process import Channel, begin_child
from garrison.wire.client_keys import KeyEntry, decode_key_file


class LoadProcess:
    """Carries out the commands."""

    def __init__(self) -> None:
        self._swarm: SimulatedAgents | None = None

    async def carry_out(self, order: dict[str, Any]) -> dict[str, Any]:
        """Carry out a command and return its answer."""
        match order["order"]:
            case "set_up":
                self._swarm = create_swarm(order)
                return {"agents": len(self._swarm.agents)}
            case "connect":
                self._require_swarm().begin(float(order["per_s"]))
                return {}
            case "flow":
                self._require_swarm().flow(float(order["events_per_s"]), float(order["marks_per_s"]))
                return {}
            case "read":
                return self._require_swarm().snapshot().to_json()
            case "enroll":
                return await enroll(order)
            case "end":
                if self._swarm is not None:
                    await self._swarm.end()
                return {}
            case other:
                raise AssertionError(f"unknown order {other}")

    def _require_swarm(self) -> SimulatedAgents:
        assert self._swarm is not None, "set_up comes first"
        return self._swarm


def create_swarm(order: dict[str, Any]) -> SimulatedAgents:
    """Return the swarm with the agents' keys and encrypted events."""
    entries = decode_key_file(Path(order["keys"]).read_text("utf-8")).entries
    first, count = int(order["first"]), int(order["count"])
    text = Path(order["log"]).read_bytes() if order["log"] else b""
    chosen = lines.select_usable_lines(text) if order["log"] else lines.generate_sample_lines()
    orders = SwarmOptions(
        run=order["run"],
        number=int(order["number"]),
        first=first,
        servers=parse_addresses(order["servers"]),
        sources=tuple(order["sources"]),
        spreads=bool(order["spreads"]),
        keepalive_s=float(order["keepalive_s"]),
        retry_s=float(order["retry_s"]),
        tries=int(order["tries"]),
        parallel=int(order["parallel"]),
        fresh=bool(order["fresh"]),
    )
    swarm = SimulatedAgents(orders, list(entries[first : first + count]), lines.to_event_messages(chosen))
    swarm.pre_encrypt_events()
    gc.collect()
    gc.freeze()
    return swarm


async def enroll(order: dict[str, Any]) -> dict[str, Any]:
    """Enroll agents, and append their keys to the file in the command."""
    orders = EnrollOptions(
        servers=parse_addresses(order["servers"]),
        sources=tuple(order["sources"]),
        names=tuple(f"{order['prefix']}{number:06d}" for number in range(order["first"], order["last"])),
        parallel=int(order["parallel"]),
        password=order["password"],
        check_at=parse_addresses(order["check_at"]),
    )
    tally = await Enrollments(orders).run()
    descriptor = os.open(order["keys"], os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o600)
    with os.fdopen(descriptor, "w", encoding="utf-8") as file:

        def keep(entry: KeyEntry) -> None:
            file.write(f"{entry.line()}\n")

        return summarize_enrollments(tally, keep)


def parse_addresses(given: list[list[Any]]) -> tuple[tuple[str, int], ...]:
    """Return addresses with their ports."""
    return tuple((str(address), int(port)) for address, port in given)


async def serve() -> None:
    """Carry out the parent's commands until it closes the channel."""
    parent = await Channel.open(begin_child().connection)
    worker = LoadProcess()
    while True:
        try:
            command = await parent.receive()
        except EOFError:
            return
        try:
            answer = await worker.carry_out(json.loads(command))
        except Exception:  # noqa: BLE001  the parent reports it and ends this process
            answer = {"error": traceback.format_exc()}
        parent.send(json.dumps(answer).encode())


if __name__ == "__main__":
    uvloop.run(serve())
