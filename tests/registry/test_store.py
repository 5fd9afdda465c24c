"""The registry over the in-memory engine: uniqueness under concurrency and loss, asking again, views, imports."""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import pytest

from garrison.config.home import Home
from garrison.coordination.link import BucketWrite
from garrison.core.errors import ClusterUnavailable, Conflict, CoordinationError, Refused
from garrison.core.tasks import Stop, start_task
from garrison.registry.enrollment_store import DuplicateAgent, NewAgent
from garrison.registry.lookup_store import MAX_LOOKUPS_PER_S
from garrison.registry.model import Agent, NameClaim, encode_claim, name_claim_key
from garrison.registry.statuses.model import AgentStatus
from garrison.registry.store import Registry
from garrison.wire.client_keys import decode_key_file
from tests.support.clock import FakeClock, SeededEntropy
from tests.support.memory_coordination import Hub, MemoryBucket
from tests.support.wait import until


class Node:
    def __init__(
        self, hub: Hub, root: Path, name: str, turn: tuple[int, int] = (0, 1), seed: int = 7
    ) -> None:
        self.home = Home(root / name)
        self.clock = FakeClock()
        self.statuses: dict[str, AgentStatus] = {}
        self.changes: list[Agent] = []
        self.registry = Registry(
            hub.link(name), self.home, self.clock, SeededEntropy(seed), self.statuses.get, lambda: turn
        )
        self.registry.add_change_listener(self.changes.append)


@asynccontextmanager
async def running(*nodes: Node) -> AsyncIterator[None]:
    """Run the registries, from the moment at which each has read the engine. A restart needs a new `Node`."""
    assert not any(node.registry.caught_up.is_set() for node in nodes), "a registry runs only once"
    stop = Stop()
    tasks = [start_task(node.registry.run(stop), name=node.home.root.name) for node in nodes]
    try:
        for node in nodes:
            await asyncio.wait_for(node.registry.caught_up.wait(), 60)
        yield
    finally:
        stop.set()
        for node in nodes:
            node.registry.local_copy.is_stale.set()
            await node.clock.advance(5)
        await asyncio.gather(*tasks)


def order(name: str, **more: object) -> NewAgent:
    return NewAgent(name=name, **more)  # type: ignore[arg-type]


def test_an_agent_enrolled_on_one_node_is_known_on_another_and_in_its_key_file(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        one, two = Node(hub, tmp_path, "one"), Node(hub, tmp_path, "two")
        async with running(one, two):
            agent = await one.registry.enroll(order("web01", groups=("default", "web")))
            assert (agent.id, agent.ip, len(agent.key)) == ("001", "any", 64)
            await until(lambda: two.registry.agent("001") == agent)
            assert two.registry.by_name("web01") == agent
            await until(
                lambda: two.home.client_keys.is_file() and "web01" in two.home.client_keys.read_text()
            )
            assert two.home.client_keys.read_text() == agent.entry.format_line() + "\n"
            assert two.home.client_keys.stat().st_mode & 0o777 == 0o640
            second = await two.registry.enroll(order("db01", ip="10.0.0.5"))
            assert second.id == "002"
            await until(lambda: one.registry.by_address("10.0.0.5") == second)

    asyncio.run(scene())


def test_thousands_of_enrollments_over_three_nodes_never_share_an_id_or_a_name(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        nodes = [Node(hub, tmp_path, name) for name in ("one", "two", "three")]

        async def enroll(node: Node, name: str) -> Agent | None:
            try:
                return await node.registry.enroll(order(name))
            except Refused:
                return None

        async with running(*nodes):
            names = [f"agent-{number % 400}" for number in range(1200)]
            found = await asyncio.gather(*(enroll(nodes[i % 3], name) for i, name in enumerate(names)))
            agents = [agent for agent in found if agent is not None]
            assert len({agent.name for agent in agents}) == len(agents) == 400
            assert len({agent.id for agent in agents}) == 400
            await until(lambda: all(len(node.registry.agents()) == 400 for node in nodes))
            assert nodes[0].registry.agents() == nodes[1].registry.agents() == nodes[2].registry.agents()

    asyncio.run(scene())


@pytest.mark.parametrize("seed", range(6))
def test_lost_responses_and_partitions_leave_one_agent_per_name(tmp_path: Path, seed: int) -> None:
    async def scene() -> None:
        hub, dice = Hub(), random.Random(seed)
        nodes = [Node(hub, tmp_path, name) for name in ("one", "two", "three")]
        async with running(*nodes):
            for number in range(25):
                name = f"agent-{number}"
                source = "10.0.0.9"
                for _ in range(60):
                    node = dice.choice(nodes)
                    hub.lose_answers(node.home.root.name, dice.randrange(3))
                    try:
                        await node.registry.enroll(order(name, source=source))
                        break
                    except (CoordinationError, Refused):
                        hub.lose_answers(node.home.root.name, 0)
                        for each in nodes:
                            await each.clock.advance(31)
                else:
                    raise AssertionError(f"{name} was never enrolled; seed {seed}")
            for node in nodes:
                hub.lose_answers(node.home.root.name, 0)
            await until(lambda: all(len(node.registry.agents()) == 25 for node in nodes), what=f"seed {seed}")
            agents = nodes[0].registry.agents()
            assert len({agent.name for agent in agents}) == len({agent.id for agent in agents}) == 25

    asyncio.run(scene())


def test_enrollment_retried_after_a_lost_response_returns_the_same_id_and_key(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        one, two = Node(hub, tmp_path, "one"), Node(hub, tmp_path, "two")
        async with running(one, two):
            first = await one.registry.enroll(order("web01", source="10.0.0.9"))
            again = await two.registry.enroll(order("web01", source="10.0.0.9"))
            assert (again.id, again.key) == (first.id, first.key)
            with pytest.raises(Refused, match="Duplicate agent name: web01"):
                await two.registry.enroll(order("web01", source="10.0.0.10"))
            await one.registry.confirm_key_delivery("001")
            with pytest.raises(Refused, match="Duplicate agent name: web01"):
                await one.registry.enroll(order("web01", source="10.0.0.9"))
            assert len(one.registry.agents()) == 1

    asyncio.run(scene())


def test_failed_agent_lookups_are_counted_only_for_ids_that_could_belong_to_a_new_agent(
    tmp_path: Path,
) -> None:
    async def scene() -> None:
        hub = Hub()
        node = Node(hub, tmp_path, "one")
        async with running(node):
            for name in ("retired", "web01"):
                await node.registry.enroll(order(name))
            await node.registry.remove("001", purge=True)
            assert await node.registry.find("900") is None
            await node.clock.advance(2)
            hub.cut_all()
            for identity, failures in (("001", 0), ("900", 0), ("003", 1)):
                with pytest.raises(ClusterUnavailable):
                    await node.registry.find(identity)
                assert node.registry.lookup.failures == failures, identity

    asyncio.run(scene())


def test_known_agents_are_still_found_and_enrollment_fails_when_nats_is_unavailable(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        node = Node(hub, tmp_path, "one")
        async with running(node):
            await node.registry.enroll(order("web01", groups=("web",)))
            await until(lambda: node.home.registry_view.is_file())
        hub.cut_all()
        later = Node(hub, tmp_path, "one")
        stop = Stop()
        task = start_task(later.registry.run(stop), name="later")
        await asyncio.wait_for(later.registry.wait_until_loaded(), 60)
        agent = later.registry.agent("001")
        assert agent is not None and agent.groups == ("web",)
        with pytest.raises(ClusterUnavailable):
            await later.registry.find("002")
        with pytest.raises(ClusterUnavailable):
            await later.registry.find_address("10.0.0.2")
        assert later.registry.lookup.failures == 2
        with pytest.raises(ClusterUnavailable):
            await later.registry.enroll(order("db01"))
        assert decode_key_file(later.home.client_keys.read_text()).entries == (agent.entry,)
        stop.set()
        later.registry.local_copy.is_stale.set()
        await later.clock.advance(5)
        await asyncio.gather(task)

    asyncio.run(scene())


def test_removed_agent_name_can_be_reused_but_its_id_cannot(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        node = Node(hub, tmp_path, "one")
        async with running(node):
            await node.registry.enroll(order("web01", ip="10.0.0.5"))
            await node.registry.remove("001", purge=False)
            assert node.registry.agents() == [] and node.changes[-1].removed
            agent = await node.registry.enroll(order("web01", ip="10.0.0.5"))
            assert agent.id == "002"
            await node.registry.remove("002", purge=True)
            with pytest.raises(Refused, match="does not exist"):
                await node.registry.remove("002", purge=True)
            await until(lambda: _written(node, "001 !web01 10.0.0.5 "))

    asyncio.run(scene())


async def _written(node: Node, start_of_file: str) -> bool:
    await node.clock.advance(1)
    path = node.home.client_keys
    return path.is_file() and path.read_text().startswith(start_of_file)


def test_importing_client_keys_preserves_agent_ids_and_keys_and_is_idempotent(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        node = Node(hub, tmp_path, "one")
        text = "\n".join(
            [
                f"007 web07 any {'a' * 64}",
                f"012 !gone any {'b' * 64}",
                "broken",
                f"013 web07 any {'c' * 64}",
                f"014 x any {'d' * 64}",
            ]
        )
        async with running(node):
            plan = await node.registry.import_keys(text, "old/client.keys")
            assert [agent.id for agent in plan.live_agents] == ["007"]
            assert [(fault.line, fault.found) for fault in plan.faults] == [
                (3, "not a key line"),
                (4, "name 'web07' belongs to agent 007"),
                (5, "not an agent's name"),
            ]
            again = await node.registry.import_keys(text, "old/client.keys")
            assert again.add == () and again.present == 1
            assert (await node.registry.enroll(order("new"))).id == "013", "012 was given before"
            agent = node.registry.agent("007")
            assert agent is not None and agent.key == "a" * 64

    asyncio.run(scene())


def test_two_nodes_that_import_one_file_at_once_add_each_agent_once(tmp_path: Path) -> None:
    text = "".join(f"{number:03} host{number} any {'k' * 64}\n" for number in range(1, 300))

    async def scene() -> None:
        hub = Hub()
        one, two = Node(hub, tmp_path, "one"), Node(hub, tmp_path, "two")
        async with running(one, two):
            plans = await asyncio.gather(*(node.registry.import_keys(text, "x") for node in (one, two)))
            assert [plan.faults for plan in plans] == [(), ()]
            await until(lambda: len(one.registry.agents()) == len(two.registry.agents()) == 299)

    asyncio.run(scene())


def test_preexisting_client_keys_file_is_backed_up_on_first_start(tmp_path: Path) -> None:
    async def scene() -> None:
        node = Node(Hub(), tmp_path, "one")
        node.home.client_keys.parent.mkdir(parents=True)
        text = f"001 web any {'a' * 64}\n"
        node.home.client_keys.write_text(text)
        async with running(node):
            found = node.registry.preexisting_keys_backup
            assert found is not None and found.read_text() == text
            await node.registry.enroll(order("other"))
            await until(lambda: _written(node, "001 other "))
            assert found.read_text() == text

    asyncio.run(scene())


def test_unknown_ids_cause_a_bounded_number_of_nats_lookups(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        node = Node(hub, tmp_path, "one")
        async with running(node):
            for number in range(5000):
                if number < MAX_LOOKUPS_PER_S:
                    assert await node.registry.find(str(number)) is None
                else:
                    with pytest.raises(ClusterUnavailable, match="looked up in a second"):
                        await node.registry.find(str(number))
            assert node.registry.lookup.failures == 0, "a flood of ids does not close the port"
            for text in ("", "abc", "123456789", "-1", "1e3"):
                assert await node.registry.find(text) is None

    asyncio.run(scene())


def test_a_change_of_an_agents_groups_is_replicated_to_other_nodes(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        one, two = Node(hub, tmp_path, "one"), Node(hub, tmp_path, "two")
        async with running(one, two):
            await one.registry.enroll(order("web01"))
            await two.registry.change_groups("001", lambda before: ("default", "web"))
            await until(lambda: (one.registry.agent("001") or order).groups == ("default", "web"))  # type: ignore[union-attr]

    asyncio.run(scene())


def test_concurrent_group_assignments_of_one_agent_on_two_nodes_are_all_applied(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        one, two = Node(hub, tmp_path, "one"), Node(hub, tmp_path, "two")
        async with running(one, two):
            await one.registry.enroll(order("web01", groups=("default",)))
            adding = [
                node.registry.change_groups("001", lambda before, name=name: (*before, name))  # type: ignore[misc]
                for name, node in (("a", one), ("b", two), ("c", one), ("d", two))
            ]
            await asyncio.gather(*adding)
            agent = await two.registry.find("001")
            await until(lambda: (one.registry.agent("001") or agent).groups == agent.groups)  # type: ignore[union-attr]
            assert agent is not None and sorted(agent.groups) == ["a", "b", "c", "d", "default"]

    asyncio.run(scene())


def test_group_assignment_is_rejected_for_an_agent_that_exists_only_in_the_local_snapshot(
    tmp_path: Path,
) -> None:
    async def scene() -> None:
        hub = Hub()
        node = Node(hub, tmp_path, "one")
        async with running(node):
            node.registry.put_without_notifying(Agent(id="007", name="gone", ip="any", key="a" * 64))
            with pytest.raises(Refused, match="does not exist"):
                await node.registry.assign_groups_if_ungrouped("007", ("web",))
            assert await (await hub.link("one").open_bucket("agents")).get("agent.007") is None

    asyncio.run(scene())


def test_restarted_node_loads_its_local_snapshot_and_fetches_only_newer_changes(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        one, two = Node(hub, tmp_path, "one"), Node(hub, tmp_path, "two")
        async with running(one, two):
            for number in range(5):
                await one.registry.enroll(order(f"a{number}"))
            await until(lambda: len(two.registry.agents()) == 5)
        one = Node(hub, tmp_path, "one", seed=8)
        async with running(one):
            await one.registry.change_groups("002", lambda before: ("web",))
            await one.registry.remove("005", purge=True)
            await one.registry.enroll(order("new"))
            expected = one.registry.agents()
            again = Node(hub, tmp_path, "two")
            async with running(again):
                assert again.registry.agents() == expected
                # The newest record of the view is gone, the one before did not change: from there on.
                assert {agent.id for agent in again.changes if not agent.removed} == {"002", "006"}

    asyncio.run(scene())


def test_a_rejected_group_change_leaves_the_groups_of_the_agent_unchanged(tmp_path: Path) -> None:
    async def scene() -> None:
        def no(before: tuple[str, ...]) -> tuple[str, ...]:
            raise Refused(f"not with {before}", 1751)

        node = Node(Hub(), tmp_path, "one")
        async with running(node):
            await node.registry.enroll(order("web01", groups=("default",)))
            with pytest.raises(Refused, match="default"):
                await node.registry.change_groups("001", no)
            assert node.registry.agents()[0].groups == ("default",)

    asyncio.run(scene())


def test_an_enrollment_that_loses_a_name_conflict_leaves_no_records(tmp_path: Path) -> None:
    """Three orders in one write; the engine has the name of one of them, which this node has not heard of yet."""

    async def scene() -> None:
        hub = Hub()
        one = Node(hub, tmp_path, "one")
        async with running(one):
            claim = encode_claim(NameClaim(id="900", at=0.0))
            await (await hub.link("one").open_bucket("agents")).create(name_claim_key("web01"), claim)
            orders = [order("db01"), order("web01", ip="10.0.0.1"), order("db02")]
            found = await asyncio.gather(*map(one.registry.enroll, orders), return_exceptions=True)
            assert [getattr(each, "name", type(each)) for each in found] == ["db01", DuplicateAgent, "db02"]
            assert (await one.registry.enroll(order("web02", ip="10.0.0.1"))).ip == "10.0.0.1"
            assert [agent.id for agent in one.registry.agents()] == ["001", "002", "003"]

    asyncio.run(scene())


def test_key_import_resumes_after_a_temporary_nats_outage(tmp_path: Path) -> None:
    text = "".join(f"{number:03} host{number} any {'k' * 64}\n" for number in range(1, 900))

    async def scene() -> None:
        hub = Hub()
        one = Node(hub, tmp_path, "one")
        async with running(one):
            hub.lose_answers("one", 1)
            importing = start_task(one.registry.import_keys(text, "client.keys"), name="import")
            await until(lambda: one.registry.agents() or importing.done())
            hub.cut("one")
            await one.clock.advance(3)
            assert not importing.done()
            hub.heal("one")

            async def is_over() -> bool:
                await one.clock.advance(1)
                return importing.done()

            await until(is_over)
            assert len((await importing).add) == len(one.registry.agents()) == 899
            hub.cut("one")
            importing = start_task(
                one.registry.import_keys(f"900 late any {'k' * 64}\n", "client.keys"), name="import"
            )
            await until(is_over)
            with pytest.raises(ClusterUnavailable):
                await importing

    asyncio.run(scene())


def test_enrollment_retry_after_a_lost_response_succeeds_only_from_the_same_source_ip(tmp_path: Path) -> None:
    async def scene() -> None:
        hub = Hub()
        one, two = Node(hub, tmp_path, "one"), Node(hub, tmp_path, "two")
        async with running(one, two):
            hub.lose_answers("one", 1)
            with pytest.raises(ClusterUnavailable):
                await one.registry.enroll(order("web01", source="10.0.0.7"))
            with pytest.raises(Refused, match="Duplicate"):
                await two.registry.enroll(order("web01", source="10.0.0.8"))
            assert (await two.registry.enroll(order("web01", source="10.0.0.7"))).name == "web01"

    asyncio.run(scene())


@pytest.mark.parametrize(("nodes", "max_refused", "max_gaps"), [(1, 0, 0), (3, 120, 40)])
def test_concurrent_enrollments_rarely_conflict_over_the_next_id(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, nodes: int, max_refused: int, max_gaps: int
) -> None:
    """Few records are refused because their id is taken. Without order it would be half the crowd for each agent;
    three nodes that do not take turns have 240. All come at once here: the first third of them cannot know better."""
    refused = 0
    write = MemoryBucket.write

    async def counted(bucket: MemoryBucket, writes: Sequence[BucketWrite]) -> list[int]:
        nonlocal refused
        try:
            return await write(bucket, writes)
        except Conflict as conflict:
            refused += sum(key.startswith("agent.") for key in conflict.keys)
            raise

    monkeypatch.setattr(MemoryBucket, "write", counted)

    async def scene() -> None:
        hub = Hub()
        members = [Node(hub, tmp_path, f"n{number}", (number, nodes)) for number in range(nodes)]
        async with running(*members):
            await asyncio.gather(
                *(members[number % nodes].registry.enroll(order(f"a{number}")) for number in range(120))
            )
            await until(lambda: all(len(node.registry.agents()) == 120 for node in members))
            ids = [int(agent.id) for agent in members[0].registry.agents()]
            assert len(set(ids)) == 120 and max(ids) <= 120 + max_gaps

    asyncio.run(scene())
    assert refused <= max_refused


def test_registry_snapshot_is_saved_less_often_when_writing_it_is_slow(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """With many agents a second's work each second would leave no time for anything else."""

    async def scene() -> None:
        hub = Hub()
        node = Node(hub, tmp_path, "one")
        writes = 0

        async def slow() -> None:
            nonlocal writes
            writes += 1
            node.registry.local_copy.is_stale.clear()
            await node.clock.advance(2.0)

        monkeypatch.setattr(node.registry.local_copy, "save", slow)
        async with running(node):
            node.registry.local_copy.is_stale.set()
            await until(lambda: writes == 1)
            for _ in range(30):
                node.registry.local_copy.is_stale.set()
                await node.clock.advance(1.0)
            assert writes == 1
            await node.clock.advance(15.0)
            await until(lambda: writes == 2)
            await node.clock.advance(100.0)

    asyncio.run(scene())
