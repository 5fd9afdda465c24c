"""Requests of the manager to the agent, and their answers. Pure.

    manager: #!-req COUNTER TARGET PAYLOAD        agent: #!-req COUNTER ANSWER
    over UDP both are acknowledged with `#!-req COUNTER ack`, and the agent repeats its answer until then

An answer is `ok {json}`, `err TEXT` or plain JSON, with the texts of stock agents, because programs compare them.
Source: docs/protocol/agent-channel.md 7.1, 8.5.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from enum import Enum

from garrison.agent.states.shown import scan_sections
from garrison.config.model import AgentConfig, ClientConfig, EnrollmentConfig, LocalfileConfig

KNOWN_TARGETS = frozenset({"agent", "com", "logcollector", "syscheck", "wmodules"})
"""Modules of this agent. Requests to others get the error of a missing socket."""

MAX_OPEN_REQUESTS = 1024
"""Requests of the manager that wait for their answer."""
NOT_THERE = b"err No such file or directory"
NO_SECTION = b"err Could not get requested section"
NOT_A_COMMAND = b"err Unrecognized command"


def is_known_target(target: str) -> bool:
    """True when this agent has the module `target`."""
    return target in KNOWN_TARGETS


@dataclass(frozen=True, slots=True, kw_only=True)
class RetryRule:
    """Interval and number of repetitions of an answer over UDP."""

    interval_s: float = 1
    max_attempts: int = 4


@dataclass(slots=True)
class _OpenAnswer:
    body: bytes | None = None
    sends: int = 0
    next_at: float = 0.0


class PendingAnswers:
    """Requests without an answer, and answers over UDP that the manager did not acknowledge yet."""

    def __init__(self, rule: RetryRule) -> None:
        self._rule = rule
        self._open: dict[str, _OpenAnswer] = {}

    def knows(self, counter: str) -> bool:
        """True for an open request, and for one whose answer is not acknowledged."""
        return counter in self._open

    def open(self, counter: str) -> bool:
        """Add a new request; False when too many are open."""
        if len(self._open) >= MAX_OPEN_REQUESTS:
            return False
        self._open[counter] = _OpenAnswer()
        return True

    def finish(self, counter: str, body: bytes, now: float, is_udp: bool) -> bool:
        """Store the answer `body`; True when it has to be sent now. Over UDP it is kept until its acknowledgment."""
        waiting = self._open.get(counter)
        if waiting is None:
            return False
        if is_udp:
            waiting.body, waiting.sends, waiting.next_at = body, 1, now + self._rule.interval_s
        else:
            del self._open[counter]
        return True

    def acknowledge(self, counter: str) -> None:
        """The manager received the answer."""
        waiting = self._open.get(counter)
        if waiting is not None and waiting.body is not None:
            del self._open[counter]

    def next_deadline(self) -> float | None:
        """The time at which the next answer must be repeated or dropped."""
        return min((one.next_at for one in self._open.values() if one.body is not None), default=None)

    def expire(self, now: float) -> tuple[list[tuple[str, bytes]], int]:
        """The answers (counter, body) to repeat at `now`, and the number of dropped ones."""
        again: list[tuple[str, bytes]] = []
        given_up = 0
        for counter, one in list(self._open.items()):
            if one.body is None or now < one.next_at:
                continue
            if one.sends >= self._rule.max_attempts:
                del self._open[counter]
                given_up += 1
                continue
            one.sends += 1
            one.next_at = now + self._rule.interval_s
            again.append((counter, one.body))
        return again, given_up


class ActionAfterReply(Enum):
    """Action of the agent after it sent its answer."""

    NOTHING = "nothing"
    RESTART = "restart"
    RELOAD = "reload"
    SCAN_FILES = "scan files"


@dataclass(frozen=True, slots=True)
class AgentReply:
    """The body of an answer. `lock_s` delays restarts by this time; None changes nothing."""

    body: bytes
    after: ActionAfterReply = ActionAfterReply.NOTHING
    lock_s: int | None = None


@dataclass(frozen=True, slots=True, kw_only=True)
class FileCount:
    """Number and size of the events of one source."""

    location: str
    events: int = 0
    bytes: int = 0


@dataclass(frozen=True, slots=True, kw_only=True)
class CollectorStatistics:
    """Statistics of the log collector between two times, which are local, as `YYYY-MM-DD HH:MM:SS`."""

    start: str
    end: str
    files: Sequence[FileCount] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentState:
    """Values of `agent getstate` and of the state file."""

    status: str
    last_keepalive: str
    last_ack: str
    msg_count: int
    msg_sent: int
    msg_buffer: int
    buffer_enabled: bool
    log_sources: int = 0
    """Number of followed files and commands; only in the state file."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AgentView:
    """The data for all answers."""

    config: AgentConfig
    internal: Mapping[str, Mapping[str, int]] = field(default_factory=dict)
    """`{"agent": {"warn_level": 90, …}, "logcollector": …}`: the internal options in use."""
    state: AgentState
    collected: tuple[CollectorStatistics, CollectorStatistics] | None = None
    """(since the start, last interval); None before the first interval ends."""


def answer_request(target: str, payload: str, view: AgentView) -> AgentReply:
    """The answer to a request of the manager."""
    words = payload.split()
    command, arguments = (words[0], words[1:]) if words else ("", [])
    if target == "agent":
        return AgentReply(_answer_agent_request(command, arguments, view))
    if target == "com":
        return _answer_com_request(command, arguments, view)
    if target == "logcollector":
        return AgentReply(_answer_logcollector_request(command, arguments, view))
    if not (sections := scan_sections(target, view.config.scans)):
        return AgentReply(NOT_THERE)
    if (target, command) == ("syscheck", "restart"):
        # as stock agents answer a success
        return AgentReply(b"err Empty response", ActionAfterReply.SCAN_FILES)
    return AgentReply(
        _encode_section(sections, "".join(arguments[:1]), b"ok ") if command == "getconfig" else NOT_A_COMMAND
    )


def _answer_agent_request(command: str, arguments: Sequence[str], view: AgentView) -> bytes:
    if command == "getstate":
        return _encode_json({"error": 0, "data": state_object(view.state)})
    if command != "getconfig":
        return NOT_A_COMMAND
    if not arguments:
        return b"err AGCOM getconfig needs arguments"
    config = view.config
    buffer = config.client_buffer
    sections: dict[str, object] = {
        "client": {"client": client_object(config.client)},
        "buffer": {
            "buffer": {
                "disabled": _format_yes_no(buffer.disabled),
                "queue_size": buffer.queue_size,
                "events_per_second": buffer.events_per_second,
            }
        },
        "labels": {
            "labels": [
                {"value": label.value, "key": label.key, "hidden": _format_yes_no(label.hidden)}
                for label in config.labels
            ]
        },
        "internal": {
            "internal": {
                name: dict(view.internal[name])
                for name in ("agent", "monitord", "remoted")
                if name in view.internal
            }
        },
        "anti_tampering": {"package_uninstallation": ["no"]},
    }
    return _encode_section(sections, arguments[0], b"ok ")


def _answer_com_request(command: str, arguments: Sequence[str], view: AgentView) -> AgentReply:
    if command in ("restart", "restart-wazuh"):
        return AgentReply(b"ok ", ActionAfterReply.RESTART)
    if command == "reload":
        return AgentReply(b"ok ", ActionAfterReply.RELOAD)
    if command == "lock_restart":
        return _lock_restart(arguments)
    if command != "getconfig":
        return AgentReply(NOT_A_COMMAND)
    if not arguments:
        return AgentReply(b"err WCOM getconfig needs arguments")
    if arguments[0] == "cluster":
        return AgentReply(b"err Unable to connect with socket. The component might be disabled")
    sections: dict[str, object] = {
        "active-response": {
            "active-response": {
                "disabled": _format_yes_no(
                    view.config.client.disable_active_response or view.config.responding.disabled
                )
            }
        },
        "logging": {"logging": {"plain": "yes", "json": "no"}},
        "internal": {"internal": {"execd": {"request_timeout": 0, "max_restart_lock": 0}}},
    }
    return AgentReply(_encode_section(sections, arguments[0], b"ok  "))


MAX_LOCK_S = 3600
"""Time for which the manager may block restarts of the agent."""


def _lock_restart(arguments: Sequence[str]) -> AgentReply:
    text = arguments[0] if arguments else ""
    if not text.lstrip("-").isascii() or not text.lstrip("-").isdigit() or len(text) > 9:
        return AgentReply(b"err Could not set restart lock")
    seconds = int(text)
    return AgentReply(b"ok ", lock_s=MAX_LOCK_S if seconds < 0 else min(seconds, MAX_LOCK_S))


def _answer_logcollector_request(command: str, arguments: Sequence[str], view: AgentView) -> bytes:
    if command == "getstate":
        if view.collected is None:
            return _encode_json({"error": 1, "data": {}, "message": "Statistics unavailable"})
        since_start, interval = view.collected
        data = {"global": _statistics_object(since_start), "interval": _statistics_object(interval)}
        return _encode_json({"error": 0, "remaining": False, "json_updated": False, "data": data})
    if command != "getconfig":
        return NOT_A_COMMAND
    if not arguments:
        return b"err LOGCOM getconfig needs arguments"
    internal = {name: dict(view.internal[name]) for name in ("logcollector",) if name in view.internal}
    sections: dict[str, object] = {
        "localfile": {"localfile": [localfile_object(one) for one in view.config.localfiles]},
        "socket": {},
        "internal": {"internal": internal},
    }
    return _encode_section(sections, arguments[0], b"ok ")


def _encode_section(sections: Mapping[str, object], name: str, prefix: bytes) -> bytes:
    return prefix + _encode_json(sections[name]) if name in sections else NO_SECTION


def client_object(client: ClientConfig) -> dict[str, object]:
    """`<client>` in the form of stock agents; options that are not set are absent."""
    servers = [
        {
            "address": server.address,
            "port": server.port,
            **({"interface_index": server.interface_index} if server.interface_index is not None else {}),
            "max_retries": server.max_retries,
            "retry_interval": server.retry_interval_s,
            "protocol": server.protocol,
        }
        for server in client.servers
    ]
    return {
        **_drop_unset_members({"config-profile": client.config_profile}),
        "notify_time": client.notify_time_s,
        "time-reconnect": client.time_reconnect_s,
        "force_reconnect_interval": client.force_reconnect_interval_s,
        "ip_update_interval": client.ip_update_interval_s,
        "auto_restart": _format_yes_no(client.auto_restart),
        "remote_conf": "yes",
        "crypto_method": client.crypto_method,
        "server": servers,
        "enrollment": _enrollment_object(client.enrollment),
    }


def _enrollment_object(enrollment: EnrollmentConfig) -> dict[str, object]:
    return {
        "enabled": _format_yes_no(enrollment.enabled),
        "delay_after_enrollment": enrollment.delay_after_enrollment_s,
        **_drop_unset_members({"manager_address": enrollment.manager_address}),
        "port": enrollment.port,
        **_drop_unset_members({"agent_name": enrollment.agent_name, "group": ",".join(enrollment.groups)}),
        "ssl_cipher": enrollment.ssl_cipher,
        **_drop_unset_members(
            {
                "server_certificate_path": enrollment.server_ca_path,
                "agent_certificate_path": enrollment.agent_certificate_path,
                "agent_key_path": enrollment.agent_key_path,
                "authorization_pass_path": enrollment.authorization_pass_path,
            }
        ),
        "auto_method": _format_yes_no(enrollment.auto_method),
    }


def localfile_object(one: LocalfileConfig) -> dict[str, object]:
    """One `<localfile>` in the form of stock agents."""
    if one.command is not None:
        return {
            "logformat": one.log_format,
            "command": one.command,
            **_drop_unset_members({"alias": one.alias}),
            "frequency": one.frequency_s,
            "ignore_binaries": "no",
            "target": ["agent"],
        }
    return {
        "file": one.location,
        "logformat": one.log_format,
        "ignore_binaries": "no",
        "only-future-events": _format_yes_no(one.only_future_events),
        "target": ["agent"],
    }


def state_object(state: AgentState) -> dict[str, object]:
    """The data of `agent getstate`."""
    return {
        "status": state.status,
        "last_keepalive": state.last_keepalive,
        "last_ack": state.last_ack,
        "msg_count": state.msg_count,
        "msg_sent": state.msg_sent,
        "msg_buffer": state.msg_buffer,
        "buffer_enabled": state.buffer_enabled,
    }


def format_state_file(state: AgentState) -> bytes:
    """The text of var/run/wazuh-agentd.state (docs/protocol/agent-channel.md 4.4)."""
    buffered = str(state.msg_buffer) if state.buffer_enabled else ""
    values = {
        "status": state.status,
        "last_keepalive": state.last_keepalive,
        "last_ack": state.last_ack,
        "msg_count": state.msg_count,
        "msg_sent": state.msg_sent,
        "msg_buffer": buffered,
        "log_sources": state.log_sources,
    }
    lines = [f"{name}='{value}'\n" for name, value in values.items()]
    return ("# State file of the agent\n\n" + "\n".join(lines)).encode()


def _statistics_object(span: CollectorStatistics) -> dict[str, object]:
    files = [
        {
            "location": one.location,
            "events": one.events,
            "bytes": one.bytes,
            "targets": [{"name": "agent", "drops": 0}],
        }
        for one in span.files
    ]
    return {"start": span.start, "end": span.end, "files": files}


def _drop_unset_members(members: Mapping[str, object]) -> dict[str, object]:
    return {name: value for name, value in members.items() if value not in (None, "", ())}


def _format_yes_no(value: bool) -> str:
    return "yes" if value else "no"


def _encode_json(value: object) -> bytes:
    return json.dumps(value, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "replace")
