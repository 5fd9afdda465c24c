"""The version of Garrison, and the versions of its protocols."""

from __future__ import annotations

GARRISON = "0.3.0"
"""Version of this product. pyproject.toml repeats it, and a test compares both."""

PROTOCOL = "4.14.7"
"""The newest supported version of the agents' protocol, which tools show and compare."""

NODE_PROTOCOL = 1
"""Version of the messages between nodes and of the entries in the engine. A minor release raises it when the release
before cannot ignore a change. Nodes whose versions differ by one work together: a node reads the messages of both
versions, and writes those of the older one while such a node is running."""


def are_compatible(one: int, other: int) -> bool:
    """True for values of `NODE_PROTOCOL` that differ by at most one, as during an upgrade of one node after the other."""
    return abs(one - other) <= 1


DATA_FORMATS = {
    "engine": 1,  # queue/engine
    "registry": 1,  # queue/registry.json and queue/rids
    "cluster": 1,  # the other views of the engine's tables in queue/, and etc/pushed
    "security": 1,  # api/configuration/security
    "alerts": 1,  # logs/alerts, logs/archives, and the unwritten alerts in queue/
    "history": 1,  # names and columns of the Parquet files
    "hosts": 1,  # queue/hosts
    "outputs": 1,  # cursors and dead letters
    "vulnerabilities": 1,  # etc/vulnerabilities and queue/feeds
}
"""The version of each kind of data in a node's home. A release raises one when the release before would misread its
files, and it still reads the version before. Release 0.2.0 wrote version 1 of each kind that it had."""
