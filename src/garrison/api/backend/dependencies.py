"""The node components that the handlers of API requests depend on."""

from __future__ import annotations

from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

from garrison.analysis.source import Source
from garrison.api.http.settings import ApiSettings
from garrison.api.nodes.statistics import HourlyStatistics
from garrison.api.rpc import ItemList, MetricFigures
from garrison.cluster.rpc.nodes import OwnStatus, ReloadOutcome
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.core.clock import Clock
from garrison.filesync.sync import SharedFiles
from garrison.pipeline.logtest_server import LogTestServer


@dataclass(frozen=True, slots=True, kw_only=True)
class HandlerDependencies:
    """The node components and callbacks that the handlers of API requests use."""

    home: Home
    config: ManagerConfig
    settings: ApiSettings
    node_name: str
    clock: Clock
    shared: SharedFiles
    logtest: LogTestServer | None
    hours: HourlyStatistics
    status: Callable[[], OwnStatus]
    figures: Callable[[], Awaitable[MetricFigures]]
    reload: Callable[[], Awaitable[ReloadOutcome]]
    read_ruleset: Callable[[], Source]
    restart: Callable[[], None]


def build_item_list(items: list[Any]) -> ItemList:
    """Wrap a complete list of items in an `ItemList` response, with its length as the total."""
    return ItemList(items, len(items))
