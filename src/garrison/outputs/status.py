"""The health of an output for tools, metrics and the console. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

import msgspec

from garrison.config.xml_json import MASK
from garrison.ground.log import printable

MAX_REASON_CHARS = 300
"""Half cuts the explanations of an indexer; twice makes tables hard to read."""

MAX_LAG_S = 300.0
"""A greater lag is a problem. Half warns about short bursts; twice hides a slow destination for longer."""

OutputState = Literal["ok", "waiting", "behind", "failing"]


class OutputStatus(msgspec.Struct, frozen=True, kw_only=True):
    """One output of one node. Counts begin at the start of the output. No text holds a secret."""

    name: str
    kind: str
    target: str
    state: OutputState
    """`waiting`: the output holds alerts back on purpose, to group them or to keep a limit."""
    delivered: int = 0
    refused: int = 0
    failures: int = 0
    """Tries that failed and were repeated."""
    lag_s: float = 0.0
    """The age of the oldest alert that is not delivered."""
    lag_bytes: int = 0
    """The bytes of the alert files from that alert on, before the filter."""
    problem: str = ""


def safe_reason(text: str, secrets: Iterable[str]) -> str:
    """Return a text of a destination for logs and status: one short line without the secrets."""
    for secret in sorted(secrets, key=len, reverse=True):
        text = text.replace(secret, MASK)
    return printable(text, MAX_REASON_CHARS)
