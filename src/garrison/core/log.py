"""Log lines in the formats of stock managers, with escaped text of peers.

    2026/11/25 01:51:24 wazuh-remoted: INFO: text          logs/ossec.log
    2026/11/25 01:51:24 INFO: [Master] [Main] text          logs/cluster.log (see `ClusterFormatter`)

Source: docs/protocol/agent-channel.md 2.10, 9.2; docs/protocol/manager-tools.md 3. Local time.
"""

from __future__ import annotations

import logging
import os
import re
import sys
from collections import Counter
from collections.abc import Container
from pathlib import Path
from typing import TextIO

from garrison.core.log_file import LogFile

_LEVEL_WORDS = {"WARN": "WARNING", "FATAL": "CRITICAL"}
_PRIORITIES = {logging.CRITICAL: 2, logging.ERROR: 3, logging.WARNING: 4, logging.DEBUG: 7}
_NOT_PLAIN = re.compile(r"[^ -~]+")


FOREIGN_BYTES = frozenset(map(chr, range(0xDC80, 0xDD00)))
"""The bytes of another encoding in a text that was decoded with `surrogateescape`."""


def printable(text: str | bytes, limit: int | None = 200, *, keeps: Container[str] = "") -> str:
    """`text` on one line: control characters, terminal codes, changes of direction and foreign bytes are escaped.

    Call it for every text of a peer before it reaches a log, a table or a file. The text is cut at `limit`, unless that
    is None. Characters in `keeps` stay: line breaks and tabs for several lines, or FOREIGN_BYTES.
    """
    if isinstance(text, bytes):
        text = text[: None if limit is None else limit * 4].decode("utf-8", "backslashreplace")
    if text.isprintable() and (limit is None or len(text) <= limit):
        return text
    if limit is None:
        return _escape_text(text, keeps)
    shown = _escape_text(text[: limit + 1], keeps)
    return shown if len(text) <= limit else shown[:limit] + "..."


def _escape_text(text: str, keeps: Container[str]) -> str:
    def shown(run: re.Match[str]) -> str:
        return "".join(
            [char if char.isprintable() or char in keeps else _escape_char(char) for char in run[0]]
        )

    return _NOT_PLAIN.sub(shown, text)


def _escape_char(char: str) -> str:
    code = ord(char)
    if code < 0x100:
        return f"\\x{code:02x}"
    return f"\\u{code:04x}" if code < 0x10000 else f"\\U{code:08x}"


class OssecFormatter(logging.Formatter):
    """`YYYY/MM/DD HH:MM:SS program: LEVEL: text`; the program is the record's `program` or `default`."""

    def __init__(self, default: str) -> None:
        super().__init__(datefmt="%Y/%m/%d %H:%M:%S")
        self._default = default

    def format(self, record: logging.LogRecord) -> str:
        program = getattr(record, "program", self._default)
        level = _LEVEL_WORDS.get(record.levelname, record.levelname)
        text = printable(record.getMessage(), None, keeps="\t")
        line = f"{self.formatTime(record, self.datefmt)} {program}: {level}: {text}"
        if record.exc_info and record.exc_info[0] is not None:
            line += "\n" + printable(self.formatException(record.exc_info), None, keeps="\n\t")
        return line


class ClusterFormatter(logging.Formatter):
    """`YYYY/MM/DD HH:MM:SS LEVEL: [tag] [subtag] text`; tags from the record's `tag` and `subtag`."""

    def __init__(self) -> None:
        super().__init__(datefmt="%Y/%m/%d %H:%M:%S")

    def format(self, record: logging.LogRecord) -> str:
        tag = getattr(record, "tag", "Cluster")
        subtag = getattr(record, "subtag", "Main")
        text = printable(record.getMessage(), None, keeps="\t")
        return f"{self.formatTime(record, self.datefmt)} {record.levelname}: [{tag}] [{subtag}] {text}"


class ProgramAdapter(logging.LoggerAdapter[logging.Logger]):
    """A logger whose lines have the name of a stock daemon, such as `wazuh-remoted`, because operators search for it."""

    def __init__(self, name: str, program: str) -> None:
        super().__init__(logging.getLogger(name), {"program": program})


class ClusterAdapter(logging.LoggerAdapter[logging.Logger]):
    """A logger for `logs/cluster.log`, whose lines have a tag and a subtag."""

    def __init__(self, tag: str, subtag: str) -> None:
        super().__init__(logging.getLogger("garrison.clusterlog"), {"tag": tag, "subtag": subtag})


def add_file_handler(logger: logging.Logger, path: Path, formatter: logging.Formatter) -> None:
    """Let `logger` append to `path`, whose folder is created."""
    path.parent.mkdir(parents=True, exist_ok=True)
    handler = LogFile(path)
    handler.setFormatter(formatter)
    logger.addHandler(handler)


def lost_log_lines() -> int:
    """The lines that the log files of this process could not take since its start."""
    handlers = [
        handler
        for name in ("", ".clusterlog", ".api")
        for handler in logging.getLogger(f"garrison{name}").handlers
    ]
    return sum(handler.lost_lines for handler in handlers if isinstance(handler, LogFile))


class JournaldStream(logging.StreamHandler[TextIO]):
    """Begins each line with its priority, so that `journalctl --priority` works. Source: sd-daemon(3)."""

    def format(self, record: logging.LogRecord) -> str:
        prefix = f"<{_PRIORITIES.get(record.levelno, 6)}>"
        return prefix + super().format(record).replace("\n", "\n" + prefix)


def _is_stderr_the_journal() -> bool:
    """The variable alone proves nothing, because a child with another standard error inherits it."""
    if not (journal := os.environ.get("JOURNAL_STREAM")):
        return False
    stderr_stat = os.fstat(2)
    return journal == f"{stderr_stat.st_dev}:{stderr_stat.st_ino}"


def add_stderr_handler(logger: logging.Logger, formatter: logging.Formatter) -> None:
    """Let `logger` write to standard error."""
    handler = JournaldStream(sys.stderr) if _is_stderr_the_journal() else logging.StreamHandler(sys.stderr)
    handler.setFormatter(formatter)
    logger.addHandler(handler)


class LevelCounter(logging.Handler):
    """Counts log lines by level in `counts`, whose keys are level names in lower case."""

    def __init__(self) -> None:
        super().__init__()
        self.counts: Counter[str] = Counter()

    def emit(self, record: logging.LogRecord) -> None:
        """Count one line."""
        self.counts[record.levelname.lower()] += 1
