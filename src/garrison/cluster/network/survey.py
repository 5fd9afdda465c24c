"""A network survey: one node's addresses, name resolutions and port probe results. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Annotated

from msgspec import Meta

from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.nats.probe_client import PortProbe
from garrison.core.rpc import Request, Via, rpc

SURVEY_TIMEOUT_S = 40.0
"""Timeout for a node to finish probing the network.

It is long enough for the DNS lookups and all probe steps to time out one after another.
"""

Text = Annotated[str, Meta(max_length=1000, pattern=r"\A[^\x00-\x1f\x7f-\x9f]*\Z")]


class PortUse(Enum):
    """The purpose of a probed port: traffic between nodes, between cluster engine members, from agents, or enrollment."""

    NODES = "nodes"
    MEMBERS = "members"
    AGENTS = "agents"
    ENROLLMENT = "enrollment"


@dataclass(frozen=True, slots=True)
class Path:
    """The result of probing one port of `target`, which is an entry of `<nodes>` or a node's announced address."""

    target: Text
    use: PortUse
    probe: PortProbe


@dataclass(frozen=True, slots=True, kw_only=True)
class Survey:
    """The network as one node sees it.

    `resolved` holds the addresses of each probed host name; an unresolvable name has none.
    """

    node: Text
    version: Text
    protocol: int
    address: Text
    own: Text | None
    members: Sequence[Text]
    resolved: Mapping[Text, Sequence[Text]]
    paths: Sequence[Path]
    faults: Sequence[Text] = ()
    """Errors in the node's own configuration or disk, each as "problem: remedy"."""
    warnings: Sequence[Text] = ()
    """The problems of the node's certificates and limits, in the same form."""
    live: Sequence[NodeInfo] = ()
    absent: Sequence[NodeInfo] = ()
    """The nodes that belong to the cluster and are not connected."""


@rpc("survey_network", Via.CALL, SURVEY_TIMEOUT_S)
class SurveyNetwork(Request[Survey], frozen=True):
    """Request that a node probes the network and returns its survey.

    The node probes only the addresses in its own `<nodes>` and the other nodes that it knows.
    """
