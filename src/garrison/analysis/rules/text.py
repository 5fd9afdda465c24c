"""One parsed `<rule>`, before it has a position in the tree. Values only.

Source: docs/protocol/rules.md 2.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from dataclasses import dataclass, field

from garrison.analysis.event import Event, MitreMark
from garrison.analysis.patterns.languages import MatchPattern, Pattern
from garrison.analysis.program import RuleCondition
from garrison.analysis.rules.conditions import Value
from garrison.analysis.rules.throttle import ThrottleOption
from garrison.analysis.syntax import RuleElementNode, Spot

NO_SPOT = Spot(0, 0)

_BOTH = {
    "dstip": "dstip",
    "src_port": "srcport",
    "srcport": "srcport",
    "dst_port": "dstport",
    "dstport": "dstport",
    "srcuser": "srcuser",
    "user": "dstuser",
    "location": "location",
    "field": "field",
}
SAME = {
    **_BOTH,
    "source_ip": "srcip",
    "srcip": "srcip",
    "protocol": "protocol",
    "action": "action",
}
"""Names after `same_` in any letter case, and their fields; `field` stands for a dynamic one."""

SAME_EXACT = {word: word for word in "id url data extra_data status system_name srcgeoip dstgeoip".split()}
"""Names after `same_` that must be written in lower case."""

DIFFERENT = dict(_BOTH)
"""Names after `different_` in any letter case."""

DIFFERENT_EXACT = {
    word: word
    for word in "srcip id url protocol action data extra_data status system_name srcgeoip dstgeoip".split()
}
"""Names after `different_` that must be written in lower case."""

NOT_SAME = {"user": "dstuser", "field": "field"}
"""Names after `not_same_` in any letter case."""

NOT_SAME_EXACT = {"source_ip": "srcip", "id": "id"}
"""Names after `not_same_` that must be written in lower case."""

CORRELATION_OPTIONS = (
    ("same_", SAME, SAME_EXACT, True),
    ("different_", DIFFERENT, DIFFERENT_EXACT, False),
    ("not_same_", NOT_SAME, NOT_SAME_EXACT, False),
)
"""(prefix, names in any letter case, names in lower case, True if the values must be equal)."""


@dataclass(slots=True)
class ListCondition:
    """One `<list>`; the list itself is looked up later."""

    name: str
    spot: Spot
    lookup: str
    value: Value
    check: MatchPattern | None


@dataclass(slots=True, eq=False)
class RuleText:
    """The content of a `<rule>`. `frequency` is None if it is missing. `options` keep the order of the file.

    `decoders` holds all `<decoded_as>` with their positions; the last one counts. Equal texts have the same
    `definition`; comments and line numbers do not matter.
    """

    id: int
    level: int
    path: str
    spot: Spot
    groups: bytes
    sorts_last: bool = False
    description: bytes | None = None
    category: str | None = None
    decoders: list[tuple[bytes, Spot]] = field(default_factory=list)
    conditions: list[RuleCondition] = field(default_factory=list)
    lists: list[ListCondition] = field(default_factory=list)
    if_sid: tuple[int, ...] | None = None
    if_level: int | None = None
    if_group: bytes | None = None
    matched_sid: int | None = None
    matched_group: bytes | None = None
    matched_regex: Pattern | None = None
    parent_spot: Spot = NO_SPOT
    frequency: int | None = None
    timeframe_s: int | None = None
    ignore_s: int = 0
    throttle: ThrottleOption | None = None
    aliases: list[Callable[[Event], None]] = field(default_factory=list)
    is_silent: bool = False
    overwrites: bool = False
    same: set[str] = field(default_factory=set)
    different: set[str] = field(default_factory=set)
    same_fields: list[bytes] = field(default_factory=list)
    different_fields: list[bytes] = field(default_factory=list)
    crosses_agents: bool = False
    keeps_difference: bool = False
    asks_first_seen: bool = False
    options: list[str] = field(default_factory=list)
    info: bytes | None = None
    cve: bytes | None = None
    mitre: MitreMark | None = None
    is_skipped: bool = False
    definition: bytes = b""

    @property
    def decoded_as(self) -> bytes | None:
        """The required decoder of the event; None for any."""
        return self.decoders[-1][0] if self.decoders else None

    @property
    def is_composite(self) -> bool:
        """True if the rule needs earlier events."""
        return (
            self.matched_sid is not None or self.matched_group is not None or self.matched_regex is not None
        )

    @property
    def searches(self) -> bool:
        """True if the rule searches earlier events; `check_diff` in the same rule replaces the search."""
        return self.is_composite and not self.keeps_difference


def definition_digest(groups: bytes, element: RuleElementNode) -> bytes:
    """Return a digest of `element` and its group's name. Positions and comments do not change it."""
    digest = hashlib.blake2b(groups, digest_size=16)
    waiting = [(0, element)]
    while waiting:
        depth, node = waiting.pop()
        pieces = [b"%d" % depth, node.name.encode("utf-8", "replace"), node.text]
        pieces += (piece for name, value in node.attributes for piece in (name.encode(), value))
        for piece in pieces:
            digest.update(b"%d:" % len(piece) + piece)
        waiting += ((depth + 1, child) for child in reversed(node.children))
    return digest.digest()
