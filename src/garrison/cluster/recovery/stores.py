"""The inventory of all data that a node stores. Backup, restore and recovery work through this list. Pure.

A test fails when the code or a real engine has a bucket, file store or log that no store on this list has, and when the
code names such a path. Each replicated store is in the backup, or says why it is not. It also declares its fate
after the engine lost its data.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal


@dataclass(frozen=True, slots=True, kw_only=True)
class DataStore:
    """One kind of stored data: its `buckets` (with file stores) and `logs` in the engine, and its `paths` on a node."""

    name: str
    """The name of the data store, shown to operators and used in messages between nodes."""
    buckets: tuple[str, ...] = ()
    logs: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()
    part: str = ""
    """The name for `garrison restore --only`; empty if a backup lacks this data."""
    is_saved_by_key: bool = False
    """True if a backup has the entries of the first bucket as they are."""
    unsaved_because: str = ""
    """The reason why a backup lacks replicated data."""
    is_recovered: bool = False
    """True if `garrison cluster recover` can restore this data to the cluster engine from a node's local copy."""
    after_loss: Literal["", "returns", "alarm", "rebuilt", "expendable"] = ""
    """The fate of other replicated data that the engine has lost.

    It `returns` from a node's copy by itself, raises an `alarm` until `recover` names it, is `rebuilt` from other data,
    or is `expendable`.
    """
    is_of_cluster: bool = False
    """True if the paths hold data of one particular cluster. A node that joins another cluster moves them aside."""
    remedy: str = ""
    """Advice for the operator if this data is lost, printed by backup and recovery.

    Empty for data that is rebuilt automatically.
    """

    @property
    def is_saved(self) -> bool:
        """True if `garrison backup` saves this data and `garrison restore` handles it."""
        return bool(self.part)


AGENTS = DataStore(
    name="agents",
    buckets=("agents",),
    paths=("etc/client.keys", "queue/registry.json", "queue/memberships.json", "queue/agents-timestamp"),
    part="agents",
    is_recovered=True,
    is_of_cluster=True,
)
FILES = DataStore(
    name="shared files",
    buckets=("manifest", "shared"),
    paths=(
        *("etc/shared", "etc/rules", "etc/decoders", "etc/lists", "etc/vulnerabilities", "etc/authd.pass"),
        "etc/searches",
        "etc/indicators",
        "queue/shared-base.json",
        "etc/places",
    ),
    part="files",
    is_recovered=True,
    is_of_cluster=True,
)
USERS = DataStore(
    name="users and roles",
    buckets=("security",),
    paths=("api/configuration/security",),
    part="users",
    is_recovered=True,
    is_of_cluster=True,
)
PUSHED = DataStore(
    name="pushed configuration",
    buckets=("pushed",),
    paths=("etc/pushed", "queue/pushed.json"),
    part="pushed-configuration",
    is_recovered=True,
    is_of_cluster=True,
)
HOSTS = DataStore(
    name="host states",
    logs=("hosts",),
    paths=("queue/hosts",),
    part="hosts",
    after_loss="rebuilt",
    is_of_cluster=True,
)
INCIDENTS = DataStore(
    name="incidents",
    buckets=("incidents", "incident_snapshots"),
    part="incidents",
    after_loss="rebuilt",
    remedy="the alerts are grouped again, and garrison restore brings back the older work of a backup",
)
SETTINGS = DataStore(
    name="node's settings",
    paths=("etc/ossec.conf", "etc/local_internal_options.conf", "api/configuration/api.yaml"),
    part="settings",
)
JOURNAL = DataStore(
    name="audit log",
    buckets=("journal",),
    part="journal",
    after_loss="returns",
)
ENROLLMENT_TOKENS = DataStore(  # they are in the bucket of the agents, but no node has a copy
    name="enrollment tokens",
    part="enrollment-tokens",
    remedy="create new ones, or run garrison restore --only enrollment-tokens --revive",
)
COLLECTORS = DataStore(
    name="positions of cloud collectors",
    buckets=("collectors",),
    part="cloud-positions",
    is_saved_by_key=True,
    remedy="garrison restore brings back those of a backup; else see docs/cloud-logs.md",
    is_recovered=True,
)
UPGRADES = DataStore(
    name="upgrade tasks",
    buckets=("upgrades",),
    after_loss="alarm",
    part="upgrades",
    is_saved_by_key=True,
    remedy="garrison restore brings back those of a backup; order open upgrades again",
)
BLOCKS = DataStore(
    name="list of blocks",
    buckets=("blocks",),
    part="blocks",
    is_saved_by_key=True,
    remedy="garrison restore brings back that of a backup; hosts end their blocks in time without it",
    is_recovered=True,
)
NOTIFICATIONS = DataStore(
    name="notifications",
    buckets=("notifications",),
    part="notifications",
    is_saved_by_key=True,
    remedy="garrison restore brings back those of a backup",
    is_recovered=True,
)
HISTORIES = DataStore(
    name="list of histories",
    buckets=("histories",),
    part="histories",
    is_saved_by_key=True,
    after_loss="returns",
)
RESTORES = DataStore(
    name="marks of restored backups",
    buckets=("restores",),
    after_loss="expendable",
    unsaved_because="they describe the cluster into which a backup was restored",
)
IDENTITIES = DataStore(
    name="issued identities",
    buckets=("identities",),
    paths=("queue/engine/issued.json", "queue/identities.json"),
    is_recovered=True,
    is_of_cluster=True,
    unsaved_because="an older list would bring back revoked identities",
    remedy="issue new ones",
)
INCIDENT_WORK = DataStore(
    name="changes of incidents",
    buckets=("incident_work",),
    paths=("queue/incident-work.json",),
    is_recovered=True,
    is_of_cluster=True,
    unsaved_because="the incidents in a backup include them",
)
DRAINS = DataStore(
    name="marks of drained nodes",
    buckets=("drains",),
    paths=("queue/drained.json",),
    is_recovered=True,
    is_of_cluster=True,
    unsaved_because="an old mark would close a node that is back in service",
    remedy="drain the nodes again",
)
FEED_KEYS = DataStore(
    name="keys of indicator feeds",
    buckets=("indicator_fetches",),
    is_recovered=True,
    unsaved_because="they are secrets of other services",
    remedy="give them again with garrison indicators add --replace",
)
SEARCH_CHECKS = DataStore(
    name="checks of saved searches",
    buckets=("search_alerts",),
    is_recovered=True,
    unsaved_because="they describe a history that a backup lacks",
)
VERSIONS = DataStore(
    name="earlier versions of shared files",
    buckets=("versions",),
    paths=("queue/replaced", "queue/feeds", "queue/places", "queue/uploads"),
    after_loss="returns",  # the list, without the contents
    is_of_cluster=True,
    unsaved_because="they can take 64 MiB for each file",
    remedy="keep the files under version control",
)
FINDING_CURSOR = DataStore(
    name="cursor of vulnerability alerts",
    buckets=("vulnerabilities",),
    after_loss="returns",
    unsaved_because="it names a former feed, which a backup lacks",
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
    ENROLLMENT_TOKENS,
    COLLECTORS,
    UPGRADES,
    BLOCKS,
    NOTIFICATIONS,
    HISTORIES,
    RESTORES,
    VERSIONS,
    FINDING_CURSOR,
    DataStore(
        name="terms of the masters",
        buckets=("terms",),
        after_loss="expendable",
        unsaved_because="a new cluster counts its own; history.json has them for reading",
    ),
    IDENTITIES,
    INCIDENT_WORK,
    DRAINS,
    FEED_KEYS,
    SEARCH_CHECKS,
    DataStore(
        name="upgrade packages",
        buckets=("packages",),
        after_loss="alarm",
        unsaved_because="they are the vendor's files, and can take 2 GiB",
        remedy="import them again",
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
        buckets=("lease", "nodes", "known_nodes", "members", "status"),
        after_loss="rebuilt",
        unsaved_because="the running nodes write it again",
        paths=("queue/known_nodes.json",),
        is_of_cluster=True,
    ),
    DataStore(
        name="sessions of the console, and last uses of tokens",
        buckets=("sessions", "token_uses"),
        after_loss="expendable",
        unsaved_because="an old list would bring back ended sessions",
    ),
    DataStore(
        name="working files about one cluster",
        paths=(
            *(
                "queue/takeover",
                "queue/kept",
                "queue/correlation",
                "queue/restored-users.json",
                "queue/restored-state.json",
                "queue/restored-incidents",
                "queue/offered-incidents",
                "queue/ruleset",
                "queue/indicators",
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
                "queue/lost-at-stop",
                "queue/clock.json",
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
