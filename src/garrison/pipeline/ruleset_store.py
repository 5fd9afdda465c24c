"""Loads the ruleset of a node, and keeps a copy of the last good one.

Each ruleset that loads is copied to `queue/ruleset/last-good.json`. When a file breaks while the node runs, the
loaded ruleset stays in use. When a node starts with a broken file, it uses the last good copy. Without a copy it uses
the files that are not broken. In each case `fault` names the broken file, and the node's health shows it. See
docs/decisions/010-a-broken-rule-file.md.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import orjson

from garrison.analysis.compile import compile_program, compile_usable
from garrison.analysis.parsed_files import PARSED
from garrison.analysis.program import Program
from garrison.analysis.ruleset_reader import load_ruleset
from garrison.analysis.source import Source, SourceFile, Thresholds
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.core.errors import Diagnostic, RuleError, StoreError
from garrison.core.files import write_atomic
from garrison.core.garbage import gc_disabled
from garrison.core.log import ProgramAdapter

log = ProgramAdapter(__name__, "wazuh-analysisd")

FORM = 1
LAST_GOOD = "ruleset/last-good.json"
"""The path of the copy below `queue/`."""

MAX_COPY_BYTES = 512 << 20
"""The saved copy of the last valid ruleset."""

MAX_LOGGED = 50
"""Faults of one load in the log."""


class RulesetStore:
    """Compiles the ruleset. `fault` is empty while the ruleset on disk is in use.

    `faults` are the errors of the files one by one, `PATH:LINE: error: ...`, at most MAX_LOGGED.
    """

    def __init__(self, root: Path, copy: Path) -> None:
        self._root = root
        self._copy = copy
        self.fault = ""
        self.faults: tuple[str, ...] = ()

    def load(self, config: ManagerConfig) -> Program:
        """Compiles the configured files and copies them; `RuleError` when they are broken.

        It may run in a thread, because it changes only `fault` and `faults`.
        """
        source = self._source(config)
        try:
            with gc_disabled():
                program = compile_program(source, parsed=PARSED)
        except RuleError as error:
            self._log_errors(error)
            raise
        self.fault, self.faults = "", ()
        for warning in program.warnings[:MAX_LOGGED]:
            log.warning("%s", warning)
        if len(program.warnings) > MAX_LOGGED:
            log.warning("%d further warnings about the ruleset", len(program.warnings) - MAX_LOGGED)
        if program.moved_ids:
            log.info(
                "%d starter rules have another id, because your rules use theirs; see garrison check-rules",
                len(program.moved_ids),
            )
        self._save_last_good_copy(source)
        return program

    def first(self, config: ManagerConfig) -> Program:
        """The program for the start of a node, also when the files are broken."""
        try:
            return self.load(config)
        except RuleError:
            fault = self.fault
        source = self._source(config)
        copy = self._load_last_good_copy(source.thresholds)
        if copy is not None:
            try:
                program = compile_program(copy)
            except RuleError:
                log.error("The last good copy of the ruleset does not load any more")
            else:
                self.fault = f"{fault}; the last good copy of the ruleset is used until the error is fixed"
                log.error("%s", self.fault)
                return program
        rest = compile_usable(source)
        self.fault = (
            f"{fault}; rules and decoders of {_format_path_list(rest.left_out)} are left out until the "
            "error is fixed"
        )
        log.error("%s", self.fault)
        return rest.program

    def _source(self, config: ManagerConfig) -> Source:
        timeframe_s = config.internal.analysisd_default_timeframe_s
        return load_ruleset(config.ruleset, config.alerts, self._root, timeframe_s=timeframe_s)

    def _log_errors(self, error: RuleError) -> None:
        errors = [fault for fault in error.faults if not fault.is_warning]
        self.faults = tuple(str(diagnostic) for diagnostic in errors[:MAX_LOGGED])
        for line in self.faults:
            log.error("%s", line)
        self.fault = f"the ruleset is broken ({_summarize_errors(errors)})"

    # -- the last good copy

    def _save_last_good_copy(self, source: Source) -> None:
        content = orjson.dumps(_as_json(source))
        try:
            if self._copy.is_file() and self._copy.read_bytes() == content:
                return
            self._copy.parent.mkdir(mode=0o750, parents=True, exist_ok=True)
            write_atomic(self._copy, content)
        except (OSError, StoreError) as error:
            log.warning("This ruleset could not be copied for a later start: %s", error)

    def _load_last_good_copy(self, thresholds: Thresholds) -> Source | None:
        """The last good copy with the current thresholds; None when it cannot be read."""
        try:
            if self._copy.stat().st_size > MAX_COPY_BYTES:
                return None
            return _from_json(orjson.loads(self._copy.read_bytes()), thresholds)
        except FileNotFoundError:
            return None
        except (OSError, ValueError, TypeError, KeyError) as error:
            log.warning("The last good copy of the ruleset cannot be read: %s", error)
            return None


def is_last_good(home: Home, source: Source) -> bool:
    """True when this ruleset equals the last good copy, so that it need not be compiled to check it."""
    if any(not fault.is_warning for fault in source.faults):
        return False
    try:
        return (home.queue / LAST_GOOD).read_bytes() == orjson.dumps(_as_json(source))
    except OSError:
        return False


def _as_json(source: Source) -> dict[str, Any]:
    """The source as JSON. Each byte of a text becomes the character with its number, because any byte may occur."""

    def texts(files: tuple[SourceFile, ...]) -> list[list[str]]:
        return [[file.path, file.text.decode("latin-1")] for file in files]

    return {
        "form": FORM,
        "decoders": texts(source.decoders),
        "rules": texts(source.rules),
        "lists": {name: text.decode("latin-1") for name, text in source.lists.items()},
    }


def _from_json(value: Any, thresholds: Thresholds) -> Source:
    """The source from JSON; ValueError, TypeError or KeyError for other data."""
    if value["form"] != FORM:
        raise ValueError(f"of form {value['form']!r}")

    def files(pairs: Any) -> tuple[SourceFile, ...]:
        return tuple(SourceFile(path=str(path), text=str(text).encode("latin-1")) for path, text in pairs)

    return Source(
        decoders=files(value["decoders"]),
        rules=files(value["rules"]),
        lists={str(name): str(text).encode("latin-1") for name, text in value["lists"].items()},
        thresholds=thresholds,
    )


def _summarize_errors(errors: list[Diagnostic]) -> str:
    paths = list(dict.fromkeys(fault.path for fault in errors))
    count = f"{len(errors)} error{'s' if len(errors) > 1 else ''} in {_format_path_list(tuple(paths))}"
    return f"{count}; first: {errors[0]}" if errors else "no fault is known"


def _format_path_list(paths: tuple[str, ...]) -> str:
    more = f" and {len(paths) - 3} more" if len(paths) > 3 else ""
    return ", ".join(paths[:3]) + more
