"""Tells starter, stock and site rules apart, and renumbers starter rules whose ids the site uses. Pure.

Source: docs/decisions/041-the-starter-ruleset-gives-way.md, 067-layers.md.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from itertools import chain

from garrison.ruleset import NAMES

ROOT_IDS = 10
"""Rules with an id below this value are roots of the rule tree, as in Wazuh 4.x."""

MOVE_STEP = 10_000
MOVED_IDS = range(210_000, 300_000)
"""The id range for renumbered starter rules, between the starter ruleset's ids and those of Sigma rules."""

ADD_STOCK = "garrison ruleset add stock"
"""The command that messages name when a rule or a response needs the stock ruleset."""
STOCK_ROOTS_FILE = "0010-rules_config.xml"
"""The stock file with the root rules."""
_STOCK_IDS = (
    range(ROOT_IDS, 100_000),
    range(150_100, 150_151),
    range(184_665, 185_014),
    range(500_000, 500_103),
)
_STOCK_FILE = re.compile(r"(?:.*/)?\d{4}-[^/]*")
STRICT_FILES = ("8001-roots.xml", "8181-audit.xml", "8930-intel.xml")
"""The starter files that a strict ruleset keeps: those for the cluster's own audit events, and for hits and places."""


def is_stock_rule_id(rule_id: int) -> bool:
    """Return True if the id lies in a range of the stock ruleset."""
    return any(rule_id in ids for ids in _STOCK_IDS)


def is_stock_rule(rule_id: int, path: str) -> bool:
    """Return True if the rule's id and its file's name have the stock form.

    An imported home has the stock files among its own, so the folder does not tell.
    """
    return (rule_id < ROOT_IDS or is_stock_rule_id(rule_id)) and _STOCK_FILE.fullmatch(path) is not None


def is_starter_ruleset_file(path: str) -> bool:
    """Return True if `path` names a file of Garrison's built-in starter ruleset.

    All other files, including Wazuh's stock ruleset, count as the site's own.
    """
    return path.rpartition("/")[2] in NAMES


def remap_conflicting_ids(starter_ids: Collection[int], site_ids: Collection[int]) -> dict[int, int]:
    """Return `{old id: new id}` for the starter rules whose ids conflict with the user's rules. Each new id is unused.

    The new id keeps the last four digits if possible.
    """
    taken, moved = {*starter_ids, *site_ids}, {}
    for old in sorted(set(starter_ids).intersection(site_ids)):
        if old >= ROOT_IDS:
            choices = chain(MOVED_IDS[old % MOVE_STEP :: MOVE_STEP], reversed(range(1_000_000)))
            moved[old] = next(new for new in choices if new not in taken)
            taken.add(moved[old])
    return moved
