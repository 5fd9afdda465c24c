"""Settings of each part of the agent, made from its configuration. Pure."""

from __future__ import annotations

from pathlib import Path

from garrison.agent.connection.buffer import BufferSettings
from garrison.agent.connection.session_settings import AgentFacts, SessionSettings
from garrison.agent.enroll import EnrollmentRequest, agent_name, ip_field
from garrison.agent.requests import RetryRule
from garrison.agent.sources.tail import MAX_FILES, SAMPLE_CHARS
from garrison.config.model import AgentConfig, InternalOptions
from garrison.config.stock_options import with_stock_options
from garrison.core.version import PROTOCOL
from garrison.wire.client_keys import KeyEntry

VERSION = f"v{PROTOCOL}"
"""The protocol level that the agent reports."""


def session_settings(config: AgentConfig, version: str) -> SessionSettings:
    """The settings of the session."""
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


def buffer_settings(config: AgentConfig) -> BufferSettings:
    """The settings of the event buffer."""
    buffer, internal = config.client_buffer, config.internal
    return BufferSettings(
        enabled=not buffer.disabled,
        queue_size=buffer.queue_size,
        events_per_second=max(buffer.events_per_second, internal.agent_min_eps),
        warn_level=internal.agent_warn_level,
        normal_level=internal.agent_normal_level,
        tolerance_s=internal.agent_tolerance_s,
    )


def keepalive_facts(uname: str, config: AgentConfig, sums: tuple[str | None, str | None]) -> AgentFacts:
    """The content of a keepalive; `sums` are the checksums of agent.conf and merged.mg."""
    config_sum, merged_sum = sums
    labels = tuple(
        f'{"!" if label.hidden else ""}"{_join_lines(label.key)}":{_join_lines(label.value)}'
        for label in config.labels
    )
    return AgentFacts(uname=uname, config_sum=config_sum, merged_sum=merged_sum, labels=labels)


def _join_lines(text: str) -> str:
    return " ".join(text.splitlines())


def enrollment_request(
    config: AgentConfig,
    address: str,
    *,
    host_name: str,
    version: str,
    key: KeyEntry | None,
    password: str | None,
    home: Path,
) -> EnrollmentRequest:
    """The configured enrollment. Raises `PeerError` for an invalid name or address."""
    enrollment = config.client.enrollment

    def inside(path: str | None) -> str | None:
        return str(home / path) if path else None

    return EnrollmentRequest(
        address=address,
        port=enrollment.port,
        name=agent_name(enrollment.agent_name, host_name, allows_localhost=False),
        version=version,
        groups=tuple(enrollment.groups),
        ip=ip_field(enrollment.agent_address, use_source_ip=enrollment.use_source_ip),
        key_hash=key.hash() if key else None,
        password=password,
        ciphers=enrollment.ssl_cipher,
        ca_path=inside(enrollment.server_ca_path),
        certificate_path=inside(enrollment.agent_certificate_path),
        key_path=inside(enrollment.agent_key_path),
        auto_method=enrollment.auto_method,
        timeout_s=config.internal.agent_recv_timeout_s,
    )


def format_internal_options(options: InternalOptions) -> dict[str, dict[str, int]]:
    """The internal options for `getconfig`: the values in use, and the stock values of options without effect here."""
    return {
        "monitord": with_stock_options(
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
            **with_stock_options("remoted", {}, "comp_average_printout recv_counter_flush"),
        },
        "logcollector": with_stock_options(
            "logcollector",
            {
                "remote_commands": options.logcollector_remote_commands,
                "max_files": MAX_FILES,
                "sample_log_length": SAMPLE_CHARS,
            },
        ),
    }
