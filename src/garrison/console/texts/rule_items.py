"""Parents, children, conditions and standards of rules in the API's list. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

OWN_FOLDERS = "etc/"
"""Files below this folder are custom. All others belong to the ruleset and cannot be changed."""

COMPLIANCE = {
    "pci_dss": "PCI DSS",
    "gdpr": "GDPR",
    "hipaa": "HIPAA",
    "nist_800_53": "NIST 800-53",
    "tsc": "TSC",
    "gpg13": "GPG 13",
}
_PARENTS = ("if_sid", "if_matched_sid")

Item = Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class ShownOption:
    """One option of a rule with its text and its attributes."""

    name: str
    text: str
    more: str = ""


def is_custom_rule(item: Item) -> bool:
    """Return True for rules in custom files."""
    return str(item["relative_dirname"]).startswith(OWN_FOLDERS)


def find_effective_rule(items: Sequence[Item]) -> Item:
    """Return the active rule among those with one id: the last that overwrites, else the first."""
    loaded = [item for item in items if item["status"] == "enabled"] or items
    return next(
        (item for item in reversed(loaded) if item["details"].get("overwrite", "").lower() == "yes"),
        loaded[0],
    )


def parents_of(item: Item) -> list[int]:
    """Return the ids of the parent rules."""
    texts = [text for name in _PARENTS for text in _extract_texts(item["details"].get(name))]
    return list(dict.fromkeys(int(number) for text in texts for number in re.findall(r"[0-9]{1,9}", text)))


def children_of(items: Iterable[Item], rule: int) -> list[Item]:
    """Return the child rules of `rule`."""
    return [item for item in items if rule in parents_of(item)]


def conditions_of(item: Item) -> list[ShownOption]:
    """Return all options of a rule in their order."""
    return [
        condition
        for name, value in item["details"].items()
        for option_value in (value if isinstance(value, list) else [value])
        for condition in _format_conditions(name, option_value)
    ]


def compliance_of(item: Item) -> list[tuple[str, str, list[str]]]:
    """Return the rule's compliance standards as (name in the API, shown name, values)."""
    return [(name, shown, item[name]) for name, shown in COMPLIANCE.items() if item.get(name)]


def _format_conditions(name: str, value: Any) -> Iterator[ShownOption]:
    if isinstance(value, Mapping):
        more = " ".join(f'{key}="{text}"' for key, text in value.items() if key != "pattern")
        yield ShownOption(name=name, text=str(value.get("pattern", "")), more=more)
    else:
        yield ShownOption(name=name, text=str(value))


def _extract_texts(value: Any) -> list[str]:
    if value is None:
        return []
    if isinstance(value, list):
        return [text for element in value for text in _extract_texts(element)]
    return [str(value.get("pattern", "")) if isinstance(value, Mapping) else str(value)]
