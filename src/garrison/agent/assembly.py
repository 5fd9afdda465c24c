"""Builds the settings of each agent component from the agent's configuration. Pure."""

from __future__ import annotations

from pathlib import Path

from garrison.agent.connection.buffer import BufferSettings
from garrison.agent.connection.session_settings import KeepaliveMetadata, SessionSettings
from garrison.agent.enroll import EnrollmentRequest, build_ip_field, choose_agent_name
from garrison.agent.requests import RetryRule
from garrison.agent.sources.tail import MAX_FILES, SAMPLE_CHARS
from garrison.config.model import AgentConfig, InternalOptions
from garrison.config.stock_options import merge_stock_defaults
from garrison.core.version import PROTOCOL
from garrison.wire.client_keys import KeyEntry

VERSION = f"v{PROTOCOL}"
"""The Wazuh protocol version that the agent reports to managers."""


def build_session_settings(config: AgentConfig, version: str) -> SessionSettings:
    """Build the settings of the agent's manager session from the `<client>` section and the internal options."""
    client, internal = config.client, config.internal
    return SessionSettings(
        servers=client.servers,
        version=version,
        wants_receipts=bool(internal.garrison_receipts),
        local_ip=client.local_ip,
        notify_time_s=client.notify_time_s,
        time_reconnect_s=client.time_reconnect_s,
        force_reconnect_interval_s=client.force_reconnect_interval_s,
        recv_timeout_s=internal.agent_recv_timeout_s,
        enrollment_enabled=client.enrollment.enabled,
        enrollment_address=client.enrollment.manager_address,
        delay_after_enrollment_s=client.enrollment.delay_after_enrollment_s,
        retry_rule=RetryRule(
            interval_s=internal.remoted_request_rto_sec + internal.remoted_request_rto_msec / 1000,
            max_attempts=internal.remoted_max_attempts,
        ),
    )


def build_buffer_settings(config: AgentConfig) -> BufferSettings:
    """Build the event buffer's settings from the `<client_buffer>` section and the internal options."""
    buffer, internal = config.client_buffer, config.internal
    return BufferSettings(
        enabled=not buffer.disabled,
        queue_size=buffer.queue_size,
        events_per_second=max(buffer.events_per_second, internal.agent_min_eps),
        warn_level=internal.agent_warn_level,
        normal_level=internal.agent_normal_level,
        tolerance_s=internal.agent_tolerance_s,
    )


def build_keepalive_metadata(
    uname: str, config: AgentConfig, checksums: tuple[str | None, str | None]
) -> KeepaliveMetadata:
    """Build the host metadata and labels that keepalives report. `checksums` are those of agent.conf and merged.mg."""
    config_sum, merged_sum = checksums
    labels = tuple(
        f'{"!" if label.hidden else ""}"{_to_one_line(label.key)}":{_to_one_line(label.value)}'
        for label in config.labels
    )
    return KeepaliveMetadata(uname=uname, config_sum=config_sum, merged_sum=merged_sum, labels=labels)


def _to_one_line(text: str) -> str:
    return " ".join(text.splitlines())


def build_enrollment_request(
    config: AgentConfig,
    address: str,
    *,
    host_name: str,
    version: str,
    key: KeyEntry | None,
    password: str | None,
    home: Path,
) -> EnrollmentRequest:
    """Build the enrollment request from the `<enrollment>` settings.

    Raises `PeerError` for an invalid agent name or address.
    """
    enrollment = config.client.enrollment

    def resolve_in_home(path: str | None) -> str | None:
        return str(home / path) if path else None

    return EnrollmentRequest(
        address=address,
        port=enrollment.port,
        name=choose_agent_name(enrollment.agent_name, host_name, allows_localhost=False),
        version=version,
        groups=tuple(enrollment.groups),
        ip=build_ip_field(enrollment.agent_address, use_source_ip=enrollment.use_source_ip),
        key_hash=key.key_hash() if key else None,
        password=password,
        ciphers=enrollment.ssl_cipher,
        ca_path=resolve_in_home(enrollment.server_ca_path),
        certificate_path=resolve_in_home(enrollment.agent_certificate_path),
        key_path=resolve_in_home(enrollment.agent_key_path),
        auto_method=enrollment.auto_method,
        timeout_s=config.internal.agent_recv_timeout_s,
    )


def format_internal_options(options: InternalOptions) -> dict[str, dict[str, int]]:
    """Return the internal options as a `getconfig` response shows them.

    Options that Garrison ignores appear with Wazuh's default values.
    """
    return {
        "monitord": merge_stock_defaults(
            "monitord", {}, "rotate_log compress keep_log_days day_wait size_rotate daily_rotations"
        ),
        "agent": {
            "debug": 0,
            "warn_level": options.agent_warn_level,
            "normal_level": options.agent_normal_level,
            "tolerance": options.agent_tolerance_s,
            "recv_timeout": options.agent_recv_timeout_s,
            "state_interval": options.agent_state_interval_s,
            "min_eps": options.agent_min_eps,
            "remote_conf": options.agent_remote_conf,
        },
        "remoted": {
            "request_pool": options.remoted_request_pool,
            "request_rto_sec": options.remoted_request_rto_sec,
            "request_rto_msec": options.remoted_request_rto_msec,
            "max_attempts": options.remoted_max_attempts,
            "verify_msg_id": int(options.remoted_verify_msg_id == 1),
            **merge_stock_defaults("remoted", {}, "comp_average_printout recv_counter_flush"),
        },
        "logcollector": merge_stock_defaults(
            "logcollector",
            {
                "remote_commands": options.logcollector_remote_commands,
                "max_files": MAX_FILES,
                "sample_log_length": SAMPLE_CHARS,
            },
        ),
    }
