"""The protocol of the log test: requests, sessions, replies. Pure.

    {"command": "log_processing", "parameters": {"event": ..., "log_format": ..., "location": ..., "token"?, "options"?}}
    {"command": "remove_session", "parameters": {"token": ...}}
        ->  {"error": 0, "data": {"messages"?, "token", "output", "rules_debug"?, LAYER?, "alert", "codemsg"}}
        or  {"message": "(7306): ...", "error": 3, "data": {}}

A session is a ruleset with its own memory. Two options do not exist in Wazuh: `options.explain` adds the lines of
`explain.explain_as_lines` to the reply, and `options.trace` adds the same as values.
Source: docs/protocol/alerts.md 8.
"""

from __future__ import annotations

import re
import string
from collections import OrderedDict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from garrison.alerts.record import Context, build_logtest_object
from garrison.analysis.decoders import cjson
from garrison.analysis.event import FROM_WINDOWS, Arrival, Verdict
from garrison.analysis.explain import explain_as_dict, explain_as_lines
from garrison.analysis.modules.stored_windows_event import (
    is_agent_message,
    rebuild_agent_message,
    to_agent_message,
)
from garrison.analysis.native import Intel, Roster
from garrison.analysis.program import Program
from garrison.analysis.trace import TracingAnalyzer, format_debug_lines
from garrison.config.model import RuleTestConfig
from garrison.core.errors import Diagnostic

MAX_REQUEST_BYTES = 65_535
"""Maximum size of a request, as fixed by the wazuh-logtest protocol."""
MAX_MESSAGES = 50
"""Maximum number of diagnostic messages in one reply."""
TOKEN_CHARACTERS = 8
SESSION_BYTES = 8 << 20
"""Size of one session's detection memory, which holds the counters of about 10,000 keys."""

NOT_JSON, BAD_FIELD, UNKNOWN_COMMAND, BAD_TOKEN, TOO_LONG = 1, 2, 3, 4, 5

_HEX = frozenset(string.hexdigits)

_STOCK_WINDOWS_RULE = 60_000
_READ_AS_WINDOWS_EVENT = (
    "NOTE: The log was tested as an event of the Windows event channel, so rule 60000 needs no change. "
    "The log format json tests it as a line of a file."
)
_READ_AS_JSON = (
    "NOTE: The log looks like a Windows event, but was tested as a line of a file. "
    "The log format eventchannel tests it as an agent sends it."
)
_WITHOUT_AGENT = (
    "NOTE: Some rules read the groups, labels or customer of agents. Only a running node knows these, "
    "and only for a location with the agent's id, such as '[001] (web1) any->/var/log/auth.log'."
)


@dataclass(frozen=True, slots=True)
class BadRequest(Exception):
    """An invalid log test request, with the error code and message for its reply."""

    code: int
    message: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Process:
    """A request to analyze one log line in a session. The warnings describe errors in the request that were tolerated."""

    log: bytes
    location: bytes
    log_format: str = "syslog"
    token: str | None = None
    wants_debug: bool = False
    wants_explanation: bool = False
    wants_trace: bool = False
    warnings: tuple[str, ...] = ()
    token_warnings: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Remove:
    """A request to close the log test session with this token."""

    token: str


# -- requests ---------------------------------------------------------------------------------------------------------


def parse_request(text: bytes) -> Process | Remove:
    """Parse a JSON log test request. Raises `BadRequest` with the error code and message for the reply."""
    try:
        request = cjson.parse(text)
    except cjson.NotJson as error:
        raise BadRequest(NOT_JSON, _format_json_error(text)) from error
    parameters = _require_field(request, "parameters", cjson.Members)
    command = _require_field(request, "command", str)
    if command == "remove_session":
        return _parse_remove_session_request(_get_json_field(parameters, "token"))
    if command != "log_processing":
        raise BadRequest(UNKNOWN_COMMAND, "(7306): Unable to process command")
    return _parse_log_processing_request(parameters)


def _format_json_error(text: bytes) -> str:
    place = cjson.find_stop_position(text)
    excerpt = text[max(0, place - 10) : place + 10].decode("utf-8", "replace")
    return f"(7307): Error parsing JSON in position {place}, ... {excerpt} ..."


def _get_json_field(members: Any, name: str) -> Any:
    """Return the value of the first field with this name in a JSON object, or None if there is none."""
    values = (value for key, value in members if key == name) if isinstance(members, cjson.Members) else ()
    return next(iter(values), None)


def _has_json_field(members: Any, name: str) -> bool:
    return isinstance(members, cjson.Members) and any(key == name for key, _ in members)


def _require_field(members: Any, name: str, expected_type: type) -> Any:
    if not _has_json_field(members, name):
        raise BadRequest(BAD_FIELD, f"(7313): '{name}' JSON field not found")
    value = _get_json_field(members, name)
    if not isinstance(value, expected_type):
        raise BadRequest(BAD_FIELD, f"(7317): '{name}' JSON field value is not valid")
    return value


def _parse_log_processing_request(parameters: cjson.Members) -> Process:
    texts = {}
    for name in ("location", "log_format"):
        value = _get_json_field(parameters, name)
        if not isinstance(value, str) or not value:
            raise BadRequest(BAD_FIELD, f"(7308): '{name}' JSON field is required and must be a string")
        texts[name] = value
    event = _require_field(parameters, "event", object)
    if not isinstance(event, str | cjson.Members) or not event:
        raise BadRequest(BAD_FIELD, "(7317): 'event' JSON field value is not valid")
    log = event if isinstance(event, str) else cjson.format_compact(event)
    warnings: list[str] = []
    options = _get_json_field(parameters, "options")
    if _has_json_field(parameters, "options") and not isinstance(options, cjson.Members):
        warnings.append(
            "WARNING: (7005): 'options' field must be a JSON object. The parameter will be ignored"
        )
    token_warnings: list[str] = []
    token = _parse_session_token(parameters, token_warnings)
    return Process(
        log=_encode_utf8(log),
        location=_encode_utf8(texts["location"]),
        log_format=texts["log_format"],
        token=token,
        wants_debug=_parse_boolean_option(options, "rules_debug", "7006", warnings),
        wants_explanation=_parse_boolean_option(options, "explain", "7006", warnings),
        wants_trace=_parse_boolean_option(options, "trace", "7006", warnings),
        warnings=tuple(warnings),
        token_warnings=tuple(token_warnings),
    )


def is_windows_event(log: bytes, program: Program) -> bool:
    """Return True if a tested log is an agent's Windows event, or the stored form of one.

    The stored form is ordinary JSON for a ruleset whose rule 60000 was changed to take it.
    """
    return is_agent_message(log) or (
        rebuild_agent_message(log) is not None
        and not any(
            rule.info.id == _STOCK_WINDOWS_RULE and rule.decoded_as == b"json" for rule in program.rules
        )
    )


def _encode_utf8(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")


def _parse_boolean_option(options: Any, name: str, warning_code: str, warnings: list[str]) -> bool:
    value = _get_json_field(options, name)
    if value is not None and not isinstance(value, bool):
        warnings.append(
            f"WARNING: ({warning_code}): '{name}' field must be a boolean. The parameter will be ignored"
        )
    return value is True


def _parse_session_token(parameters: cjson.Members, warnings: list[str]) -> str | None:
    token = _get_json_field(parameters, "token")
    if token is None:
        return None
    if isinstance(token, str) and len(token) == TOKEN_CHARACTERS:
        return token
    shown = token if isinstance(token, str) else cjson.format_compact(token)
    warnings.append(f"WARNING: (7309): '{shown[:60]}' is not a valid token")
    return None


def _parse_remove_session_request(token: Any) -> Remove:
    if not isinstance(token, str):
        raise BadRequest(BAD_TOKEN, "(7316): Failure to remove session. token JSON field must be a string")
    if len(token) != TOKEN_CHARACTERS:
        raise BadRequest(BAD_TOKEN, f"(7309): '{token[:60]}' is not a valid token")
    return Remove(token=token)


# -- replies ----------------------------------------------------------------------------------------------------------


def error_reply(code: int, message: str) -> dict[str, Any]:
    """Return the JSON reply to an invalid log test request, with its error code and message."""
    reply: dict[str, Any] = {"message": message, "error": code}
    if code != TOO_LONG:
        reply["data"] = {}
    return reply


def build_layer_result(verdict: Verdict, context: Context, timestamp: float) -> dict[str, Any]:
    """Return the member of a log test reply for a later layer, with `alert` and `output` for its verdict."""
    return {
        "alert": verdict.is_alert,
        "output": build_logtest_object(verdict, context, f"{int(timestamp)}.0"),
    }


def request_too_long_reply() -> dict[str, Any]:
    """The reply to a request of more than MAX_REQUEST_BYTES."""
    return error_reply(TOO_LONG, "(7315): Failure to receive message: size is bigger than expected")


def broken_ruleset_reply(diagnostics: Sequence[Diagnostic], warnings: Sequence[str] = ()) -> dict[str, Any]:
    """Return the log test reply for a ruleset that does not compile, with its errors."""
    messages = [
        *warnings,
        *(f"ERROR: {diagnostic}" for diagnostic in diagnostics if not diagnostic.is_warning),
    ]
    messages = [*messages[: MAX_MESSAGES - 1], "ERROR: (7311): Failure to initializing session"]
    return {"error": 0, "data": {"messages": messages, "codemsg": -1}}


# -- sessions ---------------------------------------------------------------------------------------------------------


@dataclass(slots=True, eq=False)
class LogTestSession:
    """One log test session: a ruleset with its own detection memory. `messages` are sent with the first reply."""

    token: str
    analyzer: TracingAnalyzer
    used_at: float
    messages: list[str] = field(default_factory=list)


class LogTestSessions:
    """All log test sessions. When the limit is reached, the least recently used session is removed."""

    def __init__(
        self,
        limits: RuleTestConfig,
        host_name: bytes,
        context: Context,
        intel: Intel | None = None,
        roster: Roster | None = None,
    ) -> None:
        self._roster = roster
        self._limits = limits
        self._intel = intel
        self._host_name = host_name
        self._context = context
        self._sessions: OrderedDict[str, LogTestSession] = OrderedDict()

    def __len__(self) -> int:
        return len(self._sessions)

    def find_session(self, token: str | None) -> LogTestSession | None:
        """Return the log test session with this token, or None if it is unknown or has expired."""
        return self._sessions.get(token) if token is not None else None

    def open_session(
        self, token: str, program: Program, warnings: Iterable[str], now: float
    ) -> LogTestSession:
        """Create and return a log test session that uses the compiled ruleset `program`.

        `token` must be 8 hexadecimal characters. The session's first reply will contain `warnings`.
        """
        assert len(token) == TOKEN_CHARACTERS and _HEX.issuperset(token)
        analyzer = TracingAnalyzer(
            program,
            host_name=self._host_name,
            intel=self._intel,
            roster=self._roster,
            is_log_test=True,
            memory_bytes=SESSION_BYTES,
        )
        messages = [
            *warnings,
            f"INFO: (7202): Session initialized with token '{token}'",
            *(f"WARNING: {diagnostic}" for diagnostic in program.warnings),
        ]
        session = LogTestSession(token, analyzer, now, messages)
        while len(self._sessions) >= self._limits.max_sessions:
            self._sessions.popitem(last=False)
        self._sessions[token] = session
        return session

    def close_session(self, token: str) -> dict[str, Any]:
        """Close the session with this token, and return the reply for the client."""
        if self._sessions.pop(token, None) is None:
            messages, code = [f"ERROR: (7004): No session found for token '{token}'"], -1
        else:
            messages, code = [f"INFO: (7206): The session '{token}' was closed successfully"], 0
        # A published client reads `codemsg` beside `data`.
        return {"error": 0, "data": {"messages": messages, "codemsg": code}, "codemsg": code}

    def remove_idle_sessions(self, now: float) -> int:
        """Removes sessions that were idle for too long, and returns their number."""
        idle = [
            token
            for token, session in self._sessions.items()
            if now - session.used_at >= self._limits.session_timeout_s
        ]
        for token in idle:
            del self._sessions[token]
        return len(idle)

    def process_log(
        self, session: LogTestSession, request: Process, now: float, timestamp: float
    ) -> dict[str, Any]:
        """Analyze one log line in a session and return the reply.

        `now` is monotonic time, and `timestamp` is Unix seconds.
        """
        session.used_at = now
        self._sessions.move_to_end(session.token)
        return self._analyze_log_and_build_reply(session, request, timestamp)

    def make_private_analyzer(self, program: Program) -> Callable[[Process, float], dict[str, Any]]:
        """Return a function that analyzes log lines with the ruleset `program`, in a temporary session that has no
        token.

        The function takes a request and a Unix time, and returns the reply.
        """
        analyzer = TracingAnalyzer(
            program,
            host_name=self._host_name,
            intel=self._intel,
            roster=self._roster,
            is_log_test=True,
            memory_bytes=SESSION_BYTES,
        )
        session = LogTestSession("", analyzer, 0.0)
        return lambda request, timestamp: self._analyze_log_and_build_reply(session, request, timestamp)

    def _analyze_log_and_build_reply(
        self, session: LogTestSession, request: Process, timestamp: float
    ) -> dict[str, Any]:
        first = session.messages[:]
        session.messages.clear()
        arrival = Arrival(queue="1", location=request.location, message=request.log, at=timestamp)
        if is_windows_event(request.log, session.analyzer.program):
            first.append(_READ_AS_JSON if request.log_format == "json" else _READ_AS_WINDOWS_EVENT)
            if request.log_format != "json":
                location = re.sub(rb"(^|->)stdin\Z", rb"\1EventChannel", request.location)
                arrival = Arrival(FROM_WINDOWS, location, to_agent_message(request.log), timestamp)
        if session.analyzer.program.reads_agents and not (self._roster and request.location.startswith(b"[")):
            first.append(_WITHOUT_AGENT)
        verdict, trace = session.analyzer.analyze_traced(arrival)
        if verdict is None:
            messages = [*first, *request.warnings, "ERROR: (7312): Failed to process the event"]
            messages = messages[-MAX_MESSAGES:]
            return {"error": 0, "data": {"messages": messages, "codemsg": -1}}
        messages = [*first, *request.warnings][-MAX_MESSAGES:]
        data: dict[str, Any] = {"messages": messages} if first else {}
        data["token"] = session.token
        data["output"] = build_logtest_object(verdict, self._context, f"{int(timestamp)}.0")
        if request.warnings and not first:
            data["messages"] = messages
        if request.wants_debug:
            data["rules_debug"] = format_debug_lines(trace)
        if request.wants_explanation:
            data["explain"] = explain_as_lines(verdict, trace)
        if request.wants_trace:
            data["trace"] = explain_as_dict(verdict, trace)
        for layer, further in verdict.map_further().items():
            data[layer] = build_layer_result(further, self._context, timestamp)
        data["alert"] = verdict.is_alert
        data["codemsg"] = int(any(text.startswith("WARNING") for text in data.get("messages", ())))
        return {"error": 0, "data": data}
