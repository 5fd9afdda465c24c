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

from garrison.cluster.recovery.plan import rebuild_pushed_config_from_copies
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
from garrison.config.reader import load_manager_config
from garrison.core.clock import SystemClock
from garrison.core.errors import ClusterUnavailable, Refused
from garrison.core.rpc import decode, encode
from garrison.core.tasks import Stop, TaskSet, start_task
from garrison.node.analysis import find_ruleset_errors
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
        lease = SimpleNamespace(is_held=lambda: world.holder() == name, get_holder=world.holder)
        deps = dependencies(self.link, lease, home=self.home, config=load_manager_config(self.home).config)
        self.commands = ConfigCommands(
            deps, self.pushed, world.clock, partial(find_ruleset_errors, deps.home)
        )  # type: ignore[arg-type]
        deps.dispatcher.add(self.commands)
        self.tool = partial(command, deps.dispatcher, who="ann")

    def made(self, world: World) -> PushedConfig:
        return PushedConfig(self.link, self.home, world.clock, self.take)

    async def take(self) -> str:
        self.loads.append(self.level())
        return self.fault

    def level(self) -> int:
        return load_manager_config(self.home).config.alerts.log_alert_level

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
        bucket = await self.hub.link("looker").open_bucket(BUCKET)
        return [decode_version(entry.key, entry.value) for entry in await bucket.list_entries()]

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
        await task_set.cancel_all()


def live(folder: Path, story: Callable[[World], Awaitable[None]]) -> None:
    async def run() -> None:
        world = World(folder)
        for node in world.nodes.values():
            node.commands._deps.presence = SimpleNamespace(
                list_live_nodes=world.nodes_, is_live=world.is_live
            )  # type: ignore
        async with asyncio.timeout(120), running(world):
            await story(world)

    asyncio.run(run())


@pytest.fixture(autouse=True)
def looks_often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(config_commands, "POLL_INTERVAL_S", 0.02)


def test_a_config_pushed_from_any_node_is_applied_on_all_nodes_and_repushing_is_a_no_op(
    tmp_path: Path,
) -> None:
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


def test_config_push_creates_no_duplicate_version_when_a_response_is_lost(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        world.hub.lose_answers("n1", 1)
        assert (await world["n1"].push(SEVEN))["version"] == 1
        world.hub.lose_answers("n1", 1)
        assert (await world["n2"].tool("config_rollback", {"version": 0}))["version"] == 2
        assert (await world["n2"].tool("config_rollback", {"version": 0}))["changed"] is False
        assert world.levels() == [3, 3, 3] and len(await world.versions()) == 2

    live(tmp_path, story)


def test_a_second_consecutive_config_rollback_leaves_the_config_unchanged(tmp_path: Path) -> None:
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


def test_node_specific_config_overrides_the_cluster_wide_config(tmp_path: Path) -> None:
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


def test_a_config_push_stores_no_version_if_any_node_rejects_the_config(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        world["n2"].home.conf.write_text(BROKEN)
        with pytest.raises(Refused, match=r"Nothing was changed:\nn2: .*log_alert_level"):
            await world["n1"].push(SEVEN)
        assert await world.versions() == []

    live(tmp_path, story)


def test_all_nodes_roll_back_if_one_node_fails_to_apply_a_pushed_config_version(tmp_path: Path) -> None:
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


def test_a_returning_node_keeps_its_config_and_reports_an_error_if_the_new_version_is_invalid(
    tmp_path: Path,
) -> None:
    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        world.hub.cut("n3")
        world.live.remove("n3")
        node = world["n3"]
        bad = ConfigVersion(
            number=2, text="<alerts><log_alert_level>88</log_alert_level></alerts>", who="x", at=1.0
        )
        await (await world.hub.link("n1").open_bucket(BUCKET)).create("000002", encode_version(bad))
        world.hub.heal("n3")
        await until(lambda: node.pushed.used_version().refused)
        state = node.pushed.used_version()
        assert state.number == 1 and node.level() == 7
        assert "version 2 is not valid here, version 1 is used: pushed v2:1" in state.refused
        good = ConfigVersion(number=4, text=NINE, who="x", at=1.0)
        await (await world.hub.link("n1").open_bucket(BUCKET)).create("000004", encode_version(good))
        await until(lambda: node.pushed.used_version() == UsedVersion(number=4))
        assert node.level() == 9

    live(tmp_path, story)


def test_local_edits_of_the_pushed_config_are_reverted_and_a_restart_loads_it_from_disk(
    tmp_path: Path,
) -> None:
    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        node = world["n2"]
        node.home.pushed_conf.write_text(NINE)
        assert node.level() == 9 and await node.pushed.write_newest_to_disk()
        assert node.level() == 7 and node.pushed.used_version().number == 1
        assert node.made(world).used_version() == UsedVersion(number=1), "as after a restart"

    live(tmp_path, story)


def test_repeated_local_edits_of_the_pushed_config_file_are_reverted_each_time(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(pushed_serve, "RETRY_INTERVAL_S", 0.01)

    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        node, stop = world["n2"], Stop()
        looking = start_task(node.pushed.run_retry_loop(stop), name="look again")
        for _ in range(3):
            node.home.pushed_conf.write_text(NINE)
            await until(lambda: node.level() == 7, within_s=20.0)
        stop.set()
        await asyncio.wait_for(looking, 20.0)

    live(tmp_path, story)


def test_master_that_loses_its_lease_during_a_push_writes_no_config_version(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        check = world["n2"].commands._validate_config_locally

        async def loses_lease(data: bytes) -> bytes:
            world.master = "n2"
            return encode(await check(decode(data, CheckConfig)))

        world.hub.link("n2").register_handler("config_check", loses_lease)
        assert (await world["n3"].push(SEVEN))["version"] == 1
        assert [version.number for version in await world.versions()] == [1], "n1 wrote nothing"

    live(tmp_path, story)


def test_concurrent_push_is_rejected_when_another_master_writes_the_version_first(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        bucket = await world.hub.link("n1").open_bucket(BUCKET)
        taken = world["n1"].commands._validate_on_all_nodes

        async def comes_between(wanted: ConfigVersion) -> Any:
            await bucket.create("000001", encode_version(ConfigVersion(number=1, text=NINE, who="x", at=1.0)))
            return await taken(wanted)

        world["n1"].commands._validate_on_all_nodes = comes_between  # type: ignore[method-assign]
        with pytest.raises(Refused, match="Another push came first"):
            await world["n1"].push(SEVEN)
        assert [version.text for version in await world.versions()] == [NINE]

    live(tmp_path, story)


HOSTILE = [b"", b"[]", b"7", b"[" * 5000, b'{"faults": 3}', b'{"faults": [3], "needs_restart": []}', b"\xff"]


@pytest.mark.parametrize("answer", HOSTILE)
def test_a_config_push_is_aborted_if_a_node_sends_a_malformed_validation_response(
    tmp_path: Path, answer: bytes
) -> None:
    async def story(world: World) -> None:
        async def lies(data: bytes) -> bytes:
            return answer

        world.hub.link("n3").register_handler("config_check", lies)
        with pytest.raises(Refused, match="Nothing was changed:\nn3: it did not check the configuration"):
            await world["n1"].push(SEVEN)
        assert await world.versions() == []

    live(tmp_path, story)


@pytest.mark.parametrize(
    "answer", [*HOSTILE[:4], b'{"number": "1"}', b'{"number": 1, "refused": []}', b'{"number": 0}']
)
def test_a_config_push_is_rolled_back_if_a_node_does_not_confirm_the_new_version(
    tmp_path: Path, answer: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(config_commands, "ROLLOUT_TIMEOUT_S", 0.6)  # the nodes are asked until this time ends

    async def story(world: World) -> None:
        async def lies(data: bytes) -> bytes:
            return answer

        world.hub.link("n3").register_handler("config_taken", lies)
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
def test_a_malformed_config_push_request_from_another_node_is_rejected(
    tmp_path: Path, question: dict[str, Any]
) -> None:
    async def story(world: World) -> None:
        with pytest.raises(Refused):
            await world.hub.link("n2").call("n1", "config_push", json.dumps(question).encode(), 5.0)
        assert await world.versions() == []

    live(tmp_path, story)


def test_malformed_config_versions_in_nats_are_ignored_by_push_and_history(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        bucket = await world.hub.link("n1").open_bucket(BUCKET)
        await bucket.put("000007", b"{}")
        await bucket.put("../etc/passwd", encode_version(ConfigVersion(number=1, text=NINE, who="x", at=1.0)))
        await world["n1"].push(SEVEN)
        assert world.levels() == [7, 7, 7]
        assert [row["number"] for row in await world["n2"].tool("config_history", {})] == [1]

    live(tmp_path, story)


def test_config_push_fails_and_changes_nothing_when_nats_is_unavailable(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        world.hub.cut_all()
        with pytest.raises(ClusterUnavailable):
            await world["n1"].push(SEVEN)
        assert world.levels() == [3, 3, 3]

    live(tmp_path, story)


def test_nodes_keep_their_pushed_config_after_nats_loses_all_config_versions(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        await world["n1"].push(NINE, nodes=["n2"])
        assert world.levels() == [7, 9, 7]
        world.hub.lose_data()
        await until(lambda: all(node.pushed.is_lost_by_engine() for node in world.nodes.values()))
        assert not await world["n1"].pushed.write_newest_to_disk()
        assert "garrison cluster recover" in world["n1"].pushed.used_version().refused
        assert world.levels() == [7, 9, 7]
        version = rebuild_pushed_config_from_copies(
            [await node.pushed.read_local_copy() for node in world.nodes.values()], "ann", 0.0
        )
        bucket = await world.hub.link("n1").open_bucket(BUCKET)
        await bucket.create(f"{version.number:06d}", encode_version(version))
        await until(lambda: not any(node.pushed.is_lost_by_engine() for node in world.nodes.values()))
        assert (await world["n1"].push(SEVEN, nodes=["n3"]))["version"] == 3
        assert world.levels() == [7, 9, 7]

    live(tmp_path, story)


def test_nodes_keep_their_newer_pushed_config_if_nats_is_restored_to_an_older_version(tmp_path: Path) -> None:
    async def story(world: World) -> None:
        await world["n1"].push(SEVEN)
        older = rebuild_pushed_config_from_copies([await world["n1"].pushed.read_local_copy()], "ann", 0.0)
        await world["n1"].push(NINE)
        world.hub.lose_data()
        await (await world.hub.link("n1").open_bucket(BUCKET)).create("000001", encode_version(older))
        await until(lambda: all(node.pushed.newest_version().number == 1 for node in world.nodes.values()))
        assert all(node.pushed.is_lost_by_engine() for node in world.nodes.values())
        assert not await world["n1"].pushed.write_newest_to_disk() and world.levels() == [9, 9, 9]

    live(tmp_path, story)
