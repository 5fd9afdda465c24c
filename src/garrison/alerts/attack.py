"""The ATT&CK object of an alert: reads the package's table, and warns about unknown ids in rules."""

from __future__ import annotations

import logging
from dataclasses import dataclass
from functools import cache, lru_cache
from pathlib import Path

from garrison.analysis.event import MitreMark

log = logging.getLogger(__name__)


TABLE = Path(__file__).parent / "attack.tsv"
MAX_MARKS = 4096
"""Cached objects; the public ruleset has some hundred marks."""


# The names of ATT&CK tactics and techniques for the ids in rules.
#
#     TA0006<tab>Credential Access
#     T1110<tab>Brute Force<tab>TA0006        the ids of its tactics, separated by spaces
#     T1089<tab>Disabling Security Tools<tab>TA0005<tab>T1562.001        revoked, with its successor
#
# `{"id": ["T1110"], "tactic": ["Credential Access"], "technique": ["Brute Force"]}` is the object in an alert.
# Source: docs/protocol/alerts.md 2.


@dataclass(frozen=True, slots=True, kw_only=True)
class Technique:
    """A technique's name and the ids of its tactics, in the order of the source."""

    name: str
    tactics: tuple[str, ...]
    successor: str = ""
    """The id that replaced a revoked technique. It may be revoked too."""


@dataclass(frozen=True, slots=True, kw_only=True)
class AttackTable:
    """The names of tactics and techniques by id."""

    tactics: dict[str, str]
    techniques: dict[str, Technique]

    def shown(self, mark: MitreMark) -> dict[str, list[str]] | None:
        """Return the object `mitre` of an alert; None for a mark without ids.

        `id` has the rule's ids, the unknown ones last, so that each name in `technique` has the place of its id. A
        revoked id shows the names of its last successor, and `current_id` then has the present id of each. In a mark
        of pairs, a tactic counts if it belongs to its technique.
        """
        pairs = [(_decode_id(tactic), _decode_id(technique)) for tactic, technique in mark.pairs]
        written = list(dict.fromkeys(technique for _, technique in pairs)) or list(map(_decode_id, mark.ids))
        if not written:
            return None
        ids = sorted(written, key=lambda technique: technique not in self.techniques)
        current = [self.current_id(technique) for technique in ids]
        known = [self.techniques[technique] for technique in current if technique in self.techniques]
        tactics = [tactic for tactic, technique in pairs if tactic in self._tactics_of(technique)]
        tactics = tactics or [tactic for technique in known for tactic in technique.tactics]
        names = {
            "id": ids,
            "tactic": [self.tactics[tactic] for tactic in dict.fromkeys(tactics)],
            "technique": [technique.name for technique in known],
        }
        return names if current == ids else names | {"current_id": current}

    def current_id(self, technique: str) -> str:
        """Return the end of the chain of successors; the id itself unless it is revoked."""
        seen = set()
        while technique not in seen and (known := self.techniques.get(technique)) and known.successor:
            seen.add(technique)
            technique = known.successor
        return technique

    def _tactics_of(self, technique: str) -> tuple[str, ...]:
        known = self.techniques.get(self.current_id(technique))
        return known.tactics if known else ()

    def unknown(self, mark: MitreMark) -> tuple[str, ...]:
        """Return the ids of the mark that are not in the table."""
        named = [*mark.ids, *(part for pair in mark.pairs for part in pair)]
        ids = map(_decode_id, named)
        return tuple(part for part in ids if part not in self.techniques and part not in self.tactics)


def _decode_id(identity: bytes) -> str:
    return identity.decode("utf-8", "surrogateescape")


def parse_table(text: str) -> AttackTable:
    """Read a table in the format above; lines with `#` in front are comments. Raises `ValueError` for other lines."""
    tactics: dict[str, str] = {}
    techniques: dict[str, Technique] = {}
    for line in text.splitlines():
        if line.startswith("#"):
            continue
        match line.split("\t"):
            case [tactic, name]:
                tactics[tactic] = name
            case [technique, name, listed, *successor] if len(successor) < 2 and all(
                part in tactics for part in listed.split()
            ):
                techniques[technique] = Technique(
                    name=name, tactics=tuple(listed.split()), successor="".join(successor)
                )
            case _:
                raise ValueError(f"neither a tactic nor a technique: {line}")
    return AttackTable(tactics=tactics, techniques=techniques)


@cache
def attack_table() -> AttackTable:
    """Return the table; it is read once."""
    return parse_table(TABLE.read_text("utf-8"))


@lru_cache(MAX_MARKS)
def mitre_object(mark: MitreMark) -> dict[str, list[str]] | None:
    """Return the object `mitre` of an alert, for `Context`.

    Callers must not change it. Logs unknown ids once per mark.
    """
    table = attack_table()
    for name in table.unknown(mark):
        log.warning("ATT&CK: a rule has the unknown id %s", ascii(name))
    return table.shown(mark)
