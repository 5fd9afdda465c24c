"""`etc/internal_options.conf`: lines of `name=value` with decimal values. Pure.

The stock file has hundreds of options without effect here, and they are accepted. In the operator's own file
(`local_internal_options.conf`) each of them is a warning. A value out of range is an error.
Source: docs/protocol/agent-channel.md 8.5.
"""

from __future__ import annotations

import re
from dataclasses import fields, replace
from typing import Any

from garrison.config.model import InternalOptions
from garrison.config.sections.reading import Diagnostics, whole
from garrison.core.log import printable

LOCAL_FILE = "local_internal_options.conf"

_NAME = re.compile(r"[a-z0-9_-]{1,40}\.[a-z0-9_-]{1,80}")

TABLE: dict[str, tuple[str, int, int]] = {
    "agent.tolerance": ("agent_tolerance_s", 0, 600),
    "agent.warn_level": ("agent_warn_level", 1, 100),
    "agent.normal_level": ("agent_normal_level", 0, 99),
    "agent.min_eps": ("agent_min_eps", 1, 1000),
    "agent.state_interval": ("agent_state_interval_s", 0, 86400),
    "agent.recv_timeout": ("agent_recv_timeout_s", 1, 600),
    "agent.remote_conf": ("agent_remote_conf", 0, 1),
    "remoted.verify_msg_id": ("remoted_verify_msg_id", 0, 2),
    "remoted.request_pool": ("remoted_request_pool", 1, 4096),
    "remoted.max_attempts": ("remoted_max_attempts", 1, 16),
    "remoted.request_rto_sec": ("remoted_request_rto_sec", 0, 60),
    "remoted.request_rto_msec": ("remoted_request_rto_msec", 0, 999),
    "remoted.request_timeout": ("remoted_request_timeout_s", 1, 600),
    "remoted.response_timeout": ("remoted_response_timeout_s", 1, 3600),
    "remoted.shared_reload": ("remoted_shared_reload_s", 1, 18000),
    "remoted.send_buffer_size": ("remoted_send_buffer_size", 65536, 1048576),
    "remoted.tcp_keepidle": ("remoted_tcp_keepidle_s", 1, 7200),
    "remoted.tcp_keepintvl": ("remoted_tcp_keepintvl_s", 1, 100),
    "remoted.tcp_keepcnt": ("remoted_tcp_keepcnt", 1, 50),
    "remoted.guess_agent_group": ("remoted_guess_agent_group", 0, 1),
    "logcollector.remote_commands": ("logcollector_remote_commands", 0, 1),
    "sca.remote_commands": ("sca_remote_commands", 0, 1),
    "sca.commands_timeout": ("sca_commands_timeout_s", 1, 300),
    "maild.grouping": ("maild_grouping", 0, 1),
    "maild.full_subject": ("maild_full_subject", 0, 1),
    "monitord.delete_old_agents": ("monitord_delete_old_agents_min", 0, 9600),
    "analysisd.show_hidden_labels": ("analysisd_show_hidden_labels", 0, 1),
    "analysisd.log_fw": ("analysisd_log_fw", 0, 1),
    "garrison.low_disk_mb": ("garrison_low_disk_mb", 0, 1048576),
    "garrison.detection_memory_mb": ("garrison_detection_memory_mb", 1, 1048576),
    "garrison.admit_per_s": ("garrison_admit_per_s", 0, 100000),
    "garrison.most_agents": ("garrison_max_agents", 0, 1000000),
    "garrison.agent_eps": ("garrison_agent_eps", 0, 10_000_000),
    "garrison.agent_kb_per_s": ("garrison_agent_kb_per_s", 0, 10_000_000),
    "garrison.syslog_eps": ("garrison_syslog_eps", 0, 10_000_000),
    "garrison.syslog_kb_per_s": ("garrison_syslog_kb_per_s", 0, 10_000_000),
    "garrison.event_journal": ("garrison_event_journal", 0, 3),
    "garrison.receipts": ("garrison_receipts", 0, 1),
    "garrison.acceptors": ("garrison_acceptors", 0, 64),
    "garrison.analyzers": ("garrison_analyzers", 0, 1),
    "garrison.engine_away_close": ("garrison_engine_away_close_s", 0, 86400),
    "analysisd.default_timeframe": ("analysisd_default_timeframe_s", 60, 3600),
}
"""Option -> field of InternalOptions, minimum, maximum."""


UNUSED = {
    "monitord.monitor_agents": (0, 1),
    "remoted.buffer_relax": (0, 2),
    "remoted.comp_average_printout": (10, 999999),
    "remoted.control_msg_queue_size": (4096, 1048576),
    "remoted.disk_storage": (0, 1),
    "remoted.keyupdate_interval": (1, 3600),
    "remoted.merge_shared": (0, 1),
    "remoted.pass_empty_keyfile": (0, 1),
    "remoted.receive_chunk": (1024, 16384),
    "remoted.recv_counter_flush": (10, 999999),
    "remoted.recv_timeout": (1, 60),
    "remoted.rlimit_nofile": (1024, 1048576),
    "remoted.send_chunk": (512, 16384),
    "remoted.send_timeout_to_retry": (1, 60),
    "remoted.sender_pool": (1, 64),
    "remoted.state_interval": (0, 86400),
    "remoted.worker_pool": (1, 16),
}
"""Options without effect, whose range is checked. They tune parts of stock managers that Garrison does not have."""


def override(
    options: InternalOptions, text: str, faults: Diagnostics, *, warns_unused: bool = False
) -> InternalOptions:
    """`options` with the values in `text`. `warns_unused` adds warnings about options without effect."""
    changes: dict[str, Any] = {}
    for number, line in enumerate(text.split("\n"), 1):
        line = line.strip()
        if not line or line.startswith("#"):
            continue
        name, equals, value = (part.strip() for part in line.partition("="))
        if not equals or not _NAME.fullmatch(name):
            faults.add(number, "the line is not an option", "write component.option=number")
        elif name in TABLE:
            field, minimum, maximum = TABLE[name]
            changes[field] = _number(name, value, (minimum, maximum), number, faults)
        else:
            if name in UNUSED:
                _number(name, value, UNUSED[name], number, faults)
            if warns_unused:
                faults.warn(number, f"{name} has no effect", "Garrison does not use it")
    changes = {field: value for field, value in changes.items() if value is not None}
    changed = replace(options, **changes)
    if changed.agent_normal_level >= changed.agent_warn_level:
        levels = f"agent.normal_level is {changed.agent_normal_level}, and agent.warn_level is {changed.agent_warn_level}"
        faults.add(0, levels, "the normal level must be lower than the warn level")
    return changed


def _number(name: str, text: str, bounds: tuple[int, int], line: int, faults: Diagnostics) -> int | None:
    number = whole(text)
    if number is None or not bounds[0] <= number <= bounds[1]:
        expected = f"expected a whole number from {bounds[0]} to {bounds[1]}"
        faults.add(line, f"invalid value for {name}: '{printable(text, 60)}'", expected)
        return None
    return number


assert {field for field, _, _ in TABLE.values()} == {field.name for field in fields(InternalOptions)}
