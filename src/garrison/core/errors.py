"""The errors of the product, grouped by the person or part that must act.

    GarrisonError
    ├── ConfigError    the operator: a configuration file has errors (carries all of them)
    ├── RuleError      the rule author: a decoder, rule or list has errors (carries all of them)
    ├── PeerError      the peer violated the protocol: only its connection is closed
    ├── StoreError     the disk: a file cannot be read or written
    ├── CoordinationError    the cluster engine refused an operation or does not respond
    │   ├── ClusterUnavailable      no member responds: use the cached data and try again later
    │   │   └── ClusterDataLost      the engine lost its data: an operator recovers the cluster first
    │   ├── KeyTaken        create-if-absent found the key present
    │   └── WrongRevision   compare-and-set found another revision
    └── Refused        the request is valid, but the rules of the product forbid it

Internal bugs raise `AssertionError` and end their task.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass

TEMPORARY_CODES = (3018, 3021, 3023, 4021)
"""The API's codes for an unreachable node, a timeout, a missing master, and users that are not read yet."""


class GarrisonError(Exception):
    """Base class of all errors that the product raises."""

    is_temporary = False
    """True if the same request may succeed soon: members elect a leader, or a node is busy or has just started."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Diagnostic:
    """One error or warning about a configuration or ruleset file.

    `found` describes the problem, and `expected` says how to fix it.

    `line` counts from 1, and `column` counts bytes; 0 means no position. A file with only warnings is still used.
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
    """True for an error in a section that the node can leave out. At startup, it counts only as a warning."""

    def __str__(self) -> str:
        kind = "warning" if self.is_warning else "error"
        place = f"{self.path}:{self.line}" if self.line else self.path
        expected = f"; {self.expected}" if self.expected else ""
        return f"{place}: {kind}: {self.found}{expected}"


class InvalidText(GarrisonError):
    """A configuration or ruleset file has errors; the exception carries all its diagnostics."""

    def __init__(self, diagnostics: Iterable[Diagnostic]) -> None:
        self.faults = tuple(diagnostics)
        super().__init__("\n".join(str(diagnostic) for diagnostic in self.faults))


class ConfigError(InvalidText):
    """The operator must correct a configuration file."""


class RuleError(InvalidText):
    """The rule author must correct a decoder, a rule or a list."""


class PeerError(GarrisonError):
    """The peer violated the protocol. `reason` is safe to log, because it contains no text from the peer."""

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
    """No member of the cluster engine responds. The operation may succeed later."""

    is_temporary = True


class ClusterDataLost(ClusterUnavailable):
    """The cluster engine responds, but it lost data that the nodes still have. The message describes the recovery."""

    is_temporary = False


class NodeUnavailable(CoordinationError):
    """The called node is offline or did not respond in time. The cluster engine itself is available."""

    is_temporary = True


class ContentMissing(CoordinationError):
    """A file store of the cluster engine has no content with this digest."""


class KeyTaken(CoordinationError):
    """A key that should be created exists already."""


class WrongRevision(CoordinationError):
    """A compare-and-set failed, because the entry's revision differs from the expected revision."""


class Conflict(WrongRevision):
    """A transaction was refused, because the entries of `keys` changed. Nothing was written."""

    def __init__(self, keys: frozenset[str]) -> None:
        self.keys = keys
        super().__init__(f"{len(keys)} entries changed in the meantime")


class Refused(GarrisonError):
    """The request is valid but forbidden. `code` is the Wazuh API error code, or 0 if there is none."""

    def __init__(self, message: str, code: int = 0, *, is_temporary: bool | None = None) -> None:
        self.message = message
        self.code = code
        self.is_temporary = code in TEMPORARY_CODES if is_temporary is None else is_temporary
        super().__init__(message)


def format_error(error: BaseException) -> str:
    """Return a readable error message for an operator.

    An `OSError` becomes `/etc/x: Permission denied` instead of `[Errno 13] ...`.
    """
    if isinstance(error, OSError) and error.strerror:
        return f"{error.filename}: {error.strerror}" if error.filename is not None else error.strerror
    return str(error)
