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
        """The rule's XML without its common indentation, for display."""
        first, end, rest = self.text.partition("\n")
        return first + end + dedent(rest)


def find_rule_source(file_text: str, rule_id: int) -> RuleSource | None:
    """Return the XML source and line number of the last rule with this ID in a rule file, or None if there is no such
    rule.
    """
    plain = _COMMENT.sub(lambda comment: re.sub(r"[^\n]", " ", comment[0]), file_text)
    pattern = rf"""<rule\b(?=[^>]*?\sid=["']0*{rule_id}["'])[^>]*>.*?</rule\s*>"""
    matches = list(re.finditer(pattern, plain, re.IGNORECASE | re.DOTALL))
    if not matches:
        return None
    begin, end = matches[-1].span()
    groups = _GROUP.findall(plain, 0, begin)
    return RuleSource(
        text=file_text[begin:end],
        line=file_text.count("\n", 0, begin) + 1,
        groups=groups[-1] if groups else "",
        variables={name.lower(): value for name, value in _VARIABLE.findall(plain, 0, begin)},
    )


def build_overwrite_rule_xml(source: RuleSource) -> str:
    """Return a copy of the rule's XML with `overwrite="yes"`, wrapped in its own `<group>`.

    Variables are expanded, because the destination file does not define them.
    """
    head, end, rest = source.text.partition(">")
    text = _NAME.sub(lambda name: source.variables.get(name[1].lower(), name[0]), rest)
    return (
        f'<group name="{source.groups}">\n  {_OVERWRITE.sub("", head)} overwrite="yes"{end}{text}\n</group>\n'
    )


def append_rule_text(file_text: str, rule_text: str) -> tuple[str, int]:
    """Append a rule's XML to the text of a rule file. Return the new text and the line number where the rule starts."""
    before = f"{file_text.rstrip()}\n\n" if file_text.strip() else ""
    return before + rule_text, before.count("\n") + 1
