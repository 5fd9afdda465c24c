"""The JSON objects of rules, decoders and lists, read from their files. Pure.

Source: docs/protocol/http-api.md 2.6.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Any

import msgspec

from garrison.analysis.rules.cdb import read_list
from garrison.analysis.sigma.model import decode_set
from garrison.analysis.source import SourceFile
from garrison.analysis.starter import is_starter, moved_ids
from garrison.analysis.syntax import RuleElementNode, read_elements
from garrison.core.errors import RuleError

Item = dict[str, Any]

COMPLIANCE = ("pci_dss", "gpg13", "gdpr", "hipaa", "nist_800_53", "tsc")
"""Compliance requirements. Rules name them as groups, `pci_dss_10.2.4`, and the API shows them separately."""

_ALWAYS_OBJECTS = frozenset({"match", "regex", "prematch", "program_name", "field"})
_OWN_MEMBERS = frozenset({"description", "group", "mitre"})


@dataclass(frozen=True, slots=True)
class RulesetFile:
    """One file. `folder` is relative to the home; `is_enabled` is True when the configuration loads the file."""

    name: str
    folder: str
    is_enabled: bool
    content: bytes = field(repr=False)

    @property
    def path(self) -> str:
        """The file's path below the home."""
        return f"{self.folder}/{self.name}"

    @property
    def status(self) -> str:
        """`enabled` or `disabled`."""
        return "enabled" if self.is_enabled else "disabled"

    def item(self) -> Item:
        """The file's JSON object."""
        return {"filename": self.name, "relative_dirname": self.folder, "status": self.status}


def _parse_root_elements(file: RulesetFile) -> list[RuleElementNode]:
    """The elements of the file. An unreadable file has none, because the ruleset does not load it either."""
    try:
        return read_elements(file.content, file.path)
    except RuleError:
        return []


def _decode_text(data: bytes) -> str:
    return data.decode("utf-8", "replace")


def parse_rule_items(file: RulesetFile) -> list[Item]:
    """The rules of a file, in its order."""
    rules = []
    for root in _parse_root_elements(file):
        if root.name.lower() == "group":
            names = _split_at_commas(root.attribute("name") or b"")
            rules += [
                _build_rule_item(child, names, file)
                for child in root.children
                if child.name.lower() == "rule"
            ]
    return [rule for rule in rules if rule is not None]


def with_moved_ids(rules: list[Item]) -> list[Item]:
    """The rules with the ids that alerts show: a starter rule has another one where a site's rule uses its own."""
    loaded = [
        rule for rule in rules if rule["status"] == "enabled" and rule["details"].get("overwrite") != "yes"
    ]
    moved = moved_ids(
        [rule["id"] for rule in loaded if is_starter(rule["filename"])],
        [rule["id"] for rule in loaded if not is_starter(rule["filename"])],
    )
    return [
        _apply_moved_ids(rule, moved) if moved and is_starter(rule["filename"]) else rule for rule in rules
    ]


def _apply_moved_ids(rule: Item, moved: dict[int, int]) -> Item:
    details = dict(rule["details"])
    for name in ("if_sid", "if_matched_sid"):
        if isinstance(details.get(name), str):
            details[name] = re.sub(
                "[0-9]{1,6}", lambda id_: str(moved.get(int(id_[0]), id_[0])), details[name]
            )
    return {**rule, "id": moved.get(rule["id"], rule["id"]), "details": details}


def sigma_rules_of(file: RulesetFile) -> list[Item]:
    """The rules of a set of Sigma rules, without its damaged lines."""
    return [
        {
            "id": rule.id,
            "level": rule.level,
            "description": rule.title,
            "uuid": rule.uuid,
            "author": rule.author,
            "mitre": list(rule.techniques),
            "logic": msgspec.to_builtins(rule.logic),
            **file.item(),
        }
        for rule in decode_set(SourceFile(path=file.path, text=file.content), []).values()
    ]


def as_ordinary_rule(sigma_rule: Item) -> Item:
    """Return a Sigma rule with the members of an XML rule. Its groups are those of its alerts."""
    shared = ("id", "level", "description", "mitre", "filename", "relative_dirname", "status")
    return {
        **{name: sigma_rule[name] for name in shared},
        **{name: [] for name in COMPLIANCE},
        "groups": ["sigma", f"sigma_{sigma_rule['uuid']}"],
        "details": {"sigma": sigma_rule["logic"]},
    }


def _split_at_commas(text: bytes) -> list[str]:
    return [word.strip() for word in _decode_text(text).split(",") if word.strip()]


def _build_rule_item(element: RuleElementNode, groups: list[str], file: RulesetFile) -> Item | None:
    attributes = {name.lower(): _decode_text(value) for name, value in element.attributes}
    identity, level = attributes.pop("id", ""), attributes.pop("level", "0")
    if not (identity.isascii() and identity.isdigit() and level.isascii() and level.isdigit()):
        return None
    every = [*groups]
    for child in element.children:
        if child.name.lower() == "group":
            every += _split_at_commas(child.text)
    plain, requirements = _split_compliance_groups(every)
    described = [
        _decode_text(child.text) for child in element.children if child.name.lower() == "description"
    ]
    return {
        "id": int(identity),
        "level": int(level),
        "description": " ".join(described),
        **{"filename": file.name, "relative_dirname": file.folder, "status": file.status},
        "groups": plain,
        **requirements,
        "mitre": [
            _decode_text(mitre_element.text)
            for child in element.children
            if child.name.lower() == "mitre"
            for mitre_element in child.children
            if mitre_element.name.lower() == "id"
        ],
        "details": {
            **attributes,
            **_build_details(child for child in element.children if child.name.lower() not in _OWN_MEMBERS),
        },
    }


def _split_compliance_groups(groups: Iterable[str]) -> tuple[list[str], dict[str, list[str]]]:
    plain: list[str] = []
    requirements: dict[str, list[str]] = {name: [] for name in COMPLIANCE}
    for group in dict.fromkeys(groups):
        for name in COMPLIANCE:
            if group.startswith(f"{name}_"):
                requirements[name].append(group.removeprefix(f"{name}_"))
                break
        else:
            plain.append(group)
    return plain, requirements


def _build_details(children: Iterable[RuleElementNode]) -> Item:
    details: Item = {}
    for child in children:
        value: Any = _decode_text(child.text)
        if child.attributes or child.name.lower() in _ALWAYS_OBJECTS:
            value = {"pattern": value, **{name: _decode_text(text) for name, text in child.attributes}}
        before = details.get(child.name)
        if before is None:
            details[child.name] = value
        else:
            details[child.name] = [*before, value] if isinstance(before, list) else [before, value]
    return details


def parse_decoder_items(file: RulesetFile) -> list[Item]:
    """The decoders of a file, in its order."""
    decoders: list[Item] = []
    for root in _parse_root_elements(file):
        if root.name.lower() == "decoder":
            attributes = {name.lower(): _decode_text(value) for name, value in root.attributes}
            decoders.append(
                {
                    "name": attributes.pop("name", ""),
                    "filename": file.name,
                    "relative_dirname": file.folder,
                    "status": file.status,
                    "position": len(decoders),
                    "details": {**attributes, **_build_details(root.children)},
                }
            )
    return decoders


def build_list_item(file: RulesetFile) -> Item:
    """A list with its pairs."""
    pairs = [
        {"key": _decode_text(key), "value": _decode_text(value)}
        for key, value in read_list(file.content).items()
    ]
    return {"relative_dirname": file.folder, "filename": file.name, "items": pairs}


def parse_list_pairs(file: RulesetFile) -> dict[str, str]:
    """The list as one object."""
    return {_decode_text(key): _decode_text(value) for key, value in read_list(file.content).items()}


def parse_to_json_object(file: RulesetFile) -> Item:
    """The file's elements as objects: attributes as `@name`, text as `#text`, repeats as lists."""
    document: Item = {}
    for root in _parse_root_elements(file):
        _add_member(document, root.name, _element_to_json(root))
    return document


def _element_to_json(element: RuleElementNode) -> Any:
    text = _decode_text(element.text)
    if not element.attributes and not element.children:
        return text
    members: Item = {f"@{name}": _decode_text(value) for name, value in element.attributes}
    for child in element.children:
        _add_member(members, child.name, _element_to_json(child))
    if text.strip():
        members["#text"] = text
    return members


def _add_member(found: Item, name: str, value: Any) -> None:
    before = found.get(name)
    if before is None:
        found[name] = value
    else:
        found[name] = [*before, value] if isinstance(before, list) else [before, value]


def is_level_in_range(level: int, wanted: str) -> bool:
    """True when the level equals `N` or lies in `N-M`."""
    low, dash, high = wanted.partition("-")
    return int(low) <= level <= int(high) if dash else level == int(low)


def find_malformed_line(content: bytes) -> int:
    """The number of the first line of a list that is not `key:value` or `key:`; 0 for a valid list."""
    for number, line in enumerate(content.splitlines(), 1):
        if line.strip() and (b":" not in line or line.startswith(b":")):
            return number
    return 0
