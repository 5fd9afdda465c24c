"""Loads the package's ATT&CK table, and warns about unknown ids in rules."""

from __future__ import annotations

import logging
from functools import cache, lru_cache
from pathlib import Path

from garrison.alerts.attack import AttackTable, parse_table
from garrison.analysis.event import MitreMark

TABLE = Path(__file__).parent / "attack.tsv"
MAX_MARKS = 4096
"""Cached objects; the public ruleset has some hundred marks."""

log = logging.getLogger(__name__)


@cache
def attack_table() -> AttackTable:
    """Return the table; it is read once."""
    return parse_table(TABLE.read_text("utf-8"))


@lru_cache(MAX_MARKS)
def shown_mitre(mark: MitreMark) -> dict[str, list[str]] | None:
    """Return the object `mitre` of an alert, for `Context`.

    Callers must not change it. Logs unknown ids once per mark.
    """
    table = attack_table()
    for name in table.unknown(mark):
        log.warning("ATT&CK: a rule has the unknown id %s", ascii(name))
    return table.shown(mark)
