"""The part of a node's metadata that describes its history, and the copies of other histories that it holds. Pure.

Times are seconds since 1970. `garrison.coordination.identity.copy_map` draws the conclusions.
"""

from __future__ import annotations

import hashlib
import re
from dataclasses import dataclass
from typing import Annotated

from msgspec import Meta

MAX_COPIES = 100
"""Maximum number of copies on one node. The status names each further history as having only one copy."""
MAX_ABSORBED = 16
"""Maximum number of former histories that a node names as part of its own."""
MAX_EVENT_GAPS = 16
FOREVER = 10**11

HistoryKey = Annotated[str, Meta(pattern=r"\A[A-Za-z0-9_-]{1,80}\Z")]
"""Names the history of one node on one disk. It is also the name of a copy's folder."""
NodeName = Annotated[str, Meta(pattern=r"\A[^\x00-\x1f\x7f-\x9f]{1,256}\Z")]
UnixTime = Annotated[int, Meta(ge=0, le=FOREVER)]
EventGaps = Annotated[tuple[tuple[UnixTime, UnixTime], ...], Meta(max_length=MAX_EVENT_GAPS)]


@dataclass(frozen=True, slots=True, kw_only=True)
class CopyInfo:
    """The state of one copy of a history."""

    key: HistoryKey
    node: NodeName
    since: UnixTime = 0
    """The time at which the history begins."""
    until: UnixTime = 0
    """The last time at which the copy had the newest alerts."""
    seen_at: UnixTime = 0
    """The last time at which the node answered on its agent port although the cluster took it for down; else 0."""
    events_until: UnixTime = 0
    """The time of the newest copied event; FOREVER if the node stores no events."""
    alerts_pruned_until: UnixTime = 0
    events_pruned_until: UnixTime = 0
    """The time of the newest record that the node has, but that the holder's retention deleted from the copy."""
    has_past: bool = False
    """True once the copy has the sealed files too, so that it has all alerts before `until`."""
    is_complete: bool = False
    """True if the copy lacks at most the node's last seconds."""
    is_sealed: bool = False
    """True if the history has ended, and all its copied records are in Parquet files."""
    is_absorbed: bool = False
    """True if the records are part of another history now, and of its copy."""
    may_run: bool = False
    """True until the node has said that it stops, or its host has refused a connection. It may have newer alerts."""
    compared_run: Annotated[str, Meta(max_length=256)] = ""
    """The `instance` of the node whose files were last compared with the copy; empty before the first comparison."""
    lost_since: UnixTime = 0
    lost_until: UnixTime = 0
    """The period of the alerts that the node has lost and has not got back from the holder; 0 without any."""

    @property
    def has_newest_alerts(self) -> bool:
        """True if the copy is complete, and nothing shows that its node runs on without the cluster."""
        return self.is_complete and not self.seen_at


@dataclass(frozen=True, slots=True, kw_only=True)
class HistoryInfo:
    """A node's history and its copies."""

    id: Annotated[str, Meta(pattern=r"\A(?:[0-9a-f]{16})?\Z")] = ""
    """A random id, which changes when the node starts with an empty disk or another name."""
    created_at: UnixTime = 0
    keeps_events: bool = False
    wants_copy: bool = False
    holds_copies: bool = False
    """True if the node takes copies of others, and refills itself. A restricted node does neither."""
    copies: Annotated[tuple[CopyInfo, ...], Meta(max_length=MAX_COPIES)] = ()
    absorbed: Annotated[tuple[CopyInfo, ...], Meta(max_length=MAX_ABSORBED)] = ()
    """The copies from which the node refilled itself, and its history under a former name."""
    absorbed_at: UnixTime = 0
    """A copy that is newer than this time includes the refilled records."""
    event_gaps: EventGaps = ()
    """The periods whose events the node has lost, because its disk went back in time."""


NO_HISTORY = HistoryInfo()


def make_history_key(node: str, history_id: str) -> str:
    """Return the key of a history, such as `m2-9f3c1a2b4d5e6f70`; empty without an id.

    The key depends on the node's name, so that a restricted node cannot claim the history of another node.
    """
    digest = hashlib.sha256(f"{history_id}{node}".encode(errors="replace")).hexdigest()[:16]
    return f"{re.sub(r'[^A-Za-z0-9_-]', '_', node[:60])}-{digest}" if history_id else ""
