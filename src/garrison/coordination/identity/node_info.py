"""A node of the cluster: the one type for the list of live nodes, the known nodes, the planners and the API. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Annotated

from msgspec import Meta, to_builtins

from garrison.core.errors import PeerError
from garrison.core.rpc import Count, decode, encode

UNKNOWN_ROOM = 10_000
"""Free places that a node of an earlier release is assumed to have, because it does not report them."""

MAX_TEXT = 256
"""Characters of a text."""

_Text = Annotated[str, Meta(max_length=MAX_TEXT)]
_Port = Annotated[int, Meta(ge=0, le=65535)]
_Time = Annotated[float, Meta(ge=0, le=1e11)]
"""Seconds since 1970, within the range of `datetime`."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeInfo:
    """The data of a node. `instance` distinguishes two processes with one name. Times are seconds since 1970."""

    name: Annotated[str, Meta(min_length=1, max_length=MAX_TEXT)]
    address: _Text
    type: _Text = "worker"
    """`master` for a candidate. The API's list of nodes has the present role here."""
    instance: _Text = ""
    version: _Text = ""
    joined_at: _Time = 0.0
    refreshed_at: _Time = 0.0
    agents: Count = 0
    agent_port: _Port = 1514
    enroll_port: _Port = 1515
    can_enroll: bool = True
    answers_checks: bool = False
    """True when its enrollment port answers the health checks of balancers. Nodes of 0.3.0 do not."""
    takes_udp: bool = False
    """True when its agents' port also takes datagrams."""
    is_member: bool = False
    config_digest: _Text = ""
    closed: _Text = ""
    """The reason why the node accepts no agents; empty when it does."""
    most_agents: Annotated[int, Meta(ge=-1, le=(1 << 63) - 1)] = -1
    """The number of agents that it can serve; 0 for a node that serves none, -1 when it is unknown."""
    events_per_s: Annotated[float, Meta(ge=0, le=1e12)] = 0.0
    host_name: _Text = ""
    history_since: int = 0
    """The time of the oldest record in its history; 0 without one."""
    alerts_deleted_until: Count = 0
    events_deleted_until: Count = 0
    """The times of the newest records that the retention of its history has deleted; 0 without one."""
    kept_agents: Count = 0
    """The number of agents that the node keeps from an engine that lost them."""
    protocol: int = 1
    """The node's `version.NODE_PROTOCOL`. Older nodes without this member use 1."""
    left_at: _Time = 0.0
    """The time when a known node left the list of live nodes; 0 while it runs."""

    @property
    def serves_agents(self) -> bool:
        """False when the node has no agent port at all."""
        return self.most_agents != 0

    @property
    def room(self) -> int:
        """The number of further agents that the node can serve."""
        return UNKNOWN_ROOM if self.most_agents < 0 else max(0, self.most_agents - self.agents)


def encode_node_info(node_info: NodeInfo) -> bytes:
    """The entry's text."""
    return encode(node_info)


def decode_node_info(text: bytes) -> NodeInfo:
    """The node; `PeerError` for a member of another type or with control characters. Unknown members are ignored."""
    node_info = decode(text, NodeInfo)
    for name, value in to_builtins(node_info).items():
        if isinstance(value, str) and not value.isprintable():
            raise PeerError(f"a node's data with control characters in its member '{name}'")
    return node_info
