"""Derives from a node's configuration which output files it writes, and with which settings. Pure."""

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
    """If True, every event is also written to the history spool."""
    custom_layout: bytes | None = None
    rotation: Rotation = NO_ROTATION
    sign: bool = True
    compress: bool = True
    flush_interval_s: float = 0.002
    """The shortest time between two writes. Records that come later than this are written at once."""
    sync_every_s: float = 1.0
    """Time between two syncs. A power failure may lose the alerts since the last one."""
    syncs_each_flush: bool = False
    """If True, every flush is followed by an fsync, so events count as written only once they are on disk."""
    retry_after_s: float = 1.0
    """Pause after a failed write, for example on a full disk."""
    close_days_after_s: float = 10.0
    """How long to wait after midnight for late alerts before the past day's files are signed and compressed."""
    bound_bytes: int = 64 * MiB
    """Memory limit for alerts that are buffered while the disk rejects writes; 64 MiB holds about 50,000 alerts."""

    def enabled_streams(self) -> list[OutputStream]:
        """Return the enabled output files: alerts, archives and the firewall log."""
        switches = (
            (self.alerts_json, ALERTS_JSON),
            (self.alerts_text or self.custom_layout is not None, ALERTS_TEXT),
            (self.archives_json, ARCHIVES_JSON),
            (self.archives_text, ARCHIVES_TEXT),
            (self.firewall, FIREWALL_TEXT),
        )
        return [stream for is_on, stream in switches if is_on]


def build_sink_plan(config: ManagerConfig) -> SinkPlan:
    """Derive the enabled output files and their rotation settings from a node's configuration."""
    global_config, internal = config.global_, config.internal
    return SinkPlan(
        spool=config.history.keeps_events,
        syncs_each_flush=internal.garrison_event_journal == WalMode.SYNCED,
        alerts_json=global_config.jsonout_output,
        alerts_text=global_config.alerts_log,
        custom_layout=global_config.custom_alert_output.encode()
        if global_config.custom_alert_output
        else None,
        archives_json=global_config.logall_json,
        archives_text=global_config.logall,
        firewall=bool(internal.analysisd_log_fw),
        rotation=Rotation(
            interval_s=global_config.rotate_interval_s, max_bytes=global_config.max_output_size
        ),
    )
