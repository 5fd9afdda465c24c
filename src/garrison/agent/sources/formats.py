"""Log formats: how lines become events, one class for each `log_format`. Pure.

| log_format | text |
|---|---|
| syslog, generic, snort-fast, apache, iis, squid, syslog-pipe | the line |
| json | the object in compact form, with `<label>` values at its end; other lines are dropped |
| audit | consecutive records with the same audit id, joined by a space |
| multi-line:N | N lines joined by a space |
| multi-line-regex | the lines from one match of `<multiline_regex>` to the next, joined according to its `replace` |

`command_texts` makes the events of `command` and `full_command`. Sources with another format are not collected, and the
log names them.
Source: docs/protocol/agent-channel.md 8.4.
"""

from __future__ import annotations

import base64
import json
import re
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Protocol

from garrison.agent.sources.tail import MAX_LINE_BYTES, LogLine
from garrison.config.model import LocalfileConfig
from garrison.config.sections.log_pattern import BadPattern, LogPattern

PLAIN = frozenset({"syslog", "generic", "snort-fast", "apache", "iis", "squid", "syslog-pipe"})
COMMANDS = frozenset({"command", "full_command"})
MAX_LINES = 1000
"""Lines of one event."""
AUDIT_QUIET_S = 1.0
"""Wait for more records of an audit event."""
_AUDIT_ID = re.compile(rb"(?:node=\S+ )?type=\S+ msg=audit\(([0-9.:]+)\)")
_MULTI_LINE = re.compile(r"multi-line:\s*([0-9]{1,6})")


@dataclass(frozen=True, slots=True)
class EventText:
    """The text of one event; `end` is the file offset behind its last line."""

    text: bytes
    end: int


class Format(Protocol):
    """Makes the events of one file from its lines."""

    @property
    def quiet_s(self) -> float | None:
        """Seconds without a new line after which `finish` completes the event; None while no line waits."""
        ...

    def feed(self, line: LogLine) -> list[EventText]:
        """The events that are complete with `line`."""
        ...

    def finish(self) -> list[EventText]:
        """The incomplete event, when no line will follow."""
        ...


class PlainFormat:
    """Each line is an event."""

    quiet_s = None

    def feed(self, line: LogLine) -> list[EventText]:
        return [EventText(line.text, line.end)]

    def finish(self) -> list[EventText]:
        return []


@dataclass(slots=True)
class JsonFormat:
    """Each line is a JSON object; `labels` are added to it."""

    labels: Mapping[str, str] = field(default_factory=dict)
    quiet_s: None = None

    def feed(self, line: LogLine) -> list[EventText]:
        try:
            value = json.loads(line.text.decode("utf-8", "surrogateescape"), parse_constant=_reject_constant)
        except (ValueError, RecursionError):
            return []
        if not isinstance(value, dict):
            return []
        text = json.dumps(value | dict(self.labels), ensure_ascii=False, separators=(",", ":"))
        return [EventText(text.encode("utf-8", "surrogateescape")[:MAX_LINE_BYTES], line.end)]

    def finish(self) -> list[EventText]:
        return []


def _reject_constant(name: str) -> float:
    raise ValueError(f"{name} is not valid in JSON")


class MultiLineFormat:
    """`count` lines make one event, joined by a space."""

    quiet_s = None

    def __init__(self, count: int) -> None:
        self._count = count
        self._lines: list[bytes] = []
        self._end = 0

    def feed(self, line: LogLine) -> list[EventText]:
        self._lines.append(line.text)
        self._end = line.end
        return self.finish() if len(self._lines) == self._count else []

    def finish(self) -> list[EventText]:
        if not self._lines:
            return []
        text = b" ".join(self._lines)[:MAX_LINE_BYTES]
        self._lines.clear()
        return [EventText(text, self._end)]


class AuditFormat:
    """Consecutive records with the same audit id make one event. A line without an id is an event of its own."""

    def __init__(self) -> None:
        self._records = MultiLineFormat(MAX_LINES)
        self._id: bytes | None = None
        self._size = 0

    @property
    def quiet_s(self) -> float | None:
        return AUDIT_QUIET_S if self._size else None

    def feed(self, line: LogLine) -> list[EventText]:
        match = _AUDIT_ID.match(line.text)
        continues = match and match[1] == self._id and self._size + len(line.text) <= MAX_LINE_BYTES
        done = [] if continues else self.finish()
        self._id = match[1] if match else None
        self._size += len(line.text) + 1
        return done + self._records.feed(line)

    def finish(self) -> list[EventText]:
        self._size = 0
        return self._records.finish()


SEPARATORS = {"no-replace": b"\n", "none": b"", "wspace": b" ", "tab": b"\t"}
"""Separator between the lines of an event, by the `replace` of `<multiline_regex>`."""


class RegexFormat:
    """`<multiline_regex>` ends an event: it matches its first line, its last line, or the whole event."""

    def __init__(self, config: LocalfileConfig) -> None:
        """Raises `BadPattern` for a missing or invalid expression."""
        if not config.multiline_regex:
            raise BadPattern("multi-line-regex needs a <multiline_regex>")
        self._pattern = LogPattern(config.multiline_regex)
        self._match = config.multiline_match
        self._separator = SEPARATORS[config.multiline_replace]
        self._timeout_s = float(config.multiline_timeout_s)
        self._lines: list[bytes] = []
        self._size = 0
        self._end = 0

    @property
    def quiet_s(self) -> float | None:
        return self._timeout_s if self._lines else None

    def feed(self, line: LogLine) -> list[EventText]:
        if self._match == "start":
            done = self.finish() if self._pattern.is_in(line.text) else []
            self._add(line)
            return done + (self.finish() if self._is_full() else [])
        self._add(line)
        text = line.text if self._match == "end" else self._separator.join(self._lines)
        return self.finish() if self._is_full() or self._pattern.is_in(text) else []

    def _add(self, line: LogLine) -> None:
        self._lines.append(line.text)
        self._size += len(line.text) + len(self._separator)
        self._end = line.end

    def _is_full(self) -> bool:
        """True when the event has its maximum size, so that the next line begins another one."""
        return self._size >= MAX_LINE_BYTES or len(self._lines) >= MAX_LINES

    def finish(self) -> list[EventText]:
        if not self._lines:
            return []
        text = self._separator.join(self._lines)[:MAX_LINE_BYTES]
        self._lines, self._size = [], 0
        return [EventText(text, self._end)]


def make_format(config: LocalfileConfig) -> Format | None:
    """The format of `config`; None when it is not supported. Raises `BadPattern`."""
    log_format = config.log_format
    if log_format in PLAIN:
        return PlainFormat()
    if log_format == "audit":
        return AuditFormat()
    if log_format == "json":
        return JsonFormat({label.key: label.value for label in config.labels})
    if log_format == "multi-line-regex":
        return RegexFormat(config)
    if (match := _MULTI_LINE.fullmatch(log_format)) and 1 <= int(match[1]) <= MAX_LINES:
        return MultiLineFormat(int(match[1]))
    return None


def command_texts(log_format: str, name: str, output: bytes) -> list[bytes]:
    """The events of a command's `output`; `name` is its alias or the command itself."""
    shown = name.encode("utf-8", "surrogateescape")
    lines = output.split(b"\n")
    if lines and not lines[-1]:
        lines.pop()
    if log_format == "command":
        return [b"ossec: output: '%b': %b" % (shown, line[:MAX_LINE_BYTES]) for line in lines]
    kept = b"\n".join(line for line in lines if line)
    return [b"ossec: output: '%b':\n%b" % (shown, kept[:MAX_LINE_BYTES])] if kept else []


@dataclass(frozen=True, slots=True, kw_only=True)
class OutFormatValues:
    """Values of the variables in `out_format`, besides the line itself."""

    location: str
    hostname: str
    timestamp: str
    command: str = ""


_VARIABLE = re.compile(rb"\$\(([a-z_]+)\)")


def apply_out_format(pattern: str, text: bytes, place: OutFormatValues) -> bytes:
    """`pattern` with its variables replaced; `text` is the log line. Unknown variables stay unchanged."""
    values: dict[bytes, bytes] = {
        b"log": text,
        b"output": text,
        b"json_escaped_log": json.dumps(text.decode("utf-8", "replace"), ensure_ascii=False)[1:-1].encode(),
        b"base64_log": base64.b64encode(text),
        b"location": place.location.encode("utf-8", "surrogateescape"),
        b"hostname": place.hostname.encode("utf-8", "replace"),
        b"timestamp": place.timestamp.encode(),
        b"command": place.command.encode("utf-8", "surrogateescape"),
    }
    return _VARIABLE.sub(lambda match: values.get(match[1], match[0]), pattern.encode())[:MAX_LINE_BYTES]
