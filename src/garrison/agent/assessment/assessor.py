"""Evaluates the checks of a policy on this host.

A rule is true, false or undecided. One false rule fails `all`; one true rule passes `any` and fails `none`. Without
such a rule, an undecided one makes the check "not applicable". A missing file has no content to test, so it is undecided.
"""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path
from typing import TypeVar

import psutil

from garrison.agent.assessment.policy import PolicyFile, PolicyRequirements
from garrison.agent.assessment.report import AssessedCheck
from garrison.agent.assessment.rules import (
    TARGET_MEMBERS,
    PolicyRule,
    UndecidedRule,
    command_words,
    has_line,
    parse_rule,
)
from garrison.agent.sources.command_source import run_pipeline
from garrison.agent.sources.shared import CommandStage
from garrison.agent.states.table import valid_text
from garrison.agent.states.untrusted_files import read_regular
from garrison.config.agent_conf import matches

T = TypeVar("T")

MAX_RULE_S = 10.0
"""Time for the files and lines of one rule."""


class PolicyAssessor:
    """One scan of one policy."""

    def __init__(self, file: PolicyFile, *, may_run_commands: bool, timeout_s: float) -> None:
        self._file = file
        self._may_run_commands = may_run_commands
        self._timeout_s = timeout_s

    async def assess(self, check: PolicyRequirements) -> AssessedCheck:
        """The result of a check or of the requirements. Rules after the deciding one are not evaluated."""
        condition, reason = check.condition.removesuffix(" required"), ""
        is_pcre2 = (check.regex_type or self._file.policy.regex_type).lower() == "pcre2"
        targets: dict[str, list[str]] = {}
        for text in check.rules:
            await asyncio.sleep(0)  # refused rules wait for nothing, and must not stop the agent's other work
            try:
                rule = parse_rule(text, self._file.variables or {})
                targets.setdefault(TARGET_MEMBERS[rule.kind], []).append(rule.target)
                output = await self._output(rule.target) if rule.kind == "c" else b""
                is_true = (
                    await asyncio.to_thread(_RuleSearch(rule, is_pcre2).finds, output) != rule.is_negated
                )
            except UndecidedRule as error:
                reason = reason or valid_text(str(error))[:1000]
                continue
            if is_true != (condition == "all"):
                return AssessedCheck("passed" if condition == "any" else "failed", targets)
        return AssessedCheck("" if reason else "failed" if condition == "any" else "passed", targets, reason)

    async def _output(self, command: str) -> bytes:
        if not self._may_run_commands:
            raise UndecidedRule(
                f"The command '{command}' came from a manager, and this agent lacks sca.remote_commands=1"
            )
        stage = CommandStage(command_words(command) or ("",), joins_errors=True)
        try:
            output, status = await run_pipeline([stage], self._timeout_s)
        except OSError as error:
            raise UndecidedRule(f"Could not run '{command}': {error.strerror}") from error
        if status is None:
            raise UndecidedRule(f"The command '{command}' took too long or printed too much")
        return output


class _RuleSearch:
    """The blocking part of one rule."""

    def __init__(self, rule: PolicyRule, is_pcre2: bool) -> None:
        self._rule = rule
        self._is_pcre2 = is_pcre2
        self._ends = time.monotonic() + MAX_RULE_S

    def finds(self, output: bytes) -> bool:
        rule = self._rule
        if rule.kind == "c":
            return not rule.pattern or self._has_line(output.splitlines(), rule.pattern)
        if rule.kind == "p":
            names = (os.fsencode(each.info["name"] or "") for each in psutil.process_iter(["name"]))
            return self._has_line(names, rule.target)
        if rule.kind == "r":
            raise UndecidedRule("This host has no Windows registry")
        paths = map(Path, filter(None, rule.target.split(",")))
        return self._any(paths, self._file_fits if rule.kind == "f" else self._folder_fits)

    def _in_time(self, items: Iterable[T]) -> Iterator[T]:
        for item in items:
            if time.monotonic() > self._ends:
                raise UndecidedRule(f"The search in '{self._rule.target}' took too long")
            yield item

    def _has_line(self, lines: Iterable[bytes], pattern: str) -> bool:
        return has_line(self._in_time(lines), pattern, is_pcre2=self._is_pcre2)

    def _any(self, paths: Iterable[Path], fits: Callable[[Path], bool]) -> bool:
        """True when one path fits, even if others are undecided."""
        reason = ""
        for path in self._in_time(paths):
            try:
                if fits(path):
                    return True
            except FileNotFoundError:
                reason = reason or f"Could not open file '{path}'"
            except OSError as error:
                reason = reason or f"Could not open '{path}': {error.strerror}"
            except RecursionError:
                reason = reason or f"The folders in '{self._rule.target}' are nested too deeply"
            except UndecidedRule as error:
                reason = reason or str(error)
        if reason:
            raise UndecidedRule(reason)
        return False

    def _file_fits(self, path: Path) -> bool:
        if self._rule.pattern:
            return self._has_line(read_regular(path).splitlines(), self._rule.pattern)
        if path.exists() and not path.is_file():
            raise UndecidedRule(f"'{path}' is not a regular file")
        return path.exists()

    def _folder_fits(self, folder: Path) -> bool:
        return (
            self._any(sorted(folder.iterdir()), self._entry_fits) if self._rule.file_name else folder.is_dir()
        )

    def _entry_fits(self, path: Path) -> bool:
        if path.is_dir() and not path.is_symlink():
            return self._folder_fits(path)
        wanted = self._rule.file_name
        is_named = (
            has_line([os.fsencode(path.name)], wanted) if wanted[:2] == "r:" else matches(wanted, path.name)
        )
        return is_named and self._file_fits(path)
