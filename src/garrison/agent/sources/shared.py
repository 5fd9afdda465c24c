"""Parts that all log sources share: their dependencies, line filters, and the parser of commands. Pure."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable
from dataclasses import dataclass

from garrison.agent.commands import AgentLogLine
from garrison.agent.connection.outgoing import QueuedEvent
from garrison.agent.sources.tail import MAX_LINE_BYTES
from garrison.config.model import LocalfileConfig
from garrison.config.sections.log_pattern import LogPattern
from garrison.core.clock import Clock

LOGCOLLECTOR = "wazuh-logcollector"

LogWriter = Callable[[AgentLogLine], None]


@dataclass(frozen=True, slots=True, kw_only=True)
class SourceDependencies:
    """Dependencies of all sources of one agent."""

    clock: Clock
    log: LogWriter
    hostname: str
    offer: Callable[[QueuedEvent], bool]
    """Adds an event to the buffer; False when it was full and the event is lost."""
    room: Callable[[], int]
    """Number of events that may be offered now; 0 while the buffer is full or no manager is connected."""


class LossReporter:
    """Reports the lost data of one source to the log and the manager."""

    def __init__(self, log: LogWriter) -> None:
        self._log = log
        self._reported: set[str] = set()

    def report(self, text: str, level: str = "WARNING") -> None:
        """Report a single loss."""
        self._log(AgentLogLine(level, text, LOGCOLLECTOR, is_loss=True))

    def report_once(self, text: str) -> None:
        """Report a kind of loss that each line or run may repeat."""
        if text not in self._reported:
            self._reported.add(text)
            self.report(text)

    def note_event(self, source: str, text: bytes) -> None:
        """Report that events are cut, if this one has the largest size."""
        if len(text) >= MAX_LINE_BYTES:
            self.report_once(f"Events of '{source}' are cut at {MAX_LINE_BYTES} bytes.")


class LineFilter:
    """`<restrict>` and `<ignore>` of one source. Raises `BadPattern`."""

    def __init__(self, config: LocalfileConfig, log: LogWriter) -> None:
        self._restrict = [LogPattern(pattern) for pattern in config.restrict]
        self._ignore = [LogPattern(pattern) for pattern in config.ignore]
        self._log = log

    def passes(self, text: bytes) -> bool:
        """True when `text` matches every `restrict` and no `ignore`. A search that takes too long excludes nothing."""
        if not self._restrict and not self._ignore:
            return True
        is_wanted = all(one.is_in(text) is not False for one in self._restrict) and not any(
            one.is_in(text) for one in self._ignore
        )
        self._restrict, self._ignore = (
            self._drop_slow_patterns(self._restrict),
            self._drop_slow_patterns(self._ignore),
        )
        return is_wanted

    def _drop_slow_patterns(self, patterns: list[LogPattern]) -> list[LogPattern]:
        """The same list, or one without the patterns that took too long."""
        given_up = [one for one in patterns if one.is_given_up]
        for one in given_up:
            text = (
                f"The <ignore> or <restrict> pattern '{one.source}' takes too long and is not used any more."
            )
            self._log(AgentLogLine("ERROR", text, LOGCOLLECTOR))
        return [one for one in patterns if not one.is_given_up] if given_up else patterns


@dataclass(frozen=True, slots=True)
class CommandStage:
    """One program of a command with its arguments. `joins_errors` adds its error output to its output."""

    words: tuple[str, ...]
    joins_errors: bool = False


_ERRORS_JOINED, _ERRORS_DROPPED = "\x01", "\x02"
_REDIRECTION = re.compile(r"(?<=\s)2>(&1|\s?/dev/null)(?=\s|\||$)")


def parse_pipeline(command: str) -> list[CommandStage]:
    """The programs of a command, which only `|` may join. Raises ValueError for syntax that needs a shell.

    `2>&1` and `2>/dev/null` are supported, because many configurations use them.
    """
    marked = _REDIRECTION.sub(
        lambda parsed: _ERRORS_JOINED if parsed[1] == "&1" else _ERRORS_DROPPED, command
    )
    lexer = shlex.shlex(marked, posix=True, punctuation_chars="|&;<>()")
    lexer.whitespace_split = True
    stages: list[list[str]] = [[]]
    for word in lexer:
        if word == "|":
            stages.append([])
        elif word and all(char in "|&;<>()" for char in word):
            raise ValueError(f"'{word}' needs a shell, and the agent runs commands without one")
        else:
            stages[-1].append(word)
    parsed = [_parse_stage(words) for words in stages]
    if not all(stage.words for stage in parsed):
        raise ValueError("a program is missing before or after '|'")
    return parsed


def _parse_stage(words: list[str]) -> CommandStage:
    """The stage of these words; a redirection inside of quotes becomes text again."""
    marks = (_ERRORS_JOINED, _ERRORS_DROPPED)
    texts = [word for word in words if word not in marks]
    restored = (
        text.replace(_ERRORS_JOINED, "2>&1").replace(_ERRORS_DROPPED, "2>/dev/null") for text in texts
    )
    return CommandStage(tuple(restored), _ERRORS_JOINED in words)
