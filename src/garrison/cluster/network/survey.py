"""The network as one node sees it: its place, its names, and the outcome of each probe. Pure."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import Enum
from typing import Annotated

from msgspec import Meta

from garrison.coordination.identity.node_info import NodeInfo
from garrison.coordination.nats.probe_client import PortProbe
from garrison.core.rpc import Request, Via, rpc

SURVEY_WITHIN_S = 40.0
"""Time for a node's survey, in which names may time out and then every step of a probe."""

Text = Annotated[str, Meta(max_length=1000, pattern=r"\A[^\x00-\x1f\x7f-\x9f]*\Z")]


class PortUse(Enum):
    """The purpose of a port."""

    NODES = "nodes"
    MEMBERS = "members"
    AGENTS = "agents"
    ENROLLMENT = "enrollment"


@dataclass(frozen=True, slots=True)
class Path:
    """One probe towards `target`, which is an entry of `<nodes>` or the address that a node announces."""

    target: Text
    use: PortUse
    probe: PortProbe


@dataclass(frozen=True, slots=True, kw_only=True)
class Survey:
    """The view of one node. `resolved` has the addresses of each target; none for a name that does not resolve."""

    node: Text
    version: Text
    protocol: int
    address: Text
    own: Text | None
    members: Sequence[Text]
    resolved: Mapping[Text, Sequence[Text]]
    paths: Sequence[Path]
    faults: Sequence[Text] = ()
    """Mistakes in the node's own configuration, each as "fault: remedy"."""
    live: Sequence[NodeInfo] = ()
    absent: Sequence[NodeInfo] = ()
    """The nodes that belong to the cluster and are not connected."""


@rpc("survey_network", Via.CALL, SURVEY_WITHIN_S)
class SurveyNetwork(Request[Survey], frozen=True):
    """Return the asked node's survey. It probes only its own `<nodes>` and the nodes that it knows."""
