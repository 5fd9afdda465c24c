"""Parses rule, decoder and CDB list files into the JSON objects that the API returns. Pure.

Source: docs/protocol/http-api.md 2.6.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

import msgspec

from garrison.analysis.rules.cdb import CdbList
from garrison.analysis.sigma.model import decode_rule_set
from garrison.analysis.sigma.notes import RuleNotes
from garrison.analysis.source import SourceFile
from garrison.analysis.starter import is_starter_ruleset_file, remap_conflicting_ids
from garrison.analysis.syntax import RuleElementNode, read_elements
from garrison.core.errors import RuleError

Item = dict[str, Any]

COMPLIANCE = ("pci_dss", "gpg13", "gdpr", "hipaa", "nist_800_53", "tsc")
"""The compliance standards that rules reference through group names such as `pci_dss_10.2.4`.

The API lists these references separately from other groups.
"""

_SIGMA_ID = re.compile(rb'"id"\s*:\s*([0-9]{1,6})')
_ALWAYS_OBJECTS = frozenset({"match", "regex", "prematch", "program_name", "field"})
_OWN_MEMBERS = frozenset({"description", "group", "mitre"})


@dataclass(frozen=True, slots=True)
class RulesetFile:
    """A rule, decoder or CDB list file.

    `folder` is relative to the node's home directory; `is_enabled` is True if the configuration loads the file.
    `is_from_set` marks a list of a named set, which has no file at its path.
    """

    name: str
    folder: str
    is_enabled: bool
    content: bytes = field(repr=False)
    is_from_set: bool = False

    @property
    def path(self) -> str:
        """The file's path relative to the node's home directory."""
        return f"{self.folder}/{self.name}"

    @property
    def status(self) -> str:
        """`enabled` if the configuration loads the file, otherwise `disabled`."""
        return "enabled" if self.is_enabled else "disabled"

    def to_api_item(self) -> Item:
        """Return the file's name, folder and status as a JSON object of the API."""
        return {"filename": self.name, "relative_dirname": self.folder, "status": self.status}


def _parse_root_elements(file: RulesetFile) -> list[RuleElementNode]:
    """Return the top-level XML elements of a ruleset file.

    A malformed file gives an empty list, because the ruleset does not load it either.
    """
    try:
        return read_elements(file.content, file.path)
    except RuleError:
        return []


def _decode_text(data: bytes) -> str:
    return data.decode("utf-8", "replace")


def parse_rule_items(file: RulesetFile) -> list[Item]:
    """Parse a rule file into one JSON object per rule, in file order."""
    rules = []
    for root in _parse_root_elements(file):
        if root.name.lower() == "group":
            names = _split_at_commas(root.get_attribute("name") or b"")
            rules += [
                _convert_rule_element_to_json(child, names, file)
                for child in root.children
                if child.name.lower() == "rule"
            ]
    return [rule for rule in rules if rule is not None]


def renumber_starter_rules(rules: list[Item]) -> list[Item]:
    """Return the rules' JSON objects, with the ids of Garrison's built-in starter rules changed to those that appear in
    alerts.

    A starter rule gets a new id if a rule outside the starter ruleset uses the same id.
    """
    loaded = [
        rule for rule in rules if rule["status"] == "enabled" and rule["details"].get("overwrite") != "yes"
    ]
    moved = remap_conflicting_ids(
        [rule["id"] for rule in loaded if is_starter_ruleset_file(rule["filename"])],
        [rule["id"] for rule in loaded if not is_starter_ruleset_file(rule["filename"])],
    )
    return [
        _renumber_rule(rule, moved) if moved and is_starter_ruleset_file(rule["filename"]) else rule
        for rule in rules
    ]


def _renumber_rule(rule: Item, new_id_by_old: dict[int, int]) -> Item:
    details = dict(rule["details"])
    for name in ("if_sid", "if_matched_sid"):
        if isinstance(details.get(name), str):
            details[name] = re.sub(
                "[0-9]{1,6}", lambda id_: str(new_id_by_old.get(int(id_[0]), id_[0])), details[name]
            )
    return {**rule, "id": new_id_by_old.get(rule["id"], rule["id"]), "details": details}


def parse_sigma_rule_items(
    file: RulesetFile, notes: Mapping[str, RuleNotes], rule_ids: Collection[int] = ()
) -> list[Item]:
    """Parse a Sigma rule set file into one JSON object per rule, skipping damaged lines.

    With `rule_ids`, only these rules are parsed. `false_positives` is None for a rule without notes.
    """
    lines = file.content.split(b"\n")
    if rule_ids:
        lines = [line for line in lines if (match := _SIGMA_ID.search(line)) and int(match[1]) in rule_ids]
    return [
        {
            "id": rule.id,
            "level": rule.level,
            "description": rule.title,
            "uuid": rule.uuid,
            "author": rule.author,
            "explanation": notes.get(rule.uuid, RuleNotes()).explanation,
            "false_positives": list(notes[rule.uuid].false_positives) if rule.uuid in notes else None,
            "mitre": list(rule.techniques),
            "logic": msgspec.to_builtins(rule.logic),
            **file.to_api_item(),
        }
        for rule in decode_rule_set(SourceFile(path=file.path, text=b"\n".join(lines)), []).values()
    ]


def sigma_item_to_rule_item(sigma_rule: Item) -> Item:
    """Convert the JSON object of a Sigma rule to the format in which the API lists XML rules.

    `groups` is set to the groups that the rule's alerts carry.
    """
    shared = ("id", "level", "description", "mitre", "filename", "relative_dirname", "status")
    return {
        **{name: sigma_rule[name] for name in shared},
        **{name: [] for name in COMPLIANCE},
        "groups": ["sigma", f"sigma_{sigma_rule['uuid']}"],
        "details": {"sigma": sigma_rule["logic"]},
    }


def _split_at_commas(text: bytes) -> list[str]:
    return [word.strip() for word in _decode_text(text).split(",") if word.strip()]


def _convert_rule_element_to_json(
    element: RuleElementNode, groups: list[str], file: RulesetFile
) -> Item | None:
    attributes = {name.lower(): _decode_text(value) for name, value in element.attributes}
    rule_id, level = attributes.pop("id", ""), attributes.pop("level", "0")
    if not (rule_id.isascii() and rule_id.isdigit() and level.isascii() and level.isdigit()):
        return None
    all_groups = [*groups]
    for child in element.children:
        if child.name.lower() == "group":
            all_groups += _split_at_commas(child.text)
    plain, requirements = _split_compliance_groups(all_groups)
    descriptions = [
        _decode_text(child.text) for child in element.children if child.name.lower() == "description"
    ]
    return {
        "id": int(rule_id),
        "level": int(level),
        "description": " ".join(descriptions),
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
            **_build_definition_details_json(
                child for child in element.children if child.name.lower() not in _OWN_MEMBERS
            ),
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


def _build_definition_details_json(child_elements: Iterable[RuleElementNode]) -> Item:
    details: Item = {}
    for child in child_elements:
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
    """Parse a decoder file into one JSON object per decoder, in file order."""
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
                    "details": {**attributes, **_build_definition_details_json(root.children)},
                }
            )
    return decoders


def build_cdb_list_item(file: RulesetFile) -> Item:
    """Return the JSON object of a CDB list file: its name, its folder and its key-value pairs."""
    pairs = [
        {"key": _decode_text(key), "value": _decode_text(value)}
        for key, value in CdbList(file.content).values.items()
    ]
    return {"relative_dirname": file.folder, "filename": file.name, "items": pairs}


def parse_cdb_list_pairs(file: RulesetFile) -> dict[str, str]:
    """Parse a CDB list file into a dictionary."""
    return {_decode_text(key): _decode_text(value) for key, value in CdbList(file.content).values.items()}


def convert_xml_file_to_json(file: RulesetFile) -> Item:
    """Convert an XML ruleset file to JSON: attributes become `@name`, text becomes `#text`, and repeated elements
    become lists.
    """
    document: Item = {}
    for root in _parse_root_elements(file):
        _add_or_append_value(document, root.name, _element_to_json(root))
    return document


def _element_to_json(element: RuleElementNode) -> Any:
    text = _decode_text(element.text)
    if not element.attributes and not element.children:
        return text
    members: Item = {f"@{name}": _decode_text(value) for name, value in element.attributes}
    for child in element.children:
        _add_or_append_value(members, child.name, _element_to_json(child))
    if text.strip():
        members["#text"] = text
    return members


def _add_or_append_value(json_object: Item, name: str, value: Any) -> None:
    before = json_object.get(name)
    if before is None:
        json_object[name] = value
    else:
        json_object[name] = [*before, value] if isinstance(before, list) else [before, value]


def is_level_in_range(level: int, level_range: str) -> bool:
    """Return True if a rule level matches `level_range`, which is written as `N` or `N-M`."""
    low, dash, high = level_range.partition("-")
    return int(low) <= level <= int(high) if dash else level == int(low)


def find_malformed_cdb_line(content: bytes) -> int:
    """Return the number of the first line of a CDB list that is no `key:value`, `key:`, address or network, or 0 if the
    list is valid.
    """
    for number, line in enumerate(content.splitlines(), 1):
        if line.strip() and (b":" not in line or line.startswith(b":")) and not any(CdbList(line).values):
            return number
    return 0
