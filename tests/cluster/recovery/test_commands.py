"""`recover` restores or drops the data of several nodes with an engine in memory."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

from garrison.cluster.recovery.commands import RecoveryCommands
from garrison.cluster.recovery.plan import PushedCopy
from garrison.fabric.dispatcher import Dispatcher
from garrison.ground.clock import SystemClock
from garrison.ground.tasks import start
from tests.registry import test_store as agents
from tests.registry.test_store import order
from tests.shared import test_sync as files
from tests.support.clock import SeededEntropy
from tests.support.memory_fabric import Hub
from tests.support.questions import command, dependencies
from tests.support.wait import until


class World:
    """A master `m` and workers `w1` and `w2`, each with registry, shared files and commands."""

    def __init__(self, folder: Path) -> None:
        self.hub = Hub()
        self.issued: set[str] = set()
        names = ("m", "w1", "w2")
        self.agents = {
            name: agents.Node(self.hub, folder / "keys", name, seed=place) for place, name in enumerate(names)
        }
        self.files = {
            name: files.Node(self.hub, folder / "files" / name, name, lambda name=name: name == "m")
            for name in names
        }
        self.commands = {name: self._commands(name) for name in names}

    def _commands(self, name: str) -> Dispatcher:
        deps = dependencies(
            link=self.hub.link(name),
            registry=self.agents[name].registry,
            shared=self.files[name].files,
            lease=SimpleNamespace(is_held=lambda: name == "m"),
            presence=SimpleNamespace(nodes=lambda: [SimpleNamespace(name=each) for each in self.agents]),
        )
        issued: Any = SimpleNamespace(of_node=lambda node: node in self.issued)
        pushed: Any = SimpleNamespace(
            is_lost=lambda: False, copy=lambda: PushedCopy(node=name, number=1, text="", own="")
        )
        commands = RecoveryCommands(
            deps, pushed, issued, SystemClock(), SeededEntropy(5), lambda: None, may_write=True
        )
        deps.dispatcher.add(commands)
        return deps.dispatcher

    async def recover(self, **given: bool) -> Any:
        """Return the answer of `w2` while the clocks of all nodes advance."""
        recovering = start(command(self.commands["w2"], "recover", given), name="recover")
        while not recovering.done():
            for node in (*self.agents.values(), *self.files.values()):
                await node.clock.advance(1)
            await asyncio.sleep(0.01)
        return await recovering

    def counts(self) -> list[int]:
        return [node.registry.count() for node in self.agents.values()]


@asynccontextmanager
async def running(folder: Path) -> AsyncIterator[World]:
    world = World(folder)
    for number in range(20):
        world.files["m"].write(f"etc/rules/{number}.xml", "<group/>")
    async with files.running(*world.files.values()), agents.running(*world.agents.values()):
        for number in range(12):
            await world.agents["m"].registry.enroll(order(f"host-{number}"))
        await until(lambda: world.counts() == [12, 12, 12])
        yield world


def rules(node: files.Node) -> int:
    return len(list((node.root / "etc/rules").iterdir()))


def test_everything_comes_back_from_the_best_copy(tmp_path: Path) -> None:
    async def scene() -> None:
        async with running(tmp_path) as world:
            assert (await world.recover())["agents_from"] == "", "nothing is missing"
            world.hub.lose_data()
            await until(lambda: all(node.registry.alarm() for node in world.agents.values()))
            tried = await world.recover(is_tried=True)
            assert tried["agents"]["restored"] == 12 and all(
                each["agents_alarm"] for each in tried["snapshots"]
            )
            world.issued = {tried["agents_from"]}
            done = await world.recover()
            assert done["agents_from"] not in ("", *world.issued), (
                "the word of a restricted node does not count"
            )
            assert done["agents"]["restored"] == 12 and done["late"] == []
            assert world.counts() == [12, 12, 12]

    asyncio.run(scene())


def test_an_accepted_loss_holds_on_every_node(tmp_path: Path) -> None:
    async def scene() -> None:
        async with running(tmp_path) as world:
            world.hub.lose_data()
            await until(lambda: all(node.registry.alarm() for node in world.agents.values()))
            done = await world.recover(accept_loss=True)
            assert done["agents"] is None and done["late"] == []
            assert world.counts() == [0, 0, 0]

    asyncio.run(scene())


def test_files_that_are_gone_from_the_master_come_back_or_go_as_a_person_says(tmp_path: Path) -> None:
    async def scene() -> None:
        async with running(tmp_path) as world:
            master = world.files["m"]
            for is_accepted, left in ((False, 20), (True, 0)):
                await until(lambda: all(rules(node) == 20 for node in world.files.values()))
                shutil.rmtree(master.root / "etc/rules")
                (master.root / "etc/rules").mkdir()
                await master.files.round()
                assert master.files.alarm()
                assert (await world.recover(accept_loss=is_accepted))["late"] == []
                await until(lambda left=left: all(rules(node) == left for node in world.files.values()))

    asyncio.run(scene())
