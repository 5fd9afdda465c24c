"""The list of all data that a node keeps. Backup, restore and recovery go through this list. Pure.

A test fails when the code names a bucket or a path that no store on this list has. Each store either takes part in
backup and recovery, or says what its loss means.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class DataStore:
    """One kind of data: its `buckets` in the cluster engine, and its `paths` below a node's home."""

    name: str
    """The name for operators, and between nodes."""
    buckets: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()
    is_saved: bool = False
    """`garrison backup` saves it, and `garrison restore` handles it."""
    is_recovered: bool = False
    """`garrison cluster recover` writes the newest copy of a node back into an engine that lost it."""
    is_of_cluster: bool = False
    """Its paths hold data of one cluster. A node that joins another cluster sets them aside."""
    remedy: str = ""
    """The operator's task when the data is lost; both commands print it. Empty for data that returns by itself."""


AGENTS = DataStore(
    name="agents",
    buckets=("agents",),
    paths=("etc/client.keys", "queue/registry.json", "queue/agents-timestamp"),
    is_saved=True,
    is_recovered=True,
    is_of_cluster=True,
)
FILES = DataStore(
    name="shared files",
    buckets=("manifest", "shared"),
    paths=(
        *("etc/shared", "etc/rules", "etc/decoders", "etc/lists", "etc/vulnerabilities", "etc/authd.pass"),
        "queue/shared-base.json",
    ),
    is_saved=True,
    is_recovered=True,
    is_of_cluster=True,
)
USERS = DataStore(
    name="users and roles",
    buckets=("security",),
    paths=("api/configuration/security",),
    is_saved=True,
    is_recovered=True,
    is_of_cluster=True,
)
PUSHED = DataStore(
    name="pushed configuration",
    buckets=("pushed",),
    paths=("etc/pushed", "queue/pushed.json"),
    is_saved=True,
    is_recovered=True,
    is_of_cluster=True,
)
HOSTS = DataStore(name="host states", paths=("queue/hosts",), is_saved=True, is_of_cluster=True)
SETTINGS = DataStore(
    name="node's settings",
    paths=("etc/ossec.conf", "etc/local_internal_options.conf", "api/configuration/api.yaml"),
    is_saved=True,
)
JOURNAL = DataStore(
    name="journal of changes",
    buckets=("journal", "terms"),
    is_saved=True,
    remedy="a backup has it as history.json, for reading",
)

STORES = (
    FILES,  # before the agents, which need their groups
    AGENTS,
    USERS,
    PUSHED,
    HOSTS,
    SETTINGS,
    JOURNAL,
    DataStore(
        name="earlier versions of shared files",
        buckets=("versions",),
        paths=("queue/replaced", "queue/feeds"),
        is_of_cluster=True,
        remedy="keep the files under version control",
    ),
    DataStore(
        name="issued identities",
        buckets=("identities",),
        paths=("queue/engine/issued.json",),
        is_of_cluster=True,
        remedy="issue new ones, because an older list would bring back revoked identities",
    ),
    DataStore(
        name="marks of drained nodes",
        buckets=("drains",),
        paths=("queue/drained.json",),
        is_of_cluster=True,
        remedy="drain the nodes again",
    ),
    DataStore(
        name="alerts and their history",
        paths=("logs",),
        remedy="set <copy_from> or <s3> in <history>",
    ),
    DataStore(
        name="certificates, scripts and installed rulesets",
        paths=(
            *("etc/sslmanager.cert", "etc/sslmanager.key", "etc/internal_options.conf", "api/configuration"),
            *("integrations", "active-response", "ruleset"),
        ),
        remedy="copy them from the node's home",
    ),
    DataStore(
        name="present state of nodes and agents",
        buckets=("lease", "nodes", "known_nodes", "members", "status", "vulnerabilities"),
        paths=("queue/known_nodes.json",),
        is_of_cluster=True,
    ),
    DataStore(
        name="working files about one cluster",
        paths=(
            *(
                "queue/takeover",
                "queue/restored-users.json",
                "queue/ruleset",
                "queue/engine/also-trusted.key",
            ),
            *("logs/history/copies", "var/multigroups"),
        ),
        is_of_cluster=True,
    ),
    DataStore(
        name="working files of one node",
        paths=(
            *(
                "bin",
                "var",
                "queue/sockets",
                "queue/engine",
                "queue/cluster",
                "queue/formats.json",
                "queue/rids",
            ),
            *("queue/alerts-unwritten", "queue/recent-event-ids", "queue/event-journal", "queue/outputs"),
            *(
                "queue/shared-memory-salt",
                "queue/logcollector",
                "queue/origin.json",
                "queue/former",
            ),
        ),
    ),
)


def cluster_paths() -> list[str]:
    """Return the paths that a node sets aside when it joins another cluster."""
    return [path for store in STORES if store.is_of_cluster for path in store.paths]


def list_stores_without_backup() -> list[DataStore]:
    """Return the stores that matter to an operator and that a backup lacks."""
    return [store for store in STORES if store.remedy and not store.is_saved]


def list_unrecoverable_stores() -> list[DataStore]:
    """Return the stores that matter to an operator and that are gone with the engine's data."""
    return [store for store in STORES if store.remedy and store.buckets and not store.is_recovered]


NEWER_USERS_KEY = "newer"
"""The entry in the bucket of `USERS` by which a node says that its copy is newer than the engine's."""
