"""Assigns ids to converted rules, so that every conversion gives the same ids. Pure.

{"ids": {"<Sigma id>": [300000], ...}}

The first number of a row counts. Version 0.1 used several for one rule; these stay reserved.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping

from garrison.analysis.sigma.model import LAST_ID
from garrison.core.errors import PeerError

FIRST_ID = 300_000
_IDENTITY = re.compile(r"[0-9a-f-]{36}")


class RuleNumbers:
    """Assigns and remembers rule ids."""

    def __init__(self, first_id: int = FIRST_ID, known: Mapping[str, list[int]] | None = None) -> None:
        self._ids = {identity: list(ids) for identity, ids in (known or {}).items()}
        self._next = max([first_id - 1, *(number for ids in self._ids.values() for number in ids)]) + 1

    def number_of(self, identity: str) -> int:
        """Return our id of a Sigma rule. Raises `PeerError` if no id is free."""
        ids = self._ids.setdefault(identity, [])
        if not ids:
            if self._next > LAST_ID:
                raise PeerError(f"no id up to {LAST_ID} is left")
            ids.append(self._next)
            self._next += 1
        return ids[0]

    def encode(self) -> str:
        """Return the text of the file."""
        return json.dumps({"ids": self._ids}, indent=1, sort_keys=True) + "\n"


def decode(text: str, first_id: int) -> RuleNumbers:
    """Return the ids from the text of `RuleNumbers.encode`. Raises `PeerError` for invalid texts and for duplicate
    ids.
    """
    try:
        ids = json.loads(text)["ids"]
    except (ValueError, KeyError, TypeError, RecursionError) as error:
        raise PeerError("it is not a list of ids that garrison sigma made") from error
    if not isinstance(ids, dict) or not all(_is_row(identity, row) for identity, row in ids.items()):
        raise PeerError("it is not a list of ids that garrison sigma made")
    numbers = [number for row in ids.values() for number in row]
    if len(set(numbers)) < len(numbers):
        raise PeerError("two Sigma rules have the same id in it")
    return RuleNumbers(first_id, ids)


def _is_row(identity: object, row: object) -> bool:
    return (
        isinstance(identity, str)
        and _IDENTITY.fullmatch(identity) is not None
        and isinstance(row, list)
        and all(type(number) is int and 1 <= number <= LAST_ID for number in row)
    )
