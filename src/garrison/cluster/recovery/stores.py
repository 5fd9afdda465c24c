"""The inventory of all data that a node stores. Backup, restore and recovery work through this list. Pure.

A test fails when the code names a bucket or a path that no store on this list has. Each store is covered by backup and
recovery, or has advice for the operator in case it is lost.
"""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True, kw_only=True)
class DataStore:
    """One kind of stored data: its `buckets` in the cluster engine, and its `paths` in a node's home folder."""

    name: str
    """The name of the data store, shown to operators and used in messages between nodes."""
    buckets: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()
    is_saved: bool = False
    """True if `garrison backup` saves this data and `garrison restore` handles it."""
    is_recovered: bool = False
    """True if `garrison cluster recover` can restore this data to the cluster engine from a node's local copy."""
    is_of_cluster: bool = False
    """True if the paths hold data of one particular cluster. A node that joins another cluster moves them aside."""
    remedy: str = ""
    """Advice for the operator if this data is lost, printed by backup and recovery.

    Empty for data that is rebuilt automatically.
    """


AGENTS = DataStore(
    name="agents",
    buckets=("agents",),
    paths=("etc/client.keys", "queue/registry.json", "queue/memberships.json", "queue/agents-timestamp"),
    is_saved=True,
    is_recovered=True,
    is_of_cluster=True,
)
FILES = DataStore(
    name="shared files",
    buckets=("manifest", "shared"),
    paths=(
        *("etc/shared", "etc/rules", "etc/decoders", "etc/lists", "etc/vulnerabilities", "etc/authd.pass"),
        "etc/searches",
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
INCIDENTS = DataStore(
    name="incidents",
    buckets=("incidents", "incident_snapshots"),
    is_saved=True,
    remedy="garrison restore brings back those of a backup",
)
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
ENROLLMENT_TOKENS = DataStore(  # they are in the bucket of the agents, but no node has a copy
    name="enrollment tokens",
    remedy="create new ones, because an older list would bring back used and revoked tokens",
)

STORES = (
    FILES,  # before the agents, which need their groups
    AGENTS,
    USERS,
    PUSHED,
    HOSTS,
    INCIDENTS,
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
    ENROLLMENT_TOKENS,
    DataStore(
        name="marks of drained nodes",
        buckets=("drains",),
        paths=("queue/drained.json",),
        is_of_cluster=True,
        remedy="drain the nodes again",
    ),
    DataStore(
        name="positions of cloud collectors",
        buckets=("collectors",),
        remedy="they begin again as at their first run; see docs/cloud-logs.md",
    ),
    DataStore(
        name="upgrade tasks and packages",
        buckets=("upgrades", "packages"),
        remedy="import the packages and order the upgrades again",
    ),
    DataStore(
        name="alerts and their history",
        paths=("logs",),
        remedy="a cluster keeps a copy on another node; on a single node, set <s3> in <history>",
    ),
    DataStore(
        name="certificates, scripts and the files in ruleset/",
        paths=(
            *("etc/sslmanager.cert", "etc/sslmanager.key", "etc/certificates"),
            *("etc/internal_options.conf", "api/configuration"),
            *("integrations", "wodles", "framework", "active-response", "ruleset"),
        ),
        remedy="copy them from the node's home",
    ),
    DataStore(
        name="present state of nodes and agents",
        buckets=("lease", "nodes", "known_nodes", "histories", "members", "status", "vulnerabilities"),
        paths=("queue/known_nodes.json",),
        is_of_cluster=True,
    ),
    DataStore(name="sessions of the console, and last uses of tokens", buckets=("sessions", "token_uses")),
    DataStore(
        name="working files about one cluster",
        paths=(
            *(
                "queue/takeover",
                "queue/correlation",
                "queue/restored-users.json",
                "queue/restored-incidents",
                "queue/offered-incidents",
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
                "queue/jobs",
                "queue/logcollector",
                "queue/fim",
                "queue/origin.json",
                "queue/former",
            ),
        ),
    ),
)


def list_cluster_data_paths() -> list[str]:
    """Return the paths in a node's home folder that hold the data of one particular cluster.

    A node archives them when it joins another cluster.
    """
    return [path for store in STORES if store.is_of_cluster for path in store.paths]


def list_stores_without_backup() -> list[DataStore]:
    """Return the data stores that a backup omits and whose loss requires operator action."""
    return [store for store in STORES if store.remedy and not store.is_saved]


def list_unrecoverable_stores() -> list[DataStore]:
    """Return the data stores in NATS JetStream that `garrison cluster recover` cannot restore and that are not rebuilt
    automatically.
    """
    return [
        store
        for store in STORES
        if store.remedy and (store.buckets or store is ENROLLMENT_TOKENS) and not store.is_recovered
    ]


NEWER_USERS_KEY = "newer"
"""The key in the `USERS` bucket with which a node reports that its copy of the API users is newer than the cluster
engine's.
"""
