"""The origin of an old home is derived from its files, and a node that leaves a cluster loses no file."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path

import pytest

from garrison.cluster.joining.origin_store import (
    list_former_cluster_warnings,
    load_origin,
    move_former_cluster_data,
    prepare_engine_data_folder,
    save_origin,
)
from garrison.cluster.joining.plan import Origin, Place
from garrison.config.home import Home
from garrison.core.errors import StoreError

OF_THE_CLUSTER = (
    *("etc/client.keys", "etc/authd.pass", "etc/shared/web/agent.conf", "etc/rules/own.xml", "etc/pushed/ossec.conf"),
    *("api/configuration/security/private_key.pem", "queue/hosts/states.db", "queue/feeds/1.feed"),
    *("queue/drained.json", "queue/engine/data/jetstream/meta", "logs/history/copies/w1/alerts/day/segment"),
)  # fmt: skip
OF_THE_NODE = (
    "etc/ossec.conf",
    "etc/sslmanager.key",
    "logs/history/alerts/day/segment",
    "queue/outputs/cursor",
)


def leaving_home(root: Path) -> Home:
    for path in (*OF_THE_CLUSTER, *OF_THE_NODE):
        (root / path).parent.mkdir(parents=True, exist_ok=True)
        (root / path).write_text(path)
    place = Place(node_name="w", members=("m",), own=None, authorities=frozenset())
    save_origin(Home(root), Origin(place=place, aside="20260101T000000"))
    return Home(root)


def test_leaving_a_cluster_archives_shared_data_and_keeps_node_local_files_even_if_retried(
    tmp_path: Path,
) -> None:
    home = leaving_home(tmp_path)
    folder = home.former / "20260101T000000"
    folder.mkdir(parents=True)
    (folder / "api").touch()
    with pytest.raises(StoreError, match="cannot be moved"):
        move_former_cluster_data(home)
    (folder / "api").unlink()
    move_former_cluster_data(home)
    assert all(
        (folder / path).read_text() == path and not (tmp_path / path).exists() for path in OF_THE_CLUSTER
    )
    assert all((tmp_path / path).read_text() == path for path in OF_THE_NODE)
    assert [path.name for path in home.shared.iterdir()] == ["default"]
    assert load_origin(home) is None
    assert f"garrison import-keys {folder}/etc/client.keys" in list_former_cluster_warnings(home)[folder]


@pytest.mark.parametrize("has_joined", [False, True])
def test_node_back_in_standalone_mode_restores_its_old_nats_data_if_it_never_joined_a_cluster(
    tmp_path: Path, has_joined: bool
) -> None:
    home = Home(tmp_path)
    for folder in ("data", "data.alone"):
        (home.engine / folder).mkdir(parents=True)
        (home.engine / folder / "content").write_text(folder)
    (home.engine / "layout").write_text("replicated")
    alone = Place(node_name="m", members=("a",), own="a", authorities=frozenset())
    former = replace(alone, members=("a", "b", "c")) if has_joined else alone
    for _ in range(2):
        prepare_engine_data_folder(home, Origin(place=former), alone)
        assert (home.engine / "data/content").read_text() == ("data" if has_joined else "data.alone")
