"""The protocol of the log test: requests, sessions, replies. Pure.

    {"command": "log_processing", "parameters": {"event": ..., "log_format": ..., "location": ..., "token"?, "options"?}}
    {"command": "remove_session", "parameters": {"token": ...}}
        ->  {"error": 0, "data": {"messages"?, "token", "output", "rules_debug"?, "sigma"?, "alert", "codemsg"}}
        or  {"message": "(7306): ...", "error": 3, "data": {}}

A session is a ruleset with its own memory. Two options are not in the reference: `options.explain` adds the lines of
`explain.explain_lines` to the reply, and `options.trace` adds the same as values.
Source: docs/protocol/alerts.md 8.
"""

from __future__ import annotations

import string
from collections import OrderedDict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from typing import Any

from garrison.alerts.record import Context, log_test_object
from garrison.analysis.decoders import cjson
from garrison.analysis.event import Arrival, Verdict
from garrison.analysis.explain import explain_lines, explain_values
from garrison.analysis.program import Program
from garrison.analysis.trace import TracingAnalyzer, debug_lines
from garrison.config.model import RuleTestConfig
from garrison.core.errors import Diagnostic

MAX_REQUEST_BYTES = 65_535
"""The protocol of the log test fixes this size."""
MAX_MESSAGES = 50
"""Diagnostics of the ruleset in one answer."""
TOKEN_CHARACTERS = 8
SESSION_BYTES = 8 << 20
"""The memory of detection of one session: about 10,000 counted keys."""

NOT_JSON, BAD_FIELD, UNKNOWN_COMMAND, BAD_TOKEN, TOO_LONG = 1, 2, 3, 4, 5

_HEX = frozenset(string.hexdigits)


@dataclass(frozen=True, slots=True)
class BadRequest(Exception):
    """A refused request, with the number and message of its reply."""

    code: int
    message: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Process:
    """One log for a session. The warnings name faults of the request that were tolerated."""

    log: bytes
    location: bytes
    token: str | None = None
    wants_debug: bool = False
    wants_explanation: bool = False
    wants_trace: bool = False
    warnings: tuple[str, ...] = ()
    token_warnings: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True, kw_only=True)
class Remove:
    """The end of a session."""

    token: str


# -- requests ---------------------------------------------------------------------------------------------------------


def read_request(text: bytes) -> Process | Remove:
    """The request; raises `BadRequest` with the reply's number and message."""
    try:
        request = cjson.parse(text)
    except cjson.NotJson as error:
        raise BadRequest(NOT_JSON, _format_json_error(text)) from error
    parameters = _require_field(request, "parameters", cjson.Members)
    command = _require_field(request, "command", str)
    if command == "remove_session":
        return _parse_remove_request(_get_member(parameters, "token"))
    if command != "log_processing":
        raise BadRequest(UNKNOWN_COMMAND, "(7306): Unable to process command")
    return _parse_process_request(parameters)


def _format_json_error(text: bytes) -> str:
    place = cjson.error_position(text)
    excerpt = text[max(0, place - 10) : place + 10].decode("utf-8", "replace")
    return f"(7307): Error parsing JSON in position {place}, ... {excerpt} ..."


def _get_member(members: Any, name: str) -> Any:
    """The first member of that name; None when there is none."""
    values = (value for key, value in members if key == name) if isinstance(members, cjson.Members) else ()
    return next(iter(values), None)


def _has_member(members: Any, name: str) -> bool:
    return isinstance(members, cjson.Members) and any(key == name for key, _ in members)


def _require_field(members: Any, name: str, kind: type) -> Any:
    if not _has_member(members, name):
        raise BadRequest(BAD_FIELD, f"(7313): '{name}' JSON field not found")
    value = _get_member(members, name)
    if not isinstance(value, kind):
        raise BadRequest(BAD_FIELD, f"(7317): '{name}' JSON field value is not valid")
    return value


def _parse_process_request(parameters: cjson.Members) -> Process:
    texts = {}
    for name in ("location", "log_format"):
        value = _get_member(parameters, name)
        if not isinstance(value, str) or not value:
            raise BadRequest(BAD_FIELD, f"(7308): '{name}' JSON field is required and must be a string")
        texts[name] = value
    event = _require_field(parameters, "event", object)
    if not isinstance(event, str | cjson.Members) or not event:
        raise BadRequest(BAD_FIELD, "(7317): 'event' JSON field value is not valid")
    log = event if isinstance(event, str) else cjson.format_compact(event)
    warnings: list[str] = []
    options = _get_member(parameters, "options")
    if _has_member(parameters, "options") and not isinstance(options, cjson.Members):
        warnings.append(
            "WARNING: (7005): 'options' field must be a JSON object. The parameter will be ignored"
        )
    token_warnings: list[str] = []
    token = _parse_token(parameters, token_warnings)
    return Process(
        log=_to_bytes(log),
        location=_to_bytes(texts["location"]),
        token=token,
        wants_debug=_parse_flag(options, "rules_debug", "7006", warnings),
        wants_explanation=_parse_flag(options, "explain", "7006", warnings),
        wants_trace=_parse_flag(options, "trace", "7006", warnings),
        warnings=tuple(warnings),
        token_warnings=tuple(token_warnings),
    )


def _to_bytes(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")


def _parse_flag(options: Any, name: str, number: str, warnings: list[str]) -> bool:
    value = _get_member(options, name)
    if value is not None and not isinstance(value, bool):
        warnings.append(
            f"WARNING: ({number}): '{name}' field must be a boolean. The parameter will be ignored"
        )
    return value is True


def _parse_token(parameters: cjson.Members, warnings: list[str]) -> str | None:
    token = _get_member(parameters, "token")
    if token is None:
        return None
    if isinstance(token, str) and len(token) == TOKEN_CHARACTERS:
        return token
    shown = token if isinstance(token, str) else cjson.format_compact(token)
    warnings.append(f"WARNING: (7309): '{shown[:60]}' is not a valid token")
    return None


def _parse_remove_request(token: Any) -> Remove:
    if not isinstance(token, str):
        raise BadRequest(BAD_TOKEN, "(7316): Failure to remove session. token JSON field must be a string")
    if len(token) != TOKEN_CHARACTERS:
        raise BadRequest(BAD_TOKEN, f"(7309): '{token[:60]}' is not a valid token")
    return Remove(token=token)


# -- replies ----------------------------------------------------------------------------------------------------------


def error_reply(code: int, message: str) -> dict[str, Any]:
    """The reply to a bad request."""
    reply: dict[str, Any] = {"message": message, "error": code}
    if code != TOO_LONG:
        reply["data"] = {}
    return reply


def sigma_reply_member(verdict: Verdict, context: Context, at: float) -> dict[str, Any]:
    """The member `sigma` of a reply: `alert` and `output` for the verdict of the Sigma rules."""
    return {"alert": verdict.is_alert, "output": log_test_object(verdict, context, f"{int(at)}.0")}


def request_too_long_reply() -> dict[str, Any]:
    """The reply to a request of more than MAX_REQUEST_BYTES."""
    return error_reply(TOO_LONG, "(7315): Failure to receive message: size is bigger than expected")


def broken_ruleset_reply(faults: Sequence[Diagnostic], warnings: Sequence[str] = ()) -> dict[str, Any]:
    """The reply when the ruleset is broken, with its faults."""
    messages = [*warnings, *(f"ERROR: {fault}" for fault in faults if not fault.is_warning)]
    messages = [*messages[: MAX_MESSAGES - 1], "ERROR: (7311): Failure to initializing session"]
    return {"error": 0, "data": {"messages": messages, "codemsg": -1}}


# -- sessions ---------------------------------------------------------------------------------------------------------


@dataclass(slots=True, eq=False)
class LogTestSession:
    """One ruleset with its own memory. The first reply contains `messages`."""

    token: str
    analyzer: TracingAnalyzer
    used_at: float
    messages: list[str] = field(default_factory=list)


class LogTestSessions:
    """All sessions. When they are too many, the one that was idle longest is removed."""

    def __init__(self, limits: RuleTestConfig, host_name: bytes, context: Context) -> None:
        self._limits = limits
        self._host_name = host_name
        self._context = context
        self._sessions: OrderedDict[str, LogTestSession] = OrderedDict()

    def __len__(self) -> int:
        return len(self._sessions)

    def find(self, token: str | None) -> LogTestSession | None:
        """The session with this token; None when it has expired."""
        return self._sessions.get(token) if token is not None else None

    def open(self, token: str, program: Program, warnings: Iterable[str], now: float) -> LogTestSession:
        """Opens a session. `token` has 8 hexadecimal characters, and the first reply contains `warnings`."""
        assert len(token) == TOKEN_CHARACTERS and _HEX.issuperset(token)
        analyzer = TracingAnalyzer(
            program, host_name=self._host_name, is_log_test=True, memory_bytes=SESSION_BYTES
        )
        messages = [
            *warnings,
            f"INFO: (7202): Session initialized with token '{token}'",
            *(f"WARNING: {fault}" for fault in program.warnings),
        ]
        session = LogTestSession(token, analyzer, now, messages)
        while len(self._sessions) >= self._limits.max_sessions:
            self._sessions.popitem(last=False)
        self._sessions[token] = session
        return session

    def remove(self, token: str) -> dict[str, Any]:
        """Removes a session, and returns the reply."""
        if self._sessions.pop(token, None) is None:
            messages, code = [f"ERROR: (7004): No session found for token '{token}'"], -1
        else:
            messages, code = [f"INFO: (7206): The session '{token}' was closed successfully"], 0
        # A published client reads `codemsg` beside `data`.
        return {"error": 0, "data": {"messages": messages, "codemsg": code}, "codemsg": code}

    def sweep(self, now: float) -> int:
        """Removes sessions that were idle for too long, and returns their number."""
        idle = [
            token
            for token, session in self._sessions.items()
            if now - session.used_at >= self._limits.session_timeout_s
        ]
        for token in idle:
            del self._sessions[token]
        return len(idle)

    def process(self, session: LogTestSession, request: Process, now: float, at: float) -> dict[str, Any]:
        """The reply to one log. `now` is monotonic, `at` is seconds since 1970."""
        session.used_at = now
        self._sessions.move_to_end(session.token)
        return self._build_reply(session, request, at)

    def analyze_once(self, program: Program) -> Callable[[Process, float], dict[str, Any]]:
        """Returns a function that analyzes logs in a private session, each at seconds since 1970."""
        analyzer = TracingAnalyzer(
            program, host_name=self._host_name, is_log_test=True, memory_bytes=SESSION_BYTES
        )
        session = LogTestSession("", analyzer, 0.0)
        return lambda request, at: self._build_reply(session, request, at)

    def _build_reply(self, session: LogTestSession, request: Process, at: float) -> dict[str, Any]:
        first = session.messages[:]
        session.messages.clear()
        arrival = Arrival(queue="1", location=request.location, message=request.log, at=at)
        verdict, trace = session.analyzer.analyze_traced(arrival)
        if verdict is None:
            messages = [*first, *request.warnings, "ERROR: (7312): Failed to process the event"]
            messages = messages[-MAX_MESSAGES:]
            return {"error": 0, "data": {"messages": messages, "codemsg": -1}}
        messages = [*first, *request.warnings][-MAX_MESSAGES:]
        data: dict[str, Any] = {"messages": messages} if first else {}
        data["token"] = session.token
        data["output"] = log_test_object(verdict, self._context, f"{int(at)}.0")
        if request.warnings and not first:
            data["messages"] = messages
        if request.wants_debug:
            data["rules_debug"] = debug_lines(trace)
        if request.wants_explanation:
            data["explain"] = explain_lines(verdict, trace)
        if request.wants_trace:
            data["trace"] = explain_values(verdict, trace)
        if verdict.sigma is not None:
            data["sigma"] = sigma_reply_member(verdict.sigma, self._context, at)
        data["alert"] = verdict.is_alert
        data["codemsg"] = int(any(text.startswith("WARNING") for text in data.get("messages", ())))
        return {"error": 0, "data": data}
