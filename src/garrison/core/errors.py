"""The errors of the product, grouped by the person or part that must act.

    GarrisonError
    ├── ConfigError    the operator: a configuration file has errors (carries all of them)
    ├── RuleError      the rule author: a decoder, rule or list has errors (carries all of them)
    ├── PeerError      the peer violated the protocol: only its connection is closed
    ├── StoreError     the disk: a file cannot be read or written
    ├── CoordinationError    the cluster engine refused an operation or does not answer
    │   ├── ClusterUnavailable      no member answers: use the known data and try again later
    │   │   └── ClusterDataLost      the engine lost its data: an operator recovers the cluster first
    │   ├── KeyTaken        create-if-absent found the key present
    │   └── WrongRevision   compare-and-set found another revision
    └── Refused        the request is valid, but the rules of the product forbid it

Bugs of our own stay `AssertionError` and end their task.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass


class GarrisonError(Exception):
    """Base class of all errors that the product raises."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Diagnostic:
    """One error or warning about a text: `found` describes the problem, `expected` the solution.

    `line` counts from 1, and `column` in bytes; 0 means none. A text with only warnings is still used.
    """

    path: str
    line: int
    found: str
    expected: str
    is_warning: bool = False
    column: int = 0
    drops_rule: bool = False
    """True for a warning about a rule that is left out of the ruleset."""
    needs_repair: bool = False
    """True for an error that an earlier release accepted. It is only a warning at the start of a node."""

    def __str__(self) -> str:
        kind = "warning" if self.is_warning else "error"
        place = f"{self.path}:{self.line}" if self.line else self.path
        expected = f"; {self.expected}" if self.expected else ""
        return f"{place}: {kind}: {self.found}{expected}"


class InvalidText(GarrisonError):
    """A text with errors; `faults` has all of them."""

    def __init__(self, faults: Iterable[Diagnostic]) -> None:
        self.faults = tuple(faults)
        super().__init__("\n".join(str(fault) for fault in self.faults))


class ConfigError(InvalidText):
    """The operator must correct a configuration file."""


class RuleError(InvalidText):
    """The rule author must correct a decoder, a rule or a list."""


class PeerError(GarrisonError):
    """The peer violated the protocol. `reason` is safe to log, because it holds no text of the peer."""

    def __init__(self, reason: str) -> None:
        self.reason = reason
        super().__init__(reason)


class StoreError(GarrisonError):
    """The file `path` cannot be read or written."""

    def __init__(self, path: str, reason: str) -> None:
        self.path = path
        self.reason = reason
        super().__init__(f"{path}: {reason}")


class CoordinationError(GarrisonError):
    """The cluster engine refused an operation."""


class ClusterUnavailable(CoordinationError):
    """No engine member answers. The operation may succeed later."""


class ClusterDataLost(ClusterUnavailable):
    """The engine answers, but it lost data that the nodes still have. The message describes the recovery."""


class NodeUnavailable(CoordinationError):
    """The called node is away or did not answer in time. The engine itself answers."""


class KeyTaken(CoordinationError):
    """A key that should be created exists already."""


class WrongRevision(CoordinationError):
    """An entry has another revision than the caller expected."""


class Conflict(WrongRevision):
    """A transaction was refused, because the entries of `keys` changed. Nothing was written."""

    def __init__(self, keys: frozenset[str]) -> None:
        self.keys = keys
        super().__init__(f"{len(keys)} entries changed in the meantime")


class Refused(GarrisonError):
    """The request is valid but forbidden. `code` is the error number of the stock API, 0 for none."""

    def __init__(self, message: str, code: int = 0) -> None:
        self.message = message
        self.code = code
        super().__init__(message)


def format_error(error: BaseException) -> str:
    """Return the message for an operator: `/etc/x: Permission denied` in place of `[Errno 13] ...`."""
    if isinstance(error, OSError) and error.strerror:
        return f"{error.filename}: {error.strerror}" if error.filename is not None else error.strerror
    return str(error)
