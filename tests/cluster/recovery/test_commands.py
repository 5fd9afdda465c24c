"""`recover` restores or drops the data of several nodes with an engine in memory."""

from __future__ import annotations

import asyncio
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from garrison.cluster.recovery.commands import RecoveryCommands
from garrison.cluster.recovery.plan import PushedCopy
from garrison.coordination.dispatcher import Dispatcher
from garrison.core.clock import SystemClock
from garrison.core.tasks import start_task
from garrison.filesync.sync import SharedFiles
from tests.filesync import test_sync as files
from tests.registry import test_store as agents
from tests.registry.test_store import order
from tests.support.clock import SeededEntropy
from tests.support.memory_coordination import Hub
from tests.support.questions import command, dependencies
from tests.support.wait import until


class World:
    """A master `m` and workers `w1` and `w2`, each with registry, shared files and commands."""

    def __init__(self, folder: Path) -> None:
        self.hub = Hub()
        self.issued: set[str] = set()
        self.master, self.starts = "m", 10
        self.stopped: set[str] = set()
        names = ("m", "w1", "w2")
        self.agents = {
            name: agents.Node(self.hub, folder / "keys", name, seed=place) for place, name in enumerate(names)
        }
        self.files = {
            name: files.Node(self.hub, folder / "files" / name, name, lambda name=name: name == self.master)
            for name in names
        }
        self.commands = {name: self._commands(name) for name in names}

    def _commands(self, name: str) -> Dispatcher:
        deps = dependencies(
            link=self.hub.link(name),
            registry=self.agents[name].registry,
            shared=self.files[name].files,
            lease=SimpleNamespace(is_held=lambda: name == self.master),
            presence=SimpleNamespace(
                list_live_nodes=lambda: [
                    SimpleNamespace(name=each) for each in self.agents if each not in self.stopped
                ]
            ),
        )
        issued: Any = SimpleNamespace(list_node_identities=lambda node: node in self.issued)
        pushed: Any = SimpleNamespace(
            is_lost_by_engine=lambda: False,
            read_local_copy=lambda: PushedCopy(node=name, number=1, text="", own=""),
        )
        commands = RecoveryCommands(
            deps, pushed, issued, SystemClock(), SeededEntropy(5), lambda: None, {}, may_write=True
        )
        deps.dispatcher.add(commands)
        return deps.dispatcher

    async def recover(self, **given: bool) -> Any:
        """Return the answer of `w2` while the clocks of all nodes advance."""
        recovering = start_task(command(self.commands["w2"], "recover", given), name="recover")
        while not recovering.done():
            for node in (*self.agents.values(), *self.files.values()):
                await node.clock.advance(1)
            await asyncio.sleep(0.01)
        return await recovering

    @asynccontextmanager
    async def started(self, *names: str) -> AsyncIterator[None]:
        """Run these nodes from their disks, as after a restart."""
        for name in names:
            keys, shared = self.agents[name], self.files[name]
            self.starts += 1
            self.agents[name] = agents.Node(self.hub, keys.home.root.parent, name, seed=self.starts)
            link, entropy = self.hub.link(name), SeededEntropy(self.starts + 100)
            shared.files = SharedFiles(link, shared.root, shared.clock, shared.is_master, entropy, 0)
            self.commands[name] = self._commands(name)
        self.stopped -= set(names)
        async with (
            agents.running(*map(self.agents.__getitem__, names)),
            files.running(*map(self.files.__getitem__, names)),
        ):
            yield
        self.stopped |= set(names)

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
    return len(list((node.root / "etc/rules").glob("*.xml")))  # a file that is still written has another name


def test_recover_restores_all_agents_from_a_local_node_copy_after_nats_data_loss(tmp_path: Path) -> None:
    async def scene() -> None:
        async with running(tmp_path) as world:
            assert (await world.recover())["agents_from"] == "", "nothing is missing"
            world.hub.lose_data()
            await until(lambda: all(node.registry.data_loss_alarm() for node in world.agents.values()))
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


def test_recover_with_accept_loss_drops_the_lost_agents_on_every_node(tmp_path: Path) -> None:
    async def scene() -> None:
        async with running(tmp_path) as world:
            world.hub.lose_data()
            await until(lambda: all(node.registry.data_loss_alarm() for node in world.agents.values()))
            done = await world.recover(accept_loss=True)
            assert done["agents"] is None and done["late"] == []
            assert world.counts() == [0, 0, 0]

    asyncio.run(scene())


def test_recover_restores_files_lost_on_the_master_or_drops_them_if_accept_loss_is_set(
    tmp_path: Path,
) -> None:
    async def scene() -> None:
        async with running(tmp_path) as world:
            master = world.files["m"]
            for is_accepted, left in ((False, 20), (True, 0)):
                await until(lambda: all(rules(node) == 20 for node in world.files.values()))
                shutil.rmtree(master.root / "etc/rules")
                (master.root / "etc/rules").mkdir()
                await master.files.run_sync_round()
                assert master.files.data_loss_alarm()
                assert (await world.recover(accept_loss=is_accepted))["late"] == []
                await until(lambda left=left: all(rules(node) == left for node in world.files.values()))

    asyncio.run(scene())


async def lose_engine_while_stale(world: World, stale: list[str], *, only_deletes: bool) -> None:
    """Change agents and files while the `stale` nodes are stopped. Then stop all nodes, and lose the engine's data."""
    master, world.stopped = world.files["m"], set(world.files)
    for name in ("kept", "changed", "deleted"):
        master.write(f"etc/rules/{name}.xml", "old")
    async with world.started("m"):
        registry = world.agents["m"].registry
        async with world.started(*stale):
            for name in ("purged",) if only_deletes else ("purged", "removed", "moved"):
                await registry.enroll(order(name))
            await until(
                lambda: all(world.agents[name].registry.agents() == registry.agents() for name in stale)
            )
            await until(lambda: all(rules(world.files[name]) == 3 for name in stale))
        await registry.remove("001", purge=True)
        (master.root / "etc/rules/deleted.xml").unlink()
        if not only_deletes:
            await registry.remove("002", purge=False)
            await registry.change_groups("003", lambda groups: ("web",))
            await registry.enroll(order("removed"))
            master.write("etc/rules/changed.xml", "new")
        await files.at_rest(master)
        last = await world.hub.link("m").open_bucket("manifest")
        revision = max(entry.revision for entry in await last.list_entries())
        await until(lambda: master.files.planner.copy.position == revision)
    world.hub.lose_data()


def data_of(world: World, name: str) -> object:
    records = sorted(world.agents[name].registry.list_including_removed(), key=lambda agent: agent.id)
    paths = (world.files[name].root / "etc/rules").iterdir()
    try:
        return records, {path.name: path.read_text() for path in paths}
    except FileNotFoundError:  # the node is replacing a file, so its data equals no other yet
        return object()


@pytest.mark.parametrize("only_deletes", [False, True])
@pytest.mark.parametrize("first_master", ["m", "w1"])
def test_recover_uses_the_newest_local_copy_regardless_of_node_start_order(
    tmp_path: Path, first_master: str, only_deletes: bool
) -> None:
    async def scene() -> None:
        world = World(tmp_path)
        await lose_engine_while_stale(world, ["w1", "w2"], only_deletes=only_deletes)
        newest, world.master = data_of(world, "m"), first_master
        async with world.started(first_master), world.started(*world.stopped):
            assert (await world.recover())["late"] == []
            await until(lambda: all(data_of(world, name) == newest for name in world.files))

    asyncio.run(scene())


def test_second_recovery_applies_newer_data_of_a_rejoined_node_and_keeps_later_changes(
    tmp_path: Path,
) -> None:
    async def scene() -> None:
        world = World(tmp_path)
        await lose_engine_while_stale(world, ["w1", "w2"], only_deletes=False)
        world.master = "w1"
        async with world.started("w1", "w2"):
            await world.recover()
            world.files["w1"].write("etc/rules/later.xml", "later")
            await files.at_rest(world.files["w1"])
            async with world.started("m"):
                assert (
                    world.agents["m"].registry.data_loss_alarm() and world.files["m"].files.data_loss_alarm()
                )
                done = await world.recover()
                assert (done["agents_from"], done["files_from"], done["agents"]["removed"]) == ("m", "m", 2)
                await until(lambda: data_of(world, "w1") == data_of(world, "w2") == data_of(world, "m"))
                live = world.agents["w2"].registry.agents()
                assert [(agent.id, agent.groups) for agent in live] == [("003", ("web",)), ("004", ())]
                texts = [
                    world.files["w2"].read(f"etc/rules/{name}.xml")
                    for name in ("changed", "deleted", "later")
                ]
                assert texts == ["new", None, "later"]

    asyncio.run(scene())
