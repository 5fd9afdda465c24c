"""Every bucket and every path that the code names is on the list of stores, and each store has its steps."""

from __future__ import annotations

import re
from pathlib import Path

from garrison.cli.backup.restore import RESTORERS
from garrison.cli.backup.save import SAVERS
from garrison.cluster.recovery.stores import STORES, UPGRADES
from garrison.config.home import NODE_FOLDERS
from garrison.coordination import timeline
from garrison.coordination.kept_values import ReturningValues
from garrison.filesync.manifest import FILES, FOLDERS
from tests.support.idle_node import idle_node
from tests.support.played import played

SOURCE = Path(__file__).resolve().parents[3] / "src/garrison"
OF_OTHER_HOMES = ("agent/", "bench/", "demo/", "cli/backup/former_manager.py", "cli/backup/leftovers.py")
TEXTS = [
    path.read_text()
    for path in SOURCE.rglob("*.py")
    if not str(path.relative_to(SOURCE)).startswith(OF_OTHER_HOMES)
]
ADD_IT = "add it to src/garrison/cluster/recovery/stores.py"


def opened_buckets() -> set[str]:
    """Return the names in calls of `open_bucket` and `open_file_store`, and the values of the constants for them."""
    names = set()
    for text in TEXTS:
        names |= set(re.findall(r'link\.(?:open_bucket|open_file_store)\(\s*"(\w+)"', text))
        names |= set(re.findall(r'^RESTORES = DataStore\([^)]*?buckets=\("(\w+)"', text, re.MULTILINE))
        names |= set(re.findall(r'^\w*BUCKET(?:, \w+)* = "(\w+)"', text, re.MULTILINE))
    return names


def test_store_registry_lists_exactly_the_nats_buckets_opened_in_the_source_code() -> None:
    listed = [bucket for store in STORES for bucket in store.buckets]
    assert sorted(listed) == sorted(opened_buckets()), ADD_IT


def test_store_registry_lists_exactly_the_logs_of_the_engine_in_the_source_code() -> None:
    opened = [name for text in TEXTS for name in re.findall(r'EngineLog\(\s*[\w.]+,\s*"?(\w+)', text)]
    assert sorted(opened) == sorted(log for store in STORES for log in store.logs), ADD_IT


def test_each_replicated_store_is_in_the_backup_or_says_why_not() -> None:
    replicated = [store for store in STORES if store.buckets or store.logs]
    assert [store.name for store in replicated if store.is_saved == bool(store.unsaved_because)] == []


def test_every_data_path_used_in_the_source_code_is_listed_in_the_store_registry() -> None:
    paths = {*NODE_FOLDERS, *FILES, *FOLDERS}
    for text in TEXTS:
        paths |= set(re.findall(r'_HomePath\("(.+?)"\)', text)) | set(re.findall(r'"(queue/[\w./-]+)"', text))
        paths |= {f"queue/{name}" for name in re.findall(r'\.queue / "(.+?)"', text)}
    listed = [path for store in STORES for path in store.paths]
    assert [path for path in paths - {"queue"} if not any(map(Path(path).is_relative_to, listed))] == [], (
        ADD_IT
    )


@played
async def test_each_store_has_the_backup_restore_and_recovery_handlers_that_it_declares(
    tmp_path: Path,
) -> None:
    node = idle_node(tmp_path)
    assert set(SAVERS) == set(RESTORERS) == {store for store in STORES if store.is_saved}
    assert set(node.recovery.steps) == {store for store in STORES if store.is_recovered} | {UPGRADES}
    returning = {store for store, kept in node.data.kept_values.items() if isinstance(kept, ReturningValues)}
    assert returning == {store for store in STORES if store.after_loss == "returns"}
    assert {store.buckets[0] for store in node.data.kept_values} <= timeline.BUCKETS, "a copy needs marks"


def test_each_replicated_store_declares_one_fate_after_a_loss_of_the_engine() -> None:
    replicated = [store for store in STORES if store.buckets or store.logs]
    assert [store.name for store in replicated if store.is_recovered == bool(store.after_loss)] == []
