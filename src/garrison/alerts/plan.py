"""Converts a node's configuration into the plan of its outputs. Pure."""

from __future__ import annotations

from dataclasses import dataclass

from garrison.alerts.rotation import (
    ALERTS_JSON,
    ALERTS_TEXT,
    ARCHIVES_JSON,
    ARCHIVES_TEXT,
    FIREWALL_TEXT,
    OutputStream,
    Rotation,
)
from garrison.config.model import ManagerConfig, WalMode

MiB = 1 << 20
NO_ROTATION = Rotation()
SPOOL_ROTATION = Rotation(max_bytes=96 * MiB, min_interval_s=0)


@dataclass(frozen=True, slots=True, kw_only=True)
class SinkPlan:
    """The outputs of a node and their settings.

    `custom_layout` replaces the layout of alerts.log.
    """

    alerts_json: bool = True
    alerts_text: bool = True
    archives_json: bool = False
    archives_text: bool = False
    firewall: bool = True
    spool: bool = False
    """All events are written for the history."""
    custom_layout: bytes | None = None
    rotation: Rotation = NO_ROTATION
    sign: bool = True
    compress: bool = True
    flush_after_s: float = 0.05
    """Time for which records are collected before they are written."""
    sync_every_s: float = 1.0
    """Time between two syncs. A power failure may lose the alerts since the last one."""
    syncs_each_flush: bool = False
    """Events count as written only after a sync."""
    retry_after_s: float = 1.0
    """Pause after a failed write, for example on a full disk."""
    close_days_after_s: float = 10.0
    """Time after midnight for late alerts."""
    bound_bytes: int = 64 * MiB
    """Alerts in memory while the disk does not accept them; 64 MiB are some 50,000."""

    def streams(self) -> list[OutputStream]:
        """Return the enabled outputs."""
        wanted = (
            (self.alerts_json, ALERTS_JSON),
            (self.alerts_text or self.custom_layout is not None, ALERTS_TEXT),
            (self.archives_json, ARCHIVES_JSON),
            (self.archives_text, ARCHIVES_TEXT),
            (self.firewall, FIREWALL_TEXT),
        )
        return [stream for is_on, stream in wanted if is_on]


def sink_plan(config: ManagerConfig) -> SinkPlan:
    """Return the plan for a node's configuration."""
    wanted, internal = config.global_, config.internal
    return SinkPlan(
        spool=config.history.keeps_events,
        syncs_each_flush=internal.garrison_event_journal == WalMode.SYNCED,
        alerts_json=wanted.jsonout_output,
        alerts_text=wanted.alerts_log,
        custom_layout=wanted.custom_alert_output.encode() if wanted.custom_alert_output else None,
        archives_json=wanted.logall_json,
        archives_text=wanted.logall,
        firewall=bool(internal.analysisd_log_fw),
        rotation=Rotation(interval_s=wanted.rotate_interval_s, max_bytes=wanted.max_output_size),
    )
