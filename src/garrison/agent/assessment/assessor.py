"""Evaluates the checks of an SCA policy on this host.

A rule is true, false or undecided. One false rule fails `all`; one true rule passes `any` and fails `none`. Without
such a rule, an undecided one makes the check "not applicable". A missing file has no content to test, so it is undecided.
"""

from __future__ import annotations

import asyncio
import operator
import os
import re
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import TypeVar

import pcre2
import psutil

from garrison.agent.assessment.policy import PolicyFile, PolicyRequirements
from garrison.agent.assessment.report import AssessedCheck
from garrison.agent.sources.command_source import run_pipeline
from garrison.agent.sources.shared import CommandStage
from garrison.agent.states.table import escape_invalid_utf8
from garrison.agent.states.untrusted_files import read_regular_file
from garrison.config.agent_conf import matches_pattern
from garrison.config.sections.log_pattern import MAX_STEPS
from garrison.core import osregex

T = TypeVar("T")

MAX_RULE_S = 10.0
"""Time limit for searching the files and lines of one SCA rule."""


# The rule language of assessment policies.
#
#     f:/etc/a,/etc/b                                    one of the files exists
#     not f:$sshd -> !r:^# && r:PermitRootLogin\s+yes    no line matches all terms
#     d:/etc/sudoers.d -> r:\.+ -> r:NOPASSWD            a line in a file of that name, at any depth
#     c:sshd -T -> n:^maxauthtries (\d+) compare <= 4    a line of the program's output
#     p:auditd                                           a process of that name runs
#
# A term without `r:` or `n:` equals the whole line, in any letter case. Expressions are OS_Regex, or PCRE2 with
# `regex_type: pcre2`. Source: the behavior of stock 4.x agents.

MAX_LINE_BYTES = 65_536
"""Maximum length of a searched line. A longer line leaves its rule undecided, unless another line matches."""

MAX_TARGET_CHARS = 8192
"""Maximum length of a rule's target after its variables are expanded."""

TARGET_MEMBERS = {"f": "file", "d": "directory", "c": "command", "p": "process", "r": "registry"}

_RULE = re.compile(r"(not |NOT )?([fdcpr]):(.+)", re.DOTALL)
_COMPARISON = re.compile(r"(.*?) compare +(<=|>=|==|!=|<|>) *(\d{1,18}).*", re.DOTALL)
_OPERATORS = {
    "<": operator.lt,
    "<=": operator.le,
    "==": operator.eq,
    "!=": operator.ne,
    ">=": operator.ge,
    ">": operator.gt,
}

LineTest = Callable[[bytes], bool]


class UndecidedRule(Exception):
    """An SCA rule could not be evaluated to true or false. The message is the reason that the check reports."""


@dataclass(frozen=True, slots=True)
class PolicyRule:
    """One parsed SCA rule. `kind` is the letter of the target type, such as `f` for a file or `c` for a command.

    `file_name` selects the files in a target directory. `pattern` is matched against the lines of the target.
    """

    kind: str
    target: str
    file_name: str
    pattern: str
    is_negated: bool


def parse_rule(text: str, variables: Mapping[str, str]) -> PolicyRule:
    """Parse an SCA rule and expand `variables` in its target. Raises `UndecidedRule` if the rule is invalid."""
    if (match := _RULE.fullmatch(text)) is None or "\0" in text:
        raise UndecidedRule(f"Invalid rule '{text}': expected f:, d:, c: or p: and a target")
    target, _, pattern = match[3].partition(" -> ")
    for name in sorted(variables, key=len, reverse=True):
        if (
            len(target) + target.count(name) * len(variables[name]) > MAX_TARGET_CHARS
            or "\0" in variables[name]
        ):
            raise UndecidedRule(f"The variable {name} is too long or holds a NUL")
        target = target.replace(name, variables[name])
    file_name, _, pattern = pattern.partition(" -> ") if match[2] == "d" else ("", "", pattern)
    return PolicyRule(match[2], target, file_name, pattern, bool(match[1]))


def split_command(command: str) -> tuple[str, ...]:
    """Split a command line into the program and its arguments.

    Only blanks, double quotes and backslashes are special; no shell is used.
    """
    words = re.findall(r'(?:\\.|"(?:\\.|[^"\\])*+"?|[^ "\\])++', command, re.DOTALL)
    return tuple(re.sub(r'\\(.)|"', r"\1", word, flags=re.DOTALL) for word in words)


def has_matching_line(lines: Iterable[bytes], pattern: str, *, is_pcre2: bool = False) -> bool:
    """Return True if any line matches all terms of `pattern`.

    Raises `UndecidedRule` for an invalid or slow expression.
    """
    try:
        terms = [
            (term_text.startswith("!"), _compile_pattern_term(term_text.removeprefix("!"), is_pcre2))
            for term_text in pattern.split(" && ")
        ]
        has_long_line = False
        for line in lines:
            if len(line) > MAX_LINE_BYTES:
                has_long_line = True
            elif all(test(line) != negated for negated, test in terms):
                return True
    except (osregex.BadOsRegex, osregex.SearchGivenUp, pcre2.LibraryError) as error:
        raise UndecidedRule(
            f"The pattern '{pattern}' cannot be used: {str(error) or 'it takes too long'}"
        ) from error
    if has_long_line:
        raise UndecidedRule(f"A line is longer than {MAX_LINE_BYTES} bytes and was not searched")
    return False


def _compile_pattern_term(text: str, is_pcre2: bool) -> LineTest:
    if text[:2].lower() == "r:":
        search = _compile_regex_search(text[2:].encode(), is_pcre2)
        return lambda line: search(line) is not None
    if text[:2].lower() != "n:":
        return lambda line: line.lower() == text.encode().lower()
    if (parts := _COMPARISON.fullmatch(text[2:])) is None:
        raise UndecidedRule(f"Invalid term '{text}': expected an ending such as 'compare <= 4'")
    search, compare, bound = (
        _compile_regex_search(parts[1].encode(), is_pcre2),
        _OPERATORS[parts[2]],
        int(parts[3]),
    )

    def matches_comparison(line: bytes) -> bool:
        if (captures := search(line)) is None:
            return False
        if (number := re.match(rb"\s*[-+]?\d+", captures[0] if captures else b"")) is None:
            raise UndecidedRule(f"The term '{text}' captures no number")
        return bool(compare(int(number[0]), bound))

    return matches_comparison


def _compile_regex_search(expression: bytes, is_pcre2: bool) -> Callable[[bytes], tuple[bytes, ...] | None]:
    """Compile a regex into a function that returns a line's captures, or None if the line does not match."""
    if is_pcre2:
        compiled = pcre2.compile(b"(*LIMIT_MATCH=%d)" % MAX_STEPS + expression, jit=False)
        return lambda line: tuple(match.groups(b"")) if (match := compiled.search(line)) else None
    alternatives = osregex.parse(expression)

    def search(line: bytes) -> tuple[bytes, ...] | None:
        walks = (
            osregex.match_alternative(alternative, line.lower(), captures=alternative.groups > 0)
            for alternative in alternatives
        )
        return next(
            (osregex.extract_captures(line, walked[1]) for walked in walks if walked is not None), None
        )

    return search


class PolicyAssessor:
    """Evaluates the checks of one SCA policy on this host during one scan."""

    def __init__(self, file: PolicyFile, *, may_run_commands: bool, timeout_s: float) -> None:
        self._file = file
        self._may_run_commands = may_run_commands
        self._timeout_s = timeout_s

    async def evaluate_check(self, sca_check: PolicyRequirements) -> AssessedCheck:
        """Evaluate an SCA check, or a policy's requirements, and return the result.

        Evaluation stops at the first rule that decides the result.
        """
        condition, reason = sca_check.condition.removesuffix(" required"), ""
        is_pcre2 = (sca_check.regex_type or self._file.policy.regex_type).lower() == "pcre2"
        targets: dict[str, list[str]] = {}
        for text in sca_check.rules:
            await asyncio.sleep(0)  # refused rules wait for nothing, and must not stop the agent's other work
            try:
                rule = parse_rule(text, self._file.variables or {})
                targets.setdefault(TARGET_MEMBERS[rule.kind], []).append(rule.target)
                output = await self._run_command(rule.target) if rule.kind == "c" else b""
                is_true = (
                    await asyncio.to_thread(_RuleSearch(rule, is_pcre2).target_matches_rule, output)
                    != rule.is_negated
                )
            except UndecidedRule as error:
                reason = reason or escape_invalid_utf8(str(error))[:1000]
                continue
            if is_true != (condition == "all"):
                return AssessedCheck("passed" if condition == "any" else "failed", targets)
        return AssessedCheck("" if reason else "failed" if condition == "any" else "passed", targets, reason)

    async def _run_command(self, command: str) -> bytes:
        if not self._may_run_commands:
            raise UndecidedRule(
                f"The command '{command}' came from a manager, and this agent lacks sca.remote_commands=1"
            )
        stage = CommandStage(split_command(command) or ("",), joins_errors=True)
        try:
            output, status = await run_pipeline([stage], self._timeout_s)
        except OSError as error:
            raise UndecidedRule(f"Could not run '{command}': {error.strerror}") from error
        if status is None:
            raise UndecidedRule(f"The command '{command}' took too long or printed too much")
        return output


class _RuleSearch:
    """Runs the blocking search of one SCA rule through files, processes or command output, with a time limit."""

    def __init__(self, rule: PolicyRule, is_pcre2: bool) -> None:
        self._rule = rule
        self._is_pcre2 = is_pcre2
        self._deadline = time.monotonic() + MAX_RULE_S

    def target_matches_rule(self, command_output: bytes) -> bool:
        rule = self._rule
        if rule.kind == "c":
            return not rule.pattern or self._has_matching_line(command_output.splitlines(), rule.pattern)
        if rule.kind == "p":
            names = (os.fsencode(process.info["name"] or "") for process in psutil.process_iter(["name"]))
            return self._has_matching_line(names, rule.target)
        if rule.kind == "r":
            raise UndecidedRule("This host has no Windows registry")
        paths = map(Path, filter(None, rule.target.split(",")))
        return self._any_path_matches(
            paths, self._file_matches_rule if rule.kind == "f" else self._folder_matches_rule
        )

    def _iter_or_raise_on_timeout(self, items: Iterable[T]) -> Iterator[T]:
        for item in items:
            if time.monotonic() > self._deadline:
                raise UndecidedRule(f"The search in '{self._rule.target}' took too long")
            yield item

    def _has_matching_line(self, lines: Iterable[bytes], pattern: str) -> bool:
        return has_matching_line(self._iter_or_raise_on_timeout(lines), pattern, is_pcre2=self._is_pcre2)

    def _any_path_matches(self, paths: Iterable[Path], predicate: Callable[[Path], bool]) -> bool:
        """Return True if any path satisfies `predicate`.

        If none does and some path could not be checked, raise `UndecidedRule`.
        """
        reason = ""
        for path in self._iter_or_raise_on_timeout(paths):
            try:
                if predicate(path):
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

    def _file_matches_rule(self, path: Path) -> bool:
        if self._rule.pattern:
            return self._has_matching_line(read_regular_file(path).splitlines(), self._rule.pattern)
        if path.exists() and not path.is_file():
            raise UndecidedRule(f"'{path}' is not a regular file")
        return path.exists()

    def _folder_matches_rule(self, folder: Path) -> bool:
        return (
            self._any_path_matches(sorted(folder.iterdir()), self._directory_entry_matches_rule)
            if self._rule.file_name
            else folder.is_dir()
        )

    def _directory_entry_matches_rule(self, path: Path) -> bool:
        if path.is_dir() and not path.is_symlink():
            return self._folder_matches_rule(path)
        name_pattern = self._rule.file_name
        is_named = (
            has_matching_line([os.fsencode(path.name)], name_pattern)
            if name_pattern[:2] == "r:"
            else matches_pattern(name_pattern, path.name)
        )
        return is_named and self._file_matches_rule(path)
