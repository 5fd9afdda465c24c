"""The pushed configuration with an engine in memory: lost answers, hostile nodes, nodes that were down, and edits."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from garrison.cluster.recovery.plan import build_restored_version
from garrison.cluster.rpc.configuration import CheckConfig
from garrison.cluster.settings import commands as config_commands
from garrison.cluster.settings import service as pushed_serve
from garrison.cluster.settings.commands import ConfigCommands
from garrison.cluster.settings.service import PushedConfig
from garrison.cluster.settings.versions import (
    BUCKET,
    ConfigVersion,
    UsedVersion,
    decode_version,
    encode_version,
)
from garrison.config.home import Home
from garrison.config.reader import load_manager
from garrison.core.clock import SystemClock
from garrison.core.errors import ClusterUnavailable, Refused
from garrison.core.rpc import decode, encode
from garrison.core.tasks import Stop, TaskSet, start
from garrison.node.analysis import ruleset_errors
from tests.support.memory_coordination import Hub
from tests.support.questions import command, dependencies
from tests.support.wait import until

OWN = "<ossec_config><alerts><log_alert_level>3</log_alert_level></alerts></ossec_config>"
SEVEN = "<alerts><log_alert_level>7</log_alert_level></alerts>\n"
NINE = "<alerts><log_alert_level>9</log_alert_level></alerts>\n"
BROKEN = OWN.replace("3", "many")


class OneNode:
    """A node with only the pushed configuration as a real part."""

    def __init__(self, world: World, name: str) -> None:
        self.home = Home(world.folder / name)
        self.home.conf.parent.mkdir(parents=True)
        self.home.conf.write_text(OWN)
        self.link = world.hub.link(name)
        self.loads: list[int] = []
        self.fault = ""
        self.pushed = self.made(world)
        lease = SimpleNamespace(is_held=lambda: world.holder() == name, holder=world.holder)
        deps = dependencies(self.link, lease, home=self.home, config=load_manager(self.home).config)
        self.commands = ConfigCommands(deps, self.pushed, world.clock, partial(ruleset_errors, deps.home))  # type: ignore[arg-type]
        deps.dispatcher.add(self.commands)
        self.tool = partial(command, deps.dispatcher, who="ann")

    def made(self, world: World) -> PushedConfig:
        return PushedConfig(self.link, self.home, world.clock, self.take)

    async def take(self) -> str:
        self.loads.append(self.level())
        return self.fault

    def level(self) -> int:
        return load_manager(self.home).config.alerts.log_alert_level

    async def push(self, text: str, **more: object) -> Any:
        return await self.tool("config_push", {"text": text, **more})


class World:
    """Nodes n1 (the master), n2 and n3 with one engine."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.clock = SystemClock()
        self.hub = Hub(self.clock)
        self.master: str | None = "n1"
        self.live = ["n1", "n2", "n3"]
        self.nodes = {name: OneNode(self, name) for name in self.live}

    def __getitem__(self, name: str) -> OneNode:
        return self.nodes[name]

    def holder(self) -> str | None:
        return self.master

    def nodes_(self) -> list[SimpleNamespace]:
        return [SimpleNamespace(name=name) for name in self.live]

    def is_live(self, name: str) -> bool:
        return name in self.live

    async def versions(self) -> list[ConfigVersion]:
        bucket = await self.hub.link("looker").bucket(BUCKET)
        return [decode_version(entry.key, entry.value) for entry in await bucket.entries()]

    def levels(self) -> list[int]:
        return [node.level() for node in self.nodes.values()]


@asynccontextmanager
async def running(world: World) -> AsyncIterator[Stop]:
    stop, task_set = Stop(), TaskSet("test")
    for name, node in world.nodes.items():
        task_set.start(node.pushed.run(stop), name=name)
    try:
        yield stop
    finally:
        stop.set()
        await task_set.end()


def live(folder: Path, story: Callable[[World], Awaitable[None]]) -> None:
    async def run() -> None:
        world = World(folder)
        for node in world.nodes.values():
            node.commands._deps.presence = SimpleNamespace(nodes=world.nodes_, is_live=world.is_live)  # type: ignore
        async with asyncio.timeout(120), running(world):
            await story(world)

    asyncio.run(run())


@pytest.fixture(autouse=True)
def looks_often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(config_commands, "CHECK_EVERY_S", 0.02)


def test_a_push_from_any_node_applies_everywhere_and_is_idempotent(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        assert await world["n2"].push(SEVEN, message="why") == {
            "version": 1, "changed": True, "needs_restart": {},
        }  # fmt: skip
        assert world.levels() == [7, 7, 7] and world["n3"].loads == [7]
        again = await world["n3"].push(SEVEN)
        assert (again["version"], again["changed"]) == (1, False)
        version = (await world.versions())[0]
        assert (version.who, version.message, version.text) == ("ann@n2", "why", SEVEN)

    live(tmp_path, story)


def test_a_lost_answer_makes_no_second_version(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        world.hub.lose_answers("n1", 1)
        assert (await world["n1"].push(SEVEN))["version"] == 1
        world.hub.lose_answers("n1", 1)
        assert (await world["n2"].tool("config_rollback", {"version": 0}))["version"] == 2
        assert (await world["n2"].tool("config_rollback", {"version": 0}))["changed"] is False
        assert world.levels() == [3, 3, 3] and len(await world.versions()) == 2

    live(tmp_path, story)


def test_a_repeated_rollback_changes_nothing(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        for text in (SEVEN, NINE):
            await world["n1"].push(text)
        first = await world["n2"].tool("config_rollback", {})
        second = await world["n3"].tool("config_rollback", {})
        assert (first["version"], first["changed"], second["changed"]) == (3, True, False)
        assert world.levels() == [7, 7, 7]
        assert (await world["n1"].tool("config_show", {}))["back_to"] == 1
        for wrong in (77, "1", True, -1):
            with pytest.raises(Refused, match=r"no version|'version': Expected int"):
                await world["n1"].tool("config_rollback", {"version": wrong})

    live(tmp_path, story)


def test_a_text_for_one_node_overrides_the_text_for_all(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        await world["n1"].push(NINE, nodes=["n3"])
        assert world.levels() == [7, 7, 9]
        assert world["n2"].loads == [7], "what changed was not for it"
        with pytest.raises(Refused, match="no node n9"):
            await world["n1"].push(NINE, nodes=["n9"])
        await world["n1"].push("", nodes=["n3"], remove=True)
        assert world.levels() == [7, 7, 7]
        await world["n1"].push("", remove=True)
        assert world.levels() == [3, 3, 3] and not world["n3"].home.pushed_conf.exists()

    live(tmp_path, story)


def test_one_node_that_rejects_a_push_blocks_it_for_all(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        world["n2"].home.conf.write_text(BROKEN)
        with pytest.raises(Refused, match=r"Nothing was changed:\nn2: .*log_alert_level"):
            await world["n1"].push(SEVEN)
        assert await world.versions() == []

    live(tmp_path, story)


def test_a_node_that_fails_to_apply_a_version_rolls_all_nodes_back(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        world["n3"].fault = "the ruleset is broken"
        with pytest.raises(
            Refused, match=r"was restored.*n3: version 2 is here, but not in use: the ruleset"
        ):
            await world["n2"].push(NINE)
        world["n3"].fault = ""
        newest = (await world.versions())[-1]
        assert (newest.number, newest.text, newest.who, newest.back_to) == (3, SEVEN, "garrison", 1)
        await until(lambda: world.levels() == [7, 7, 7])

    live(tmp_path, story)


def test_a_node_that_was_offline_keeps_the_last_valid_version_and_reports_it(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        world.hub.cut("n3")
        world.live.remove("n3")
        node = world["n3"]
        bad = ConfigVersion(
            number=2, text="<alerts><log_alert_level>88</log_alert_level></alerts>", who="x", at=1.0
        )
        await (await world.hub.link("n1").bucket(BUCKET)).create("000002", encode_version(bad))
        world.hub.heal("n3")
        await until(lambda: node.pushed.state().refused)
        state = node.pushed.state()
        assert state.number == 1 and node.level() == 7
        assert "version 2 is not valid here, version 1 is used: pushed v2:1" in state.refused
        good = ConfigVersion(number=4, text=NINE, who="x", at=1.0)
        await (await world.hub.link("n1").bucket(BUCKET)).create("000004", encode_version(good))
        await until(lambda: node.pushed.state() == UsedVersion(number=4))
        assert node.level() == 9

    live(tmp_path, story)


def test_local_edits_are_reverted_and_a_start_without_nats_uses_the_disk(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        node = world["n2"]
        node.home.pushed_conf.write_text(NINE)
        assert node.level() == 9 and await node.pushed.settle()
        assert node.level() == 7 and node.pushed.state().number == 1
        assert node.made(world).state() == UsedVersion(number=1), "as after a restart"

    live(tmp_path, story)


def test_repeated_local_edits_are_reverted_each_time(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(pushed_serve, "RETRY_EVERY_S", 0.01)

    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        node, stop = world["n2"], Stop()
        looking = start(node.pushed.retry(stop), name="look again")
        for _ in range(3):
            node.home.pushed_conf.write_text(NINE)
            await until(lambda: node.level() == 7, within_s=20.0)
        stop.set()
        await asyncio.wait_for(looking, 20.0)

    live(tmp_path, story)


def test_only_the_master_writes(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        check = world["n2"].commands._check

        async def loses_lease(data: bytes) -> bytes:
            world.master = "n2"
            return encode(await check(decode(data, CheckConfig)))

        world.hub.link("n2").serve("config_check", loses_lease)
        assert (await world["n3"].push(SEVEN))["version"] == 1
        assert [version.number for version in await world.versions()] == [1], "n1 wrote nothing"

    live(tmp_path, story)


def test_only_one_of_two_masters_writes_a_version(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        bucket = await world.hub.link("n1").bucket(BUCKET)
        taken = world["n1"].commands._check_everywhere

        async def comes_between(wanted: ConfigVersion) -> Any:
            await bucket.create("000001", encode_version(ConfigVersion(number=1, text=NINE, who="x", at=1.0)))
            return await taken(wanted)

        world["n1"].commands._check_everywhere = comes_between  # type: ignore[method-assign]
        with pytest.raises(Refused, match="Another push came first"):
            await world["n1"].push(SEVEN)
        assert [version.text for version in await world.versions()] == [NINE]

    live(tmp_path, story)


HOSTILE = [b"", b"[]", b"7", b"[" * 5000, b'{"faults": 3}', b'{"faults": [3], "needs_restart": []}', b"\xff"]


@pytest.mark.parametrize("answer", HOSTILE)
def test_an_invalid_response_of_one_node_blocks_the_push(tmp_path: Path, answer: bytes) -> None:
    async def story(world: World) -> None:
        async def lies(data: bytes) -> bytes:
            return answer

        world.hub.link("n3").serve("config_check", lies)
        with pytest.raises(Refused, match="Nothing was changed:\nn3: it did not check the configuration"):
            await world["n1"].push(SEVEN)
        assert await world.versions() == []

    live(tmp_path, story)


@pytest.mark.parametrize(
    "answer", [*HOSTILE[:4], b'{"number": "1"}', b'{"number": 1, "refused": []}', b'{"number": 0}']
)
def test_a_node_that_reports_a_wrong_version_rolls_all_nodes_back(
    tmp_path: Path, answer: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(config_commands, "TAKEN_WITHIN_S", 0.6)  # the nodes are asked until this time ends

    async def story(world: World) -> None:
        async def lies(data: bytes) -> bytes:
            return answer

        world.hub.link("n3").serve("config_taken", lies)
        with pytest.raises(Refused, match=r"was restored.*n3: (no answer|it still uses)"):
            await world["n1"].push(SEVEN)
        assert [version.text for version in await world.versions()] == [SEVEN, ""]

    live(tmp_path, story)


@pytest.mark.parametrize(
    "question",
    [
        {"text": 7}, {"text": SEVEN, "nodes": "n1"}, {"text": SEVEN, "nodes": ["../x"]}, {"text": SEVEN, "message": 5},
        {"text": SEVEN, "dry_run": 1}, {"text": "x" * 70_000}, {"back_to": "1"}, {"back_to": 9}, {"text": " "}, {},
    ],
)  # fmt: skip
def test_malformed_requests_of_other_nodes_are_refused(tmp_path: Path, question: dict[str, Any]) -> None:
    async def story(world: World) -> None:
        with pytest.raises(Refused):
            await world.hub.link("n2").call("n1", "config_push", json.dumps(question).encode(), 5.0)
        assert await world.versions() == []

    live(tmp_path, story)


def test_malformed_version_entries_are_skipped(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        bucket = await world.hub.link("n1").bucket(BUCKET)
        await bucket.put("000007", b"{}")
        await bucket.put("../etc/passwd", encode_version(ConfigVersion(number=1, text=NINE, who="x", at=1.0)))
        await world["n1"].push(SEVEN)
        assert world.levels() == [7, 7, 7]
        assert [row["number"] for row in await world["n2"].tool("config_history", {})] == [1]

    live(tmp_path, story)


def test_without_the_engine_nothing_is_pushed(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        world.hub.cut_all()
        with pytest.raises(ClusterUnavailable):
            await world["n1"].push(SEVEN)
        assert world.levels() == [3, 3, 3]

    live(tmp_path, story)


def test_nodes_keep_their_versions_when_nats_has_lost_them(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        await world["n1"].push(NINE, nodes=["n2"])
        assert world.levels() == [7, 9, 7]
        world.hub.lose_data()
        await until(lambda: all(node.pushed.is_lost() for node in world.nodes.values()))
        assert not await world["n1"].pushed.settle()
        assert "garrison cluster recover" in world["n1"].pushed.state().refused
        assert world.levels() == [7, 9, 7]
        version = build_restored_version(
            [await node.pushed.copy() for node in world.nodes.values()], "ann", 0.0
        )
        bucket = await world.hub.link("n1").bucket(BUCKET)
        await bucket.create(f"{version.number:06d}", encode_version(version))
        await until(lambda: not any(node.pushed.is_lost() for node in world.nodes.values()))
        assert (await world["n1"].push(SEVEN, nodes=["n3"]))["version"] == 3
        assert world.levels() == [7, 9, 7]

    live(tmp_path, story)


def test_nodes_keep_their_newer_version_when_nats_has_an_older_one(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        older = build_restored_version([await world["n1"].pushed.copy()], "ann", 0.0)
        await world["n1"].push(NINE)
        world.hub.lose_data()
        await (await world.hub.link("n1").bucket(BUCKET)).create("000001", encode_version(older))
        await until(lambda: all(node.pushed.newest().number == 1 for node in world.nodes.values()))
        assert all(node.pushed.is_lost() for node in world.nodes.values())
        assert not await world["n1"].pushed.settle() and world.levels() == [9, 9, 9]

    live(tmp_path, story)
