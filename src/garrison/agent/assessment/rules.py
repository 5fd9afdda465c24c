r"""The rule language of assessment policies. Pure.

    f:/etc/a,/etc/b                                    one of the files exists
    not f:$sshd -> !r:^# && r:PermitRootLogin\s+yes    no line fits all terms
    d:/etc/sudoers.d -> r:\.+ -> r:NOPASSWD            a line in a file of that name, at any depth
    c:sshd -T -> n:^maxauthtries (\d+) compare <= 4    a line of the program's output
    p:auditd                                           a process of that name runs

A term without `r:` or `n:` equals the whole line, in any letter case. Expressions are OS_Regex, or PCRE2 with
`regex_type: pcre2`. Source: the behavior of stock 4.x agents.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass

import pcre2

from garrison.config.sections.log_pattern import MAX_STEPS
from garrison.core import osregex

MAX_LINE_BYTES = 65_536
"""The longest line that is searched. A longer one leaves its rule undecided, unless another line fits."""

MAX_TARGET_CHARS = 8192
"""A target with its variables."""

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
    """A rule is neither true nor false; the message is the reason that the check reports."""


@dataclass(frozen=True, slots=True)
class PolicyRule:
    """One rule. `kind` is a key of TARGET_MEMBERS. `file_name` selects files in a folder; `pattern` tests lines."""

    kind: str
    target: str
    file_name: str
    pattern: str
    is_negated: bool


def parse_rule(text: str, variables: Mapping[str, str]) -> PolicyRule:
    """The rule, with `variables` replaced in its target. Raises `UndecidedRule`."""
    if (found := _RULE.fullmatch(text)) is None or "\0" in text:
        raise UndecidedRule(f"Invalid rule '{text}': expected f:, d:, c: or p: and a target")
    target, _, pattern = found[3].partition(" -> ")
    for name in sorted(variables, key=len, reverse=True):
        if (
            len(target) + target.count(name) * len(variables[name]) > MAX_TARGET_CHARS
            or "\0" in variables[name]
        ):
            raise UndecidedRule(f"The variable {name} is too long or holds a NUL")
        target = target.replace(name, variables[name])
    file_name, _, pattern = pattern.partition(" -> ") if found[2] == "d" else ("", "", pattern)
    return PolicyRule(found[2], target, file_name, pattern, bool(found[1]))


def command_words(command: str) -> tuple[str, ...]:
    """The program and its arguments. Only blanks, double quotes and backslashes have a meaning; there is no shell."""
    words = re.findall(r'(?:\\.|"(?:\\.|[^"\\])*+"?|[^ "\\])++', command, re.DOTALL)
    return tuple(re.sub(r'\\(.)|"', r"\1", word, flags=re.DOTALL) for word in words)


def has_line(lines: Iterable[bytes], pattern: str, *, is_pcre2: bool = False) -> bool:
    """True when one line fits all terms of `pattern`. Raises `UndecidedRule` for an invalid or slow expression."""
    try:
        terms = [
            (each.startswith("!"), _term(each.removeprefix("!"), is_pcre2)) for each in pattern.split(" && ")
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


def _term(text: str, is_pcre2: bool) -> LineTest:
    if text[:2].lower() == "r:":
        search = _searcher(text[2:].encode(), is_pcre2)
        return lambda line: search(line) is not None
    if text[:2].lower() != "n:":
        return lambda line: line.lower() == text.encode().lower()
    if (parts := _COMPARISON.fullmatch(text[2:])) is None:
        raise UndecidedRule(f"Invalid term '{text}': expected an ending such as 'compare <= 4'")
    search, compare, bound = _searcher(parts[1].encode(), is_pcre2), _OPERATORS[parts[2]], int(parts[3])

    def test(line: bytes) -> bool:
        if (captures := search(line)) is None:
            return False
        if (number := re.match(rb"\s*[-+]?\d+", captures[0] if captures else b"")) is None:
            raise UndecidedRule(f"The term '{text}' captures no number")
        return bool(compare(int(number[0]), bound))

    return test


def _searcher(source: bytes, is_pcre2: bool) -> Callable[[bytes], tuple[bytes, ...] | None]:
    """A function that returns the captures in a line; None without a match."""
    if is_pcre2:
        compiled = pcre2.compile(b"(*LIMIT_MATCH=%d)" % MAX_STEPS + source, jit=False)
        return lambda line: tuple(found.groups(b"")) if (found := compiled.search(line)) else None
    alternatives = osregex.parse(source)

    def search(line: bytes) -> tuple[bytes, ...] | None:
        walks = (osregex.walk(each, line.lower(), captures=each.groups > 0) for each in alternatives)
        return next((osregex.captures_of(line, each[1]) for each in walks if each is not None), None)

    return search
