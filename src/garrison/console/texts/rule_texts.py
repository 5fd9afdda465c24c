"""Finds a rule in the text of its file, and makes a copy that overwrites it. Pure.

Rule files are not valid XML (several roots, unescaped characters). The text is therefore searched, not parsed.
Source: docs/protocol/rules.md 1, 2.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from textwrap import dedent

_COMMENT = re.compile(r"<!--.*?-->", re.DOTALL)
_GROUP = re.compile(r"""<group\b[^>]*?\sname=["']([^"']*)["']""", re.IGNORECASE)
_VARIABLE = re.compile(r"""<var\s+name=["']([^"']+)["']\s*>(.*?)</var>""", re.IGNORECASE | re.DOTALL)
_NAME = re.compile(r"\$([^$.|,\s<(][^$.|,\s<]*)")
_OVERWRITE = re.compile(r"""\soverwrite=["'][^"']*["']""", re.IGNORECASE)


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleSource:
    """The text of a rule, its first line (from 1), its groups, and the variables of its file."""

    text: str
    line: int
    groups: str
    variables: Mapping[str, str]

    @property
    def shown(self) -> str:
        """The text without its common indentation."""
        first, end, rest = self.text.partition("\n")
        return first + end + dedent(rest)


def find_rule_source(file: str, rule: int) -> RuleSource | None:
    """Return the last rule with this id in the text of a file, or None."""
    plain = _COMMENT.sub(lambda found: re.sub(r"[^\n]", " ", found[0]), file)
    pattern = rf"""<rule\b(?=[^>]*?\sid=["']0*{rule}["'])[^>]*>.*?</rule\s*>"""
    every = list(re.finditer(pattern, plain, re.IGNORECASE | re.DOTALL))
    if not every:
        return None
    begin, end = every[-1].span()
    groups = _GROUP.findall(plain, 0, begin)
    return RuleSource(
        text=file[begin:end],
        line=file.count("\n", 0, begin) + 1,
        groups=groups[-1] if groups else "",
        variables={name.lower(): value for name, value in _VARIABLE.findall(plain, 0, begin)},
    )


def make_overwriting_copy(found: RuleSource) -> str:
    """Return a copy of the rule that overwrites the original, in its own group.

    The other file lacks the variables of this one, so the copy contains their values.
    """
    head, end, rest = found.text.partition(">")
    text = _NAME.sub(lambda name: found.variables.get(name[1].lower(), name[0]), rest)
    return (
        f'<group name="{found.groups}">\n  {_OVERWRITE.sub("", head)} overwrite="yes"{end}{text}\n</group>\n'
    )


def with_copy(file: str, copy: str) -> tuple[str, int]:
    """Return the file's text with the copy at its end, and the first line of the copy."""
    before = f"{file.rstrip()}\n\n" if file.strip() else ""
    return before + copy, before.count("\n") + 1
