"""The options that all outputs have, as frozen values."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Protocol

MAX_OUTPUTS = 200
"""Outputs of one node. Each reads all alerts."""

TIMEOUT_S = 30
"""Default time for one batch."""


class DestinationConfig(Protocol):
    """The options of one kind of destination: a frozen dataclass."""

    @property
    def target(self) -> str:
        """The receiver for status and console, without secrets."""


@dataclass(frozen=True, slots=True, kw_only=True)
class TlsConfig:
    """`<ssl>`: PEM files, absolute or relative to the home folder. Without `authorities`, the host's own are trusted."""

    authorities: tuple[str, ...] = ()
    certificate: str = ""
    key: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class OutputFilter:
    """An alert must meet all conditions that are set. `group_pattern` and `location` are OS_Match patterns."""

    min_level: int = 0
    rule_ids: frozenset[str] = frozenset()
    group_names: frozenset[str] = frozenset()
    group_pattern: str = ""
    location: str = ""
    query: str = ""
    needs_mail_flag: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class OutputConfig:
    """One output. `name` is unique on the node and names its cursor."""

    name: str
    kind: str
    destination: DestinationConfig
    filter: OutputFilter = OutputFilter()
    schema: str = "wazuh"
    timeout_s: float = TIMEOUT_S
    sends_past: bool = False
    """True if a new output begins with the oldest alert file."""
    secrets: frozenset[str] = field(default=frozenset(), repr=False)
    """Texts that are masked in every reason of a failure."""
