"""Reads the state of the demonstration's cluster from its tools and files, as a user would."""

from __future__ import annotations

import json
from dataclasses import dataclass
from typing import Any

from garrison.demo.stage import DemoStage


@dataclass(frozen=True, slots=True)
class DemoClusterView:
    """Reads the nodes, agents and alerts of the demo's main cluster."""

    stage: DemoStage

    def _read_cluster_control_rows(self, *arguments: str) -> list[list[str]]:
        output = self.stage.run(
            self.stage.folder / "master/bin/cluster_control", *arguments, show=False, expected_status=None
        )
        return [line.split() for line in output.splitlines()[1:]]

    def list_nodes(self) -> list[list[str]]:
        """Return the rows of `cluster_control -l`, one for each node, split into columns."""
        return self._read_cluster_control_rows("-l")

    def count_active_agents(self) -> int:
        """Return the number of active agents."""
        return sum(row[3] == "active" and row[0] != "000" for row in self._read_cluster_control_rows("-a"))

    def find_agent_node(self, agent: str) -> str:
        """Return the name of the node on which the agent is active, or `unknown` if there is none."""
        row = next(
            (row for row in self._read_cluster_control_rows("-a") if row[1] == agent and row[3] == "active"),
            None,
        )
        return row[-1] if row else "unknown"

    def _read_json_lines(self, node: str, path: str) -> list[dict[str, Any]]:
        file = self.stage.folder / node / path
        if not file.exists():
            return []
        whole = file.read_bytes().rpartition(b"\n")[0]
        return [json.loads(line.decode("utf-8", "surrogateescape")) for line in whole.split(b"\n") if line]

    def read_archived_lines(self, agent: str) -> list[str]:
        """Return the agent's log lines from the event archives of worker-1, worker-2 and the master, in that order."""
        return [
            row["full_log"]
            for node in ("worker-1", "worker-2", "master")
            for row in self._read_json_lines(node, "logs/archives/archives.json")
            if row["agent"].get("name") == agent and row["location"].endswith(".log")
        ]

    def read_alerts(self, node: str) -> list[dict[str, Any]]:
        """Return the alerts of the node, oldest first."""
        return self._read_json_lines(node, "logs/alerts/alerts.json")


def format_alert_line(alert: dict[str, Any]) -> str:
    """Return an alert as one indented line."""
    return f"  alert of level {alert['rule']['level']}: {alert['rule']['description']}"
