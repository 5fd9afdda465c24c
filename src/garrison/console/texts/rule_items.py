"""Parents, children, conditions and standards of rules in the API's list. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

CUSTOM_FOLDER_PREFIX = "etc/"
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


def is_custom_rule(rule: Item) -> bool:
    """Return True if the rule comes from a user's file below `etc/`, not from the bundled ruleset."""
    return str(rule["relative_dirname"]).startswith(CUSTOM_FOLDER_PREFIX)


def find_effective_rule(definitions: Sequence[Item]) -> Item:
    """Return the definition that is in effect among several rules with the same ID.

    The last definition with `overwrite="yes"` wins. If there is none, the first definition wins.
    """
    loaded = [item for item in definitions if item["status"] == "enabled"] or definitions
    return next(
        (item for item in reversed(loaded) if item["details"].get("overwrite", "").lower() == "yes"),
        loaded[0],
    )


def list_parent_ids(rule: Item) -> list[int]:
    """Return the IDs of the parent rules that a rule names in `if_sid` and `if_matched_sid`."""
    texts = [text for name in _PARENTS for text in _extract_option_texts(rule["details"].get(name))]
    return list(dict.fromkeys(int(number) for text in texts for number in re.findall(r"[0-9]{1,9}", text)))


def list_child_rules(rules: Iterable[Item], parent_id: int) -> list[Item]:
    """Return those of `rules` that name `parent_id` in `if_sid` or `if_matched_sid`."""
    return [candidate for candidate in rules if parent_id in list_parent_ids(candidate)]


def list_rule_conditions(rule: Item) -> list[ShownOption]:
    """Return the XML options of a rule, such as `match` and `if_sid`, in their original order for display."""
    return [
        condition
        for name, value in rule["details"].items()
        for option_value in (value if isinstance(value, list) else [value])
        for condition in _format_rule_option(name, option_value)
    ]


def list_compliance_tags(rule: Item) -> list[tuple[str, str, list[str]]]:
    """Return an (API field name, display name, tags) tuple for each compliance standard for which the rule has tags."""
    return [(name, shown, rule[name]) for name, shown in COMPLIANCE.items() if rule.get(name)]


def _format_rule_option(name: str, value: Any) -> Iterator[ShownOption]:
    if isinstance(value, Mapping):
        attributes = " ".join(f'{key}="{text}"' for key, text in value.items() if key != "pattern")
        yield ShownOption(name=name, text=str(value.get("pattern", "")), more=attributes)
    else:
        yield ShownOption(name=name, text=str(value))


def _extract_option_texts(option_value: Any) -> list[str]:
    if option_value is None:
        return []
    if isinstance(option_value, list):
        return [text for element in option_value for text in _extract_option_texts(element)]
    return [str(option_value.get("pattern", "")) if isinstance(option_value, Mapping) else str(option_value)]
