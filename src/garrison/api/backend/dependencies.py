"""The parts of a node from which the answers to the API's questions are built."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

from garrison.analysis.source import Source
from garrison.api.http.settings import ApiSettings
from garrison.api.nodes.statistics import NodeHours
from garrison.api.rpc import ItemList, MetricFigures
from garrison.cluster.rpc.nodes import OwnStatus, ReloadOutcome
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.core.clock import Clock
from garrison.filesync.sync import SharedFiles
from garrison.pipeline.logtest_server import LogTestServer


@dataclass(frozen=True, slots=True, kw_only=True)
class AnswerDependencies:
    """The node's parts and functions that answers read or call."""

    home: Home
    config: ManagerConfig
    settings: ApiSettings
    node_name: str
    clock: Clock
    shared: SharedFiles
    logtest: LogTestServer | None
    hours: NodeHours
    status: Callable[[], OwnStatus]
    figures: Callable[[], Awaitable[MetricFigures]]
    reload: Callable[[], Awaitable[ReloadOutcome]]
    read_ruleset: Callable[[], Source]
    restart: Callable[[], None]


def items_answer(found: list[Any]) -> ItemList:
    """The answer that holds a whole list."""
    return ItemList(found, len(found))
