"""Shared files over the in-memory engine: a master and workers, edits on both sides, loss and return."""

from __future__ import annotations

import asyncio
import hashlib
import threading
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import asynccontextmanager
from pathlib import Path
from zlib import crc32

import pytest

from garrison.core.errors import CoordinationError, Refused
from garrison.core.tasks import Stop, start_task
from garrison.filesync import change_store, manifest, precondition, versions
from garrison.filesync.local_store import LocalStore, compute_digest_and_size
from garrison.filesync.manifest import Step
from garrison.filesync.sync import SharedFiles
from garrison.filesync.versions import ChangeStamp, FileVersion, encode_version
from tests.support.clock import FakeClock, SeededEntropy
from tests.support.memory_coordination import Hub
from tests.support.wait import until

QUIET_S = 10.0


class Node:
    def __init__(self, hub: Hub, root: Path, name: str, is_master: Callable[[], bool]) -> None:
        self.root = root
        (root / "etc/shared/default").mkdir(parents=True)
        for folder in ("etc/rules", "etc/decoders", "etc/lists", "queue"):
            (root / folder).mkdir(parents=True)
        self.changes: list[str] = []
        self.clock = FakeClock()
        self.is_master = is_master
        entropy = SeededEntropy(crc32(name.encode()))
        self.may_resume = False
        self.files = SharedFiles(
            hub.link(name),
            root,
            self.clock,
            lambda: self.is_master(),
            entropy,
            QUIET_S,
            lambda: self.may_resume,
        )
        self.files.add_change_listener(self.changes.append)

    def write(self, path: str, text: str) -> None:
        (self.root / path).parent.mkdir(parents=True, exist_ok=True)
        (self.root / path).write_text(text)

    def read(self, path: str) -> str | None:
        try:
            return (self.root / path).read_text()
        except (FileNotFoundError, IsADirectoryError, NotADirectoryError):
            return None


@asynccontextmanager
async def running(*nodes: Node) -> AsyncIterator[None]:
    stop = Stop()
    tasks = [start_task(node.files.run(stop), name=str(node.root)) for node in nodes]
    try:
        for node in nodes:
            await asyncio.wait_for(node.files.settled.wait(), 60)
        yield
    finally:
        stop.set()
        await asyncio.gather(*tasks)


def cluster(tmp_path: Path) -> tuple[Hub, Node, Node]:
    hub = Hub()
    master = Node(hub, tmp_path / "m", "master", lambda: True)
    worker = Node(hub, tmp_path / "w", "worker", lambda: False)
    master.write("etc/shared/default/agent.conf", "<agent_config/>\n")
    master.write("etc/rules/local_rules.xml", "<group/>")
    master.write("etc/authd.pass", "secret\n")
    return hub, master, worker


async def at_rest(master: Node) -> None:
    """The master sees what was edited by hand, and that nobody goes on with it."""
    await master.files.run_sync_round()
    await master.clock.advance(QUIET_S)
    await master.files.run_sync_round()


def test_a_worker_mirrors_the_shared_files_of_the_master_and_fires_change_callbacks(tmp_path: Path) -> None:
    async def scene() -> None:
        _, master, worker = cluster(tmp_path)
        worker.write("etc/rules/old.xml", "only here")
        async with running(master, worker):
            await until(lambda: worker.read("etc/authd.pass") == "secret\n")
            await until(lambda: worker.read("etc/shared/default/agent.conf") == "<agent_config/>\n")
            await until(lambda: worker.read("etc/rules/old.xml") is None)
            await until(lambda: {"groups", "rules", "password"} <= set(worker.changes))
            assert (worker.root / "etc/authd.pass").stat().st_mode & 0o777 == 0o640

    asyncio.run(scene())


def test_new_master_keeps_a_file_that_was_recreated_while_it_was_deleting_its_local_copy(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The next master must not take its own deletion for an order to delete the file everywhere."""
    path = "etc/rules/local_rules.xml"
    is_deleted, is_back = threading.Event(), threading.Event()

    async def scene() -> None:
        hub = Hub()
        master_name = "m"
        master, other = (
            Node(hub, tmp_path / each, each, lambda each=each: each == master_name) for each in "mw"
        )
        master.write(path, "<group/>")
        async with running(master, other):
            await until(lambda: other.read(path) == "<group/>")
            delete = other.files._disk.delete

            def slow_delete(gone: str) -> None:
                delete(gone)
                is_deleted.set()
                assert is_back.wait(60)

            monkeypatch.setattr(other.files._disk, "delete", slow_delete)
            (master.root / path).unlink()
            await master.files.run_sync_round()
            await until(is_deleted.is_set)
            master.write(path, "<group/>")
            await master.files.run_sync_round()
            await until(lambda: path in (other.files.get_cluster_digests() or {}))
            master_name = "w"
            is_back.set()
            for _ in range(3):
                await other.files.run_sync_round()
            assert other.read(path) == "<group/>"

    asyncio.run(scene())


def test_an_edit_on_the_master_is_replicated_and_one_on_a_worker_is_reverted(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    async def scene() -> None:
        _, master, worker = cluster(tmp_path)
        async with running(master, worker):
            master.write("etc/rules/local_rules.xml", "<group>new</group>")
            await master.files.run_sync_round()
            await until(lambda: worker.read("etc/rules/local_rules.xml") == "<group>new</group>")
            worker.write("etc/rules/local_rules.xml", "mine")
            await worker.files.run_sync_round()
            assert worker.read("etc/rules/local_rules.xml") == "<group>new</group>"
            assert "was changed on this node and is put back" in caplog.text
            (master.root / "etc/rules/local_rules.xml").unlink()
            await master.files.run_sync_round()
            await until(lambda: worker.read("etc/rules/local_rules.xml") is None)

    asyncio.run(scene())


def test_edits_made_while_nats_was_unavailable_are_synchronized_later(tmp_path: Path) -> None:
    async def scene() -> None:
        hub, master, worker = cluster(tmp_path)
        async with running(master, worker):
            hub.cut_all()
            master.write("etc/lists/bad", "1.2.3.4:x\n")
            await master.files.run_sync_round()
            assert worker.read("etc/lists/bad") is None
            hub.heal_all()
            await until(lambda: _round_and_read(master, worker))

    async def _round_and_read(master: Node, worker: Node) -> bool:
        await master.files.run_sync_round()
        return worker.read("etc/lists/bad") == "1.2.3.4:x\n"

    asyncio.run(scene())


def test_a_late_write_of_a_former_master_does_not_overwrite_the_new_master(tmp_path: Path) -> None:
    """It stops between its look at the lease and the write; meanwhile another master changes the same file."""

    async def scene() -> None:
        _, former, other = cluster(tmp_path)
        path = "etc/rules/local_rules.xml"
        async with running(former, other):
            is_stopped, goes_on = asyncio.Event(), asyncio.Event()
            store = former.files.manifest.get_content_store()
            put = store.put

            async def frozen(content: bytes) -> str:
                is_stopped.set()
                await goes_on.wait()
                return await put(content)

            store.put = frozen  # type: ignore[method-assign]
            former.write(path, "<group>late</group>")
            late = start_task(former.files.run_sync_round(), name="late")
            await asyncio.wait_for(is_stopped.wait(), 60)
            other.is_master = lambda: True
            other.write(path, "<group>newer</group>")
            await other.files.run_sync_round()
            goes_on.set()
            former.is_master = lambda: False
            await late

            async def both_have_the_newer() -> bool:
                await former.files.run_sync_round()
                await other.files.run_sync_round()
                return former.read(path) == other.read(path) == "<group>newer</group>"

            await until(both_have_the_newer)

    asyncio.run(scene())


def test_node_reports_in_sync_only_after_also_fetching_files_announced_mid_sync(tmp_path: Path) -> None:
    """The rest of the list becomes known while the first file is still under way."""

    async def scene() -> None:
        hub = Hub()
        table, store = (
            await hub.link("master").open_bucket("manifest"),
            await hub.link("master").open_file_store("shared"),
        )

        async def publish(path: str, content: bytes) -> None:
            await store.put(content)
            await table.put(
                path, encode_version(FileVersion(item=compute_digest_and_size(content), stamp=ChangeStamp()))
            )

        await publish("etc/authd.pass", b"secret\n")
        worker = Node(hub, tmp_path, "worker", lambda: False)
        is_waiting, goes_on, do = asyncio.Event(), asyncio.Event(), worker.files.steps.apply_step

        async def slow(step: Step, revision: int, content: bytes | None) -> None:
            is_waiting.set()
            await goes_on.wait()
            await do(step, revision, content)

        worker.files.steps.apply_step = slow  # type: ignore[method-assign]
        stop = Stop()
        running = start_task(worker.files.run(stop), name="worker")
        await asyncio.wait_for(is_waiting.wait(), 60)
        await publish("etc/rules/late.xml", b"<group/>")
        await table.put(manifest.COMPLETE, b"{}")
        await until(lambda: worker.files.manifest.table is not None)
        goes_on.set()
        await asyncio.wait_for(worker.files.settled.wait(), 60)
        assert worker.read("etc/rules/late.xml") == "<group/>"
        stop.set()
        await running

    asyncio.run(scene())


def test_freshly_installed_node_that_becomes_master_does_not_overwrite_cluster_files(tmp_path: Path) -> None:
    async def scene() -> None:
        hub, master, worker = cluster(tmp_path)
        async with running(master, worker):
            pass
        fresh = Node(hub, tmp_path / "f", "fresh", lambda: True)
        fresh.write("etc/shared/default/agent.conf", "a fresh template")
        async with running(fresh):
            assert fresh.read("etc/shared/default/agent.conf") == "<agent_config/>\n"
            assert fresh.read("etc/authd.pass") == "secret\n"

    asyncio.run(scene())


async def acted(node: Node, work: Coroutine[None, None, None]) -> None:
    """Run a command to its end while the node's clock advances, so that it can retry after a conflict."""
    task = start_task(work, name="command")

    async def is_done() -> bool:
        await node.clock.advance(change_store.PUBLISH_RETRY_DELAY_S)
        return task.done()

    await until(is_done)
    await task


def test_callers_that_wait_share_one_round_that_begins_after_their_call(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    scans, scan_files = list[LocalStore](), LocalStore.scan_files

    def count_scan(disk: LocalStore) -> object:
        scans.append(disk)
        if len(scans) == 2:
            raise OSError("a failed round serves no other caller")
        return scan_files(disk)

    async def scene() -> None:
        _, master, _ = cluster(tmp_path)
        monkeypatch.setattr(LocalStore, "scan_files", count_scan)
        calls = (master.files.run_sync_round() for _ in range(20))
        results = await asyncio.gather(*calls, return_exceptions=True)
        assert len(scans) == 3 and [place for place, error in enumerate(results) if error] == [1]

    asyncio.run(scene())


def test_group_created_on_the_master_is_replicated_to_workers(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(change_store, "PUBLISH_TIMEOUT_S", 1e9)

    async def scene() -> None:
        _, master, worker = cluster(tmp_path)
        async with running(master, worker):
            await acted(master, master.files.changes.create_group("web"))
            await until(lambda: worker.files.group_exists("web"))
            assert worker.files.list_groups() == ["default", "web"]
            await until(lambda: worker.files.get_bundle(("web",)) == master.files.get_bundle(("web",)))
            bundle = worker.files.get_bundle(("web",))
            assert bundle is not None and bundle.data.startswith(b"#web\n!")
            with pytest.raises(Refused, match="already exists"):
                await master.files.changes.create_group("web")
            for name in ("../x", ".", "..", "a b", "", ".x", "x" * 129):
                with pytest.raises(Refused, match="Incorrect format"):
                    await master.files.changes.create_group(name)
            with pytest.raises(Refused, match="master"):
                await worker.files.changes.create_group("db")
            with pytest.raises(Refused, match="not deletable"):
                await master.files.changes.remove_group("default")
            await acted(master, master.files.changes.remove_group("web"))
            await until(lambda: not worker.files.group_exists("web"))
            await until(lambda: worker.files.get_bundle(("web",)) is None)

    asyncio.run(scene())


def test_manually_created_group_folder_gets_an_agent_conf_and_is_replicated(tmp_path: Path) -> None:
    async def scene() -> None:
        _, master, worker = cluster(tmp_path)
        async with running(master, worker):
            (master.root / "etc/shared/db").mkdir()
            await at_rest(master)
            await until(lambda: worker.read("etc/shared/db/agent.conf"))

    asyncio.run(scene())


def test_only_one_of_two_concurrent_edits_of_a_file_succeeds(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(change_store, "PUBLISH_TIMEOUT_S", 1e9)

    async def scene() -> None:
        _, master, _ = cluster(tmp_path)
        path = "etc/rules/new.xml"

        async def change(text: bytes, *wanted: str) -> bytes:
            try:
                await master.files.changes.change_file(
                    path, await master.files.changes.upload_file_content(text), wanted
                )
            except Refused as refused:
                assert refused.code == precondition.PRECONDITION_FAILED
                return b""
            return text

        async def won(*changes: Coroutine[None, None, bytes]) -> bytes:
            tasks = [start_task(each, name="change") for each in changes]

            async def are_done() -> bool:
                await master.clock.advance(change_store.PUBLISH_RETRY_DELAY_S)
                return all(task.done() for task in tasks)

            await until(are_done)
            (winner,) = filter(None, [task.result() for task in tasks])
            assert master.read(path) == winner.decode()
            return winner

        async with running(master):
            both = (precondition.ABSENT,)
            first = await won(change(b"one", *both), change(b"two", *both))
            seen = hashlib.sha256(first).hexdigest()
            await won(*(change(b"%d" % number, seen) for number in range(20)))

    asyncio.run(scene())


def test_former_versions_of_a_file_are_kept_with_their_authors(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(change_store, "PUBLISH_TIMEOUT_S", 1e9)

    async def scene() -> None:
        hub, master, worker = cluster(tmp_path)
        path = "etc/rules/local_rules.xml"

        async def change(text: bytes | None, who: str) -> None:
            digest = None if text is None else await master.files.changes.upload_file_content(text)
            await acted(master, master.files.changes.change_file(path, digest, author=who))

        async def told(node: Node) -> list[tuple[str, str]]:
            now, former = await node.files.changes.list_versions(path)
            every = [each for each in (now, *former) if each is not None]
            return [
                (str(await node.files.changes.get_version_content(path, each.item.digest)), each.stamp.who)
                for each in every
            ]

        async with running(master, worker):
            await change(b"one", "api:ann")
            master.write(path, "by hand")
            await master.files.run_sync_round()
            await change(b"two", "api:bob")
            expected = [("b'two'", "api:bob"), ("b'by hand'", ""), ("b'one'", "api:ann"), ("b'<group/>'", "")]
            assert await told(master) == await told(worker) == expected
            await change(None, "api:ann")
            assert await told(worker) == expected
            for number in range(versions.MAX_VERSIONS_PER_FILE):
                await change(b"%d" % number, "api:ann")
            await change(b"two", "api:eve")
            kept = await told(worker)
            assert len(kept) == versions.MAX_VERSIONS_PER_FILE + 1 and kept[0] == ("b'two'", "api:eve")
            assert kept[-1] == ("b'0'", "api:ann")
            files = await hub.link("any").open_file_store("shared")
            with pytest.raises(CoordinationError):  # nobody names it any more
                await files.get(hashlib.sha256(b"by hand").hexdigest())
            with pytest.raises(Refused, match="no such version"):
                await worker.files.changes.get_version_content(path, hashlib.sha256(b"secret\n").hexdigest())
            with pytest.raises(Refused, match="not a file with versions"):
                await worker.files.changes.list_versions("etc/authd.pass")

    asyncio.run(scene())


def test_adding_a_group_file_on_the_master_updates_the_agent_bundle_on_workers(tmp_path: Path) -> None:
    async def scene() -> None:
        _, master, worker = cluster(tmp_path)
        async with running(master, worker):
            before = worker.files.get_bundle(("default",))
            master.write("etc/shared/default/extra.txt", "more")
            await at_rest(master)
            await until(lambda: worker.files.get_bundle(("default",)) != before)
            assert worker.files.group_store.list_file_checksums("default")[0][0] == "agent.conf"

    asyncio.run(scene())


def test_sync_does_not_read_or_write_through_symlinks_to_outside_paths(tmp_path: Path) -> None:
    async def scene() -> None:
        _, master, worker = cluster(tmp_path)
        outside = tmp_path / "outside"
        outside.mkdir()
        (master.root / "etc/rules/passwd.xml").symlink_to("/etc/passwd")
        (worker.root / "etc/shared/default").rmdir()
        (worker.root / "etc/shared/default").symlink_to(outside)
        stop = Stop()
        tasks = [start_task(node.files.run(stop), name="n") for node in (master, worker)]
        await asyncio.wait_for(master.files.settled.wait(), 60)
        await until(lambda: worker.read("etc/rules/local_rules.xml"))
        await worker.files.run_sync_round()
        stop.set()
        await asyncio.gather(*tasks)
        assert worker.read("etc/rules/passwd.xml") is None
        assert list(outside.iterdir()) == []

    asyncio.run(scene())


def test_wait_for_file_returns_once_the_change_is_replicated_to_the_worker(tmp_path: Path) -> None:
    async def scene() -> None:
        _, master, worker = cluster(tmp_path)
        path, content = "etc/shared/default/agent.conf", b"<agent_config></agent_config>"
        async with running(master, worker):
            digest = await worker.files.changes.upload_file_content(content)
            changing = start_task(master.files.changes.change_file(path, digest), name="change")
            await worker.files.wait_for_file(path, lambda here: here == digest)
            assert worker.files.group_store.get_file_contents("default")["agent.conf"] == content
            await changing

    asyncio.run(scene())


@pytest.mark.parametrize("resumes", [True, False])
def test_a_file_edit_made_after_the_master_lease_expires_is_kept_only_if_the_lease_is_regained(
    tmp_path: Path, resumes: bool
) -> None:
    async def scene() -> None:
        _, master, worker = cluster(tmp_path)
        async with running(master, worker):
            master.is_master, master.may_resume = lambda: False, True
            master.write("etc/rules/new.xml", "<group/>")
            await at_rest(master)
            assert master.read("etc/rules/new.xml") == "<group/>"
            master.is_master, master.may_resume = lambda: resumes, False
            await at_rest(master)
            if resumes:
                await until(lambda: worker.read("etc/rules/new.xml") == "<group/>")
            else:
                assert master.read("etc/rules/new.xml") is None

    asyncio.run(scene())
