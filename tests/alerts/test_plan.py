"""From configuration to plan."""

from __future__ import annotations

from garrison.alerts.plan import SinkPlan, build_sink_plan
from garrison.alerts.rotation import ALERTS_JSON, ALERTS_TEXT, ARCHIVES_JSON, ARCHIVES_TEXT, Rotation
from garrison.config.model import GlobalConfig, InternalOptions, ManagerConfig


def test_the_default_configuration_gives_the_default_alert_output_settings() -> None:
    assert build_sink_plan(ManagerConfig()) == SinkPlan(spool=True)


def test_global_options_set_the_alert_output_files_layout_and_rotation() -> None:
    wanted = GlobalConfig(
        jsonout_output=False,
        alerts_log=False,
        logall=True,
        logall_json=True,
        custom_alert_output="$RULEID $FULLLOG",
        rotate_interval_s=3600,
        max_output_size=5_000_000,
    )
    plan = build_sink_plan(ManagerConfig(global_=wanted, internal=InternalOptions(analysisd_log_fw=0)))
    assert plan.enabled_streams() == [ALERTS_TEXT, ARCHIVES_JSON, ARCHIVES_TEXT]
    assert plan.custom_layout == b"$RULEID $FULLLOG"
    assert plan.rotation == Rotation(interval_s=3600, max_bytes=5_000_000)


def test_a_custom_alert_format_enables_the_text_output_even_if_alerts_log_is_off() -> None:
    plan = SinkPlan(alerts_text=False, custom_layout=b"$RULEID", firewall=False)
    assert plan.enabled_streams() == [ALERTS_JSON, ALERTS_TEXT]
