"""While the engine is older than a node's copy, revocations hold, and later decisions of the operator hold too."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from copy import deepcopy
from functools import partial
from pathlib import Path

import pytest

from garrison.coordination.timeline import mark_start
from garrison.core.entropy import SystemEntropy
from garrison.core.errors import Refused
from garrison.registry.group_settings import GroupSettings
from garrison.registry.memberships import SavedMemberships
from garrison.registry.rollback_store import hold_revocations
from garrison.registry.token import INVALID_TOKEN, StoredToken, TokenChanges
from garrison.registry.token_store import TokenStore
from tests.registry.test_store import Node, order, running
from tests.registry.test_token_store import create_token
from tests.support.memory_coordination import Hub
from tests.support.played import played
from tests.support.wait import until


class Scene:
    """A worker that makes changes, and a master that returns without them."""

    def __init__(self, root: Path) -> None:
        self.hub, self._root = Hub(), root

    @asynccontextmanager
    async def worker(self) -> AsyncIterator[Node]:
        await mark_start(await self.hub.link("worker").open_bucket("agents"), "first")
        node = Node(self.hub, self._root, "worker")
        async with running(node):
            yield node
            await until(lambda: node.registry.sync.position >= self.hub.tables["agents"].log[-1].revision)

    def take_snapshot(self) -> None:
        self._snapshot = deepcopy(self.hub.tables)

    @asynccontextmanager
    async def older_master(self) -> AsyncIterator[Node]:
        self.hub.go_back(self._snapshot)
        await mark_start(await self.hub.link("master").open_bucket("agents"), "second")
        node = Node(self.hub, self._root, "master", seed=8)
        async with running(node):
            yield node

    @asynccontextmanager
    async def alarmed_worker(self) -> AsyncIterator[None]:
        node = Node(self.hub, self._root, "worker")
        async with running(node):
            assert "older agents" in node.registry.data_loss_alarm()
            yield

    def is_registered(self, agent_id: str) -> bool:
        return b'"removed":false' in self.hub.tables["agents"].entries[f"agent.{agent_id}"].value


@played
async def test_an_agent_that_is_imported_anew_after_the_fork_stays(tmp_path: Path) -> None:
    scene = Scene(tmp_path)
    async with scene.worker() as worker:
        agent = await worker.registry.enroll(order("web01"))
        await worker.registry.remove(agent.id, purge=True)
        scene.take_snapshot()
        later = await worker.registry.enroll(order("web02"))
        await worker.registry.remove(later.id, purge=False)
        await worker.registry.enroll(order("web03"))
    async with scene.older_master() as master:
        lines = f"{agent.entry.format_line()}\n{later.entry.format_line()}\n"
        assert not (await master.registry.import_keys(lines, "keys", saved=SavedMemberships())).faults
        async with scene.alarmed_worker():
            assert scene.is_registered(agent.id) and scene.is_registered(later.id)


@pytest.mark.parametrize("purge", [False, True])
@played
async def test_a_removal_holds_although_the_agent_changed_its_groups_after_the_fork(
    tmp_path: Path, purge: bool
) -> None:
    scene = Scene(tmp_path)
    async with scene.worker() as worker:
        agent = await worker.registry.enroll(order("web01"))
        scene.take_snapshot()
        await worker.registry.remove(agent.id, purge=purge)
    async with scene.older_master() as master:
        await master.clock.advance(60)
        await master.registry.change_groups(agent.id, lambda groups: ("web",))
        async with scene.alarmed_worker():
            assert not scene.is_registered(agent.id)


@pytest.mark.parametrize("purge", [False, True])
@played
async def test_a_node_that_missed_the_removal_of_a_lost_agent_learns_it_from_another_node(
    tmp_path: Path, purge: bool
) -> None:
    scene = Scene(tmp_path)
    async with scene.worker() as worker:
        await worker.registry.enroll(order("web01"))
        scene.take_snapshot()
        removed, kept = [await worker.registry.enroll(order(name)) for name in ("web02", "web03")]
        await worker.clock.advance(1)
        await worker.registry.change_groups(kept.id, lambda groups: ("web",))
        absent = Node(scene.hub, tmp_path, "absent")
        async with running(absent):
            assert absent.registry.agent(removed.id)
        await worker.registry.remove(removed.id, purge=purge)
    async with (
        scene.older_master(),
        scene.alarmed_worker(),
        running(absent := Node(scene.hub, tmp_path, "absent")),
    ):
        assert [agent.name for agent in absent.registry.agents()] == ["web01", "web03"]


@played
async def test_a_restricted_node_with_an_alarm_learns_of_a_later_removal(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    scene = Scene(tmp_path)
    async with scene.worker() as worker:
        agent = await worker.registry.enroll(order("web01"))
        scene.take_snapshot()
        await worker.registry.enroll(order("web02"))
    async with scene.older_master() as master:
        node = Node(scene.hub, tmp_path, "worker")
        monkeypatch.setattr(await node.registry.sync.get_bucket(), "read_end", partial(asyncio.sleep, 0))
        async with running(node):
            assert "older agents" in node.registry.data_loss_alarm()
            await master.registry.remove(agent.id, purge=False)

            async def is_removed() -> bool:
                await node.clock.advance(10)
                return node.registry.agent(agent.id) is None

            await until(is_removed)


@played
async def test_a_token_whose_uses_the_engine_lost_is_used_up_and_others_stay(tmp_path: Path) -> None:
    scene = Scene(tmp_path)
    async with scene.worker() as worker:
        used, earlier, endless = [
            await create_token(worker, "web", max_uses=limit, lifetime_s=3600) for limit in (1, 2, 0)
        ]
        await worker.registry.enroll(order("web01", token=earlier))
        scene.take_snapshot()
        await worker.registry.enroll(order("web02", token=used))
        await worker.registry.enroll(order("web03", token=endless))
    async with scene.older_master() as master, scene.alarmed_worker():
        with pytest.raises(Refused, match="used up"):
            await master.registry.enroll(order("web04", token=used))
        await master.registry.enroll(order("web05", token=earlier))
        await master.registry.enroll(order("web06", token=endless))


@played
async def test_a_node_refuses_a_revoked_token_before_it_has_repeated_the_revocation(tmp_path: Path) -> None:
    scene = Scene(tmp_path)
    async with scene.worker() as worker:
        text = await create_token(worker, "web")
        (token,) = await worker.registry.tokens.list_tokens()
        scene.take_snapshot()
        await worker.registry.tokens.revoke(token.id)
    async with scene.older_master() as master:
        assert await master.registry.tokens.list_tokens() == [token]
        # The worker's watch has ended, so it cannot have noticed the older engine.
        with pytest.raises(Refused, match=INVALID_TOKEN):
            await worker.registry.tokens.check(text)
        assert await worker.registry.tokens.list_tokens() == []
        assert await master.registry.tokens.read_revoked_ids() == []
        assert await worker.registry.tokens.read_revoked_ids() == [token.id]
        async with scene.alarmed_worker():
            assert await master.registry.tokens.list_tokens() == []


@played
async def test_a_restore_leaves_out_a_token_that_was_revoked_since_the_backup(tmp_path: Path) -> None:
    async with Scene(tmp_path).worker() as worker:
        tokens = worker.registry.tokens
        for name in ("web", "mail"):
            await create_token(worker, name)
        revoked, kept = backup = await tokens.export_tokens()
        await tokens.revoke(revoked.token.id)
        await worker.registry.enroll(order("web01"))  # the node has then read all earlier writes
        assert await tokens.import_tokens(backup) == [revoked.token.id]
        assert await tokens.read_stored() == [kept]


@played
async def test_a_node_goes_on_if_another_has_just_repeated_the_same_revocation(tmp_path: Path) -> None:
    hub = Hub()
    first, second = Node(hub, tmp_path, "n1"), Node(hub, tmp_path, "n2")

    class OvertakenStore(TokenStore):
        async def read_stored(self) -> list[StoredToken]:
            tokens = await super().read_stored()
            await second.registry.tokens.revoke(tokens[0].token.id)
            return tokens

    async with running(first, second):
        await create_token(first, "web")
        (token,) = await first.registry.tokens.list_tokens()
        get_bucket, changes = first.registry.sync.get_bucket, TokenChanges(revoked=(token.id,))
        store = OvertakenStore(
            get_bucket, first.registry.sync.get_seen_revocations, first.clock, SystemEntropy()
        )
        assert await hold_revocations(first.registry, store, await get_bucket(), (0, 0), changes)
        assert await first.registry.tokens.list_tokens() == []


@played
async def test_a_node_raises_its_alarm_if_the_engine_has_lost_the_mark_of_a_customer(tmp_path: Path) -> None:
    scene = Scene(tmp_path)
    async with scene.worker() as worker:
        await worker.registry.enroll(order("web01", groups=("north",)))
        scene.take_snapshot()
        await worker.registry.change_group_settings("north", lambda before: GroupSettings(is_customer=True))
    async with scene.older_master() as master, scene.alarmed_worker():
        assert master.registry.list_customers() == []
