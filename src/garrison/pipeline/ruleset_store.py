"""Loads the ruleset of a node, and keeps a copy of the last good one.

Each ruleset that loads is copied to `queue/ruleset/last-good.json`. When a file breaks while the node runs, the
loaded ruleset stays in use. When a node starts with a broken file, it uses the last good copy. Without a copy it uses
the files that are not broken. In each case `error_summary` names the broken file, and the node's health shows it. See
docs/decisions/010-a-broken-rule-file.md.
"""

from __future__ import annotations

from pathlib import Path
from typing import Any

import orjson

from garrison.analysis.compile import compile_program, compile_skipping_broken_files
from garrison.analysis.program import Program
from garrison.analysis.ruleset_reader import load_ruleset
from garrison.analysis.source import Source, SourceFile, Thresholds
from garrison.analysis.tables import load_into_core
from garrison.config.home import Home
from garrison.config.model import ManagerConfig
from garrison.core.allocator import release_free_memory
from garrison.core.errors import Diagnostic, RuleError, StoreError
from garrison.core.files import write_atomic
from garrison.core.garbage import gc_disabled
from garrison.core.log import ProgramAdapter, join_first

log = ProgramAdapter(__name__, "wazuh-analysisd")

COPY_FORMAT = 1
LAST_GOOD_PATH = "ruleset/last-good.json"
"""The path, relative to `queue/`, of the copy of the last valid ruleset."""

MAX_COPY_BYTES = 512 << 20
"""Maximum size of the saved copy of the last valid ruleset. A larger copy is ignored."""

MAX_LOGGED = 50
"""Maximum number of errors or warnings that are logged for one load of the ruleset."""


class RulesetStore:
    """Compiles the configured ruleset, and stores a copy of the last valid one.

    `error_summary` is empty while the ruleset on disk is in use.

    `errors` lists up to MAX_LOGGED errors of the ruleset's files, each as `PATH:LINE: error: ...`.
    """

    def __init__(self, root: Path, copy: Path) -> None:
        self._root = root
        self._copy = copy
        self.error_summary = ""
        self.errors: tuple[str, ...] = ()
        self.source = Source()
        """The files of the last ruleset that loaded from disk without an error."""

    def load(self, config: ManagerConfig) -> Program:
        """Compile the configured ruleset, and save it as the last good copy.

        Raises `RuleError` if its files have errors.

        It may run in a thread, because it changes only this object's attributes.
        """
        source = self._read_ruleset_files(config)
        try:
            with gc_disabled():
                program = compile_program(source)
                load_into_core(program)  # here, so that a reload does not pause the event loop
        except RuleError as error:
            self._record_and_log_errors(error)
            raise
        self.error_summary, self.errors, self.source = "", (), source
        for warning in program.warnings[:MAX_LOGGED]:
            log.warning("%s", warning)
        if len(program.warnings) > MAX_LOGGED:
            log.warning("%d further warnings about the ruleset", len(program.warnings) - MAX_LOGGED)
        for notice in program.describe_new_matches():
            log.info("%s", notice)
        if program.moved_ids:
            log.info(
                "%d starter rules have another id, because your rules use theirs; see garrison check-rules",
                len(program.moved_ids),
            )
        self._save_last_good_copy(source)
        release_free_memory()
        return program

    def load_with_fallback(self, config: ManagerConfig) -> Program:
        """Compile the ruleset at the node's start.

        If its files have errors, use the last good copy, or else only the valid files.
        """
        try:
            return self.load(config)
        except RuleError:
            summary = self.error_summary
        source = self._read_ruleset_files(config)
        copy = self._load_last_good_copy(source.thresholds)
        if copy is not None:
            try:
                program = compile_program(copy)
            except RuleError:
                log.error("The last good copy of the ruleset does not load any more")
            else:
                self.error_summary = (
                    f"{summary}; the last good copy of the ruleset is used until the error is fixed"
                )
                log.error("%s", self.error_summary)
                return program
        rest = compile_skipping_broken_files(source)
        self.error_summary = (
            f"{summary}; rules and decoders of {join_first(rest.left_out, 3)} are left out until the "
            "error is fixed"
        )
        log.error("%s", self.error_summary)
        return rest.program

    def _read_ruleset_files(self, config: ManagerConfig) -> Source:
        timeframe_s = config.internal.analysisd_default_timeframe_s
        return load_ruleset(config.ruleset, config.alerts, self._root, timeframe_s=timeframe_s)

    def _record_and_log_errors(self, error: RuleError) -> None:
        errors = [fault for fault in error.faults if not fault.is_warning]
        self.errors = tuple(str(diagnostic) for diagnostic in errors[:MAX_LOGGED])
        for line in self.errors:
            log.error("%s", line)
        self.error_summary = f"the ruleset is broken ({_summarize_errors(errors)})"

    # -- the last good copy

    def _save_last_good_copy(self, source: Source) -> None:
        content = orjson.dumps(_ruleset_source_to_json(source))
        try:
            if not (self._copy.is_file() and self._copy.read_bytes() == content):
                self._copy.parent.mkdir(mode=0o750, parents=True, exist_ok=True)
                write_atomic(self._copy, content)
        except (OSError, StoreError) as error:
            log.warning("This ruleset could not be copied for a later start: %s", error)

    def _load_last_good_copy(self, thresholds: Thresholds) -> Source | None:
        """Read the saved copy of the last valid ruleset, and combine it with the current alert `thresholds`.

        Return None if the copy is missing, too large or damaged.
        """
        try:
            if self._copy.stat().st_size > MAX_COPY_BYTES:
                return None
            return _ruleset_source_from_json(orjson.loads(self._copy.read_bytes()), thresholds)
        except FileNotFoundError:
            return None
        except (OSError, ValueError, TypeError, KeyError) as error:
            log.warning("The last good copy of the ruleset cannot be read: %s", error)
            return None


def matches_last_good_copy(home: Home, source: Source) -> bool:
    """Return True if the ruleset `source` equals the saved copy of the last valid ruleset.

    Such a ruleset need not be compiled for validation.
    """
    if any(not diagnostic.is_warning for diagnostic in source.faults):
        return False
    try:
        return (home.queue / LAST_GOOD_PATH).read_bytes() == orjson.dumps(_ruleset_source_to_json(source))
    except OSError:
        return False


def _ruleset_source_to_json(source: Source) -> dict[str, Any]:
    """Convert a ruleset's source files to a JSON object. Bytes are decoded as Latin-1, because any byte may occur."""

    def encode_files(files: tuple[SourceFile, ...]) -> list[list[str]]:
        return [[file.path, file.text.decode("latin-1")] for file in files]

    return {
        "form": COPY_FORMAT,
        "decoders": encode_files(source.decoders),
        "rules": encode_files(source.rules),
        "lists": {name: text.decode("latin-1") for name, text in source.lists.items()},
    }


def _ruleset_source_from_json(value: Any, thresholds: Thresholds) -> Source:
    """Rebuild a ruleset's source files from the JSON object that `_ruleset_source_to_json` returned.

    Raises ValueError, TypeError or KeyError for invalid data.
    """
    if value["form"] != COPY_FORMAT:
        raise ValueError(f"of form {value['form']!r}")

    def decode_files(pairs: Any) -> tuple[SourceFile, ...]:
        return tuple(SourceFile(path=str(path), text=str(text).encode("latin-1")) for path, text in pairs)

    return Source(
        decoders=decode_files(value["decoders"]),
        rules=decode_files(value["rules"]),
        lists={str(name): str(text).encode("latin-1") for name, text in value["lists"].items()},
        thresholds=thresholds,
    )


def _summarize_errors(errors: list[Diagnostic]) -> str:
    paths = list(dict.fromkeys(diagnostic.path for diagnostic in errors))
    count = f"{len(errors)} error{'s' if len(errors) > 1 else ''} in {join_first(tuple(paths), 3)}"
    return f"{count}; first: {errors[0]}" if errors else "no fault is known"
