"""The map of the cluster: positions of the nodes in a drawing, with the master on top. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

BOX_WIDTH, BOX_HEIGHT, GAP, ROW = 190.0, 74.0, 22.0, 124.0
MAX_IN_ROW = 5
MAX_DRAWN_NODES = 30
"""The maximum number of nodes drawn in the cluster map."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Box:
    """A node in the map. `look` is good, warn or bad, and `agents` is the number of connected agents."""

    name: str
    x: float
    y: float
    is_master: bool
    is_member: bool
    look: str
    agents: int | None
    events_per_s: float | None
    lag: int | None
    is_down: bool = False
    """True if the node has stopped; False if it runs, even when it does not respond."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TopologyMap:
    """The layout of the cluster map: its size and one box for each node. The master's box comes first."""

    boxes: tuple[Box, ...]
    width: float
    height: float
    left_out: int


def build_topology_map(cluster: Mapping[str, Any]) -> TopologyMap:
    """Lay out the cluster map from a response of `/x/v1/topology`."""
    view = cluster["view"]
    nodes = sorted(
        view["nodes"], key=lambda node: (node["name"] != view["master"], node["report"] is not None)
    )
    lags = {member["node"]: member["lag"] for member in view["members"]}
    styles: dict[str, str] = {}
    for problem in cluster["problems"]:
        style = "bad" if problem["severity"] == "critical" else "warn"
        styles[problem["node"]] = "bad" if "bad" in (style, styles.get(problem["node"])) else style
    has_master = bool(nodes) and nodes[0]["name"] == view["master"]
    rows = _arrange_in_rows(nodes[:MAX_DRAWN_NODES], has_master)
    width = max((len(row) for row in rows), default=1) * (BOX_WIDTH + GAP) - GAP
    boxes = []
    for row_index, row in enumerate(rows):
        begin = (width - len(row) * (BOX_WIDTH + GAP) + GAP) / 2
        for column, node in enumerate(row):
            report = node["report"]
            boxes.append(
                Box(
                    name=node["name"],
                    x=begin + column * (BOX_WIDTH + GAP),
                    y=row_index * ROW,
                    is_master=node["name"] == view["master"],
                    is_member=node["is_member"],
                    look="bad" if report is None else styles.get(node["name"], "good"),
                    agents=report["connected_agents"] if report else None,
                    events_per_s=report["events_per_s"] if report else None,
                    lag=lags.get(node["name"]),
                    is_down=node["is_down"],
                )
            )
    height = (len(rows) - 1) * ROW + BOX_HEIGHT if rows else BOX_HEIGHT
    return TopologyMap(
        boxes=tuple(boxes), width=width, height=height, left_out=max(0, len(nodes) - MAX_DRAWN_NODES)
    )


def _arrange_in_rows(nodes: list[Any], has_master: bool) -> list[list[Any]]:
    first, others = (nodes[:1], nodes[1:]) if has_master else ([], nodes)
    rows = [
        others[start_index : start_index + MAX_IN_ROW] for start_index in range(0, len(others), MAX_IN_ROW)
    ]
    return [first, *rows] if first else rows
