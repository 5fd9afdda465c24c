"""A lost engine, or a master whose disk lost its files, deletes nothing on any node."""

from __future__ import annotations

import asyncio
import shutil
from copy import deepcopy
from pathlib import Path

from garrison.coordination.table_id import TableCopy, decode_table_id, encode_table_id, renew_table_id
from garrison.filesync import manifest
from tests.filesync.test_sync import Node, at_rest, cluster, running
from tests.support.clock import SeededEntropy
from tests.support.memory_coordination import Hub
from tests.support.wait import until


def files_of(node: Node) -> dict[str, bytes]:
    return {
        str(path.relative_to(node.root)): path.read_bytes()
        for path in sorted((node.root / "etc").rglob("*"))
        if path.suffix != ".tmp" and path.is_file()
    }


async def renew(hub: Hub, lost: list[TableCopy]) -> None:
    """The last step of a recovery."""
    bucket = await hub.link("master").open_bucket("manifest")
    entry = await bucket.get(manifest.COMPLETE)
    assert entry is not None
    table = renew_table_id(decode_table_id(entry.value), lost, SeededEntropy(99))
    await bucket.put(manifest.COMPLETE, encode_table_id(table))


def test_master_republishes_its_files_from_disk_after_nats_loses_its_data(tmp_path: Path) -> None:
    async def scene() -> None:
        hub, master, worker = cluster(tmp_path)
        async with running(master, worker):
            await until(lambda: files_of(worker) == files_of(master))
            before = files_of(master)
        hub.lose_data()
        for node in (worker, master):
            node.files.settled.clear()
        async with running(worker, master):
            assert files_of(worker) == files_of(master) == before
            assert not worker.files.data_loss_alarm()
            assert set(worker.files.get_cluster_digests() or ()) == before.keys()

    asyncio.run(scene())


def test_worker_files_are_not_deleted_when_an_empty_master_joins_after_nats_data_loss(tmp_path: Path) -> None:
    async def scene() -> None:
        hub, master, worker = cluster(tmp_path)
        async with running(master, worker):
            await until(lambda: files_of(worker) == files_of(master))
        async with running(worker):
            before = files_of(worker)
            hub.lose_data()
            fresh = Node(hub, tmp_path / "f", "fresh", lambda: True)
            fresh.write("etc/shared/default/agent.conf", "a fresh template")
            async with running(fresh):
                await until(worker.files.data_loss_alarm)
                await worker.files.run_sync_round()
                assert "garrison cluster recover" in worker.files.data_loss_alarm()
                assert files_of(worker) == before
                await renew(hub, [worker.files.planner.copy])
                await until(lambda: files_of(worker) == files_of(fresh))
                await until(lambda: not worker.files.data_loss_alarm())

    asyncio.run(scene())


def test_mass_file_loss_on_the_master_raises_an_alarm_and_is_not_replicated(tmp_path: Path) -> None:
    async def scene() -> None:
        hub, master, worker = cluster(tmp_path)
        for number in range(30):
            master.write(f"etc/shared/web/file-{number}", "x")
        for number in range(3):
            master.write(f"etc/shared/small/file-{number}", "x")
        async with running(master, worker):
            await until(lambda: files_of(worker) == files_of(master))
            before = files_of(worker)
            shutil.rmtree(master.root / "etc/shared/small")  # an operator deletes a group by hand
            await at_rest(master)
            await until(lambda: not (worker.root / "etc/shared/small").exists())
            shutil.rmtree(master.root / "etc/shared/web")
            await master.files.run_sync_round()
            assert "30 shared files are gone from its disk" in master.files.data_loss_alarm()
            bundle = master.files.get_bundle(("web",))
            assert bundle is not None and b"file-29" in bundle.data, "agents keep what they have"
            await worker.files.run_sync_round()
            left = {path: data for path, data in before.items() if "/small/" not in path}
            assert files_of(worker) == left
            await renew(hub, set())
            await until(lambda: files_of(master) == left)

    asyncio.run(scene())


def test_explicit_removal_of_a_large_group_is_replicated_without_an_alarm(tmp_path: Path) -> None:
    async def scene() -> None:
        _, master, worker = cluster(tmp_path)
        for number in range(30):
            master.write(f"etc/shared/web/file-{number}", "x")
        async with running(master, worker):
            await until(lambda: files_of(worker) == files_of(master))
            await master.files.changes.remove_group("web")
            await until(lambda: not (worker.root / "etc/shared/web").exists())
            assert not master.files.data_loss_alarm() and not worker.files.data_loss_alarm()

    asyncio.run(scene())


def test_promoted_master_replicates_edits_to_a_file_that_it_had_before_its_first_sync(tmp_path: Path) -> None:
    async def scene() -> None:
        _, master, worker = cluster(tmp_path)
        path = "etc/rules/local_rules.xml"
        worker.write(path, "<group/>")  # as every new home has it
        async with running(master, worker):
            master.is_master = lambda: False
            worker.is_master = lambda: True
            worker.write(path, "<group>new</group>")
            await worker.files.run_sync_round()
            await until(lambda: master.read(path) == "<group>new</group>")

    asyncio.run(scene())


def test_rollback_of_nats_data_raises_an_alarm_and_does_not_delete_newer_files(tmp_path: Path) -> None:
    async def scene() -> None:
        hub, master, worker = cluster(tmp_path)
        async with running(master, worker):
            copy = deepcopy(hub.tables)
            master.write("etc/rules/later.xml", "<group/>")
            await at_rest(master)
            await until(lambda: "etc/rules/later.xml" in worker.files.planner.base)
        hub.go_back(copy)
        async with running(worker):
            await until(worker.files.data_loss_alarm)
            assert worker.read("etc/rules/later.xml") == "<group/>"

    asyncio.run(scene())


def test_local_only_file_content_is_backed_up_before_sync_replaces_it(tmp_path: Path) -> None:
    async def scene() -> None:
        _, master, worker = cluster(tmp_path)
        own = {"etc/rules/local_rules.xml": "years of work", "etc/lists/hosts": "a:b"}
        for path, text in own.items():
            worker.write(path, text)
        async with running(master, worker):
            await until(lambda: files_of(worker) == files_of(master))
            master.write("etc/rules/local_rules.xml", "<group>new</group>")
            await at_rest(master)
            await until(lambda: files_of(worker) == files_of(master))
        assert {path: worker.read(f"queue/replaced/{path}") for path in own} == own

    asyncio.run(scene())


def test_group_is_still_served_to_agents_if_its_folder_is_deleted_during_a_sync(tmp_path: Path) -> None:
    async def scene() -> None:
        _, master, _ = cluster(tmp_path)
        master.write("etc/shared/web/file", "x")
        async with running(master):
            groups = master.files.group_store
        shutil.rmtree(master.root / "etc/shared/web")
        assert "web" in groups.read_group_versions(groups.tree, lambda group: True).groups

    asyncio.run(scene())
