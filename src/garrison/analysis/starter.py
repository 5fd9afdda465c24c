"""The starter ruleset beside the files of a site: which file is whose, and which ids give way. Pure.

Source: docs/decisions/041-the-starter-ruleset-gives-way.md.
"""

from __future__ import annotations

from collections.abc import Collection
from itertools import chain

from garrison.ruleset import NAMES

ROOT_IDS = 10
"""Rules with smaller ids are roots, as in 4.x."""

MOVE_STEP = 10_000
MOVED_IDS = range(210_000, 300_000)
"""The ids between those of the starter ruleset and those of Sigma rules."""


def is_starter(path: str) -> bool:
    """Return True for a file of the starter ruleset. All other files are the site's, also those of the stock ruleset."""
    return path.rpartition("/")[2] in NAMES


def moved_ids(starter_ids: Collection[int], site_ids: Collection[int]) -> dict[int, int]:
    """Map each starter id that the site defines too to a free id, if possible one with the same last four digits."""
    taken, moved = {*starter_ids, *site_ids}, {}
    for old in sorted(set(starter_ids).intersection(site_ids)):
        if old >= ROOT_IDS:
            choices = chain(MOVED_IDS[old % MOVE_STEP :: MOVE_STEP], reversed(range(1_000_000)))
            moved[old] = next(new for new in choices if new not in taken)
            taken.add(moved[old])
    return moved
