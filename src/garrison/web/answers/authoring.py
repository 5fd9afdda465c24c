"""The results of the log test and of the check of a file that is not saved. Pure."""

from __future__ import annotations

from typing import Literal

from msgspec import UNSET, Struct, UnsetType

from garrison.core.rpc import Document


class FileFault(Struct, frozen=True, kw_only=True):
    """An error or a warning in a file. `column` counts bytes, and 0 means no position."""

    file: str
    line: int
    column: int
    severity: Literal["error", "warning"]
    what: str
    expected: str


class FileCheck(Struct, frozen=True):
    """The first faults of a file. `count` counts all of them."""

    faults: list[FileFault]
    count: int


class MatchedDecoder(Struct, frozen=True):
    """A pattern of a decoder that matches the log."""

    name: str
    option: str
    pattern: str
    fits: bool
    file: str
    line: int


class MismatchReason(Struct, frozen=True):
    """The reason why a rule did not match, as a code with the expected text and the event's text."""

    code: str
    wants: str
    has: str | None
    negated: bool


class FrequencyProgress(Struct, frozen=True):
    """The progress of a rule that counts events."""

    seen: int
    needed: int
    timeframe_s: int


class TriedRule(Struct, frozen=True):
    """A rule that was tried. If it did not match, `option` names the failed element, and `why` and `reason` the cause."""

    id: int
    level: int
    depth: int
    file: str
    line: int
    option: str | None
    why: str | None
    reason: MismatchReason | None
    count: FrequencyProgress | None


class LogExplanation(Struct, frozen=True):
    """The tried decoders and rules. `way` leads from a root to the rule `answer`.

    `refused` has the deepest rules that did not match, without those of other decoders.
    """

    answer: int | None
    way: list[TriedRule]
    decoders: list[MatchedDecoder]
    decoders_tried: int
    refused: list[TriedRule]
    refused_count: int
    of_other_decoders: int


class LayerVerdict(Struct, frozen=True):
    """The verdict of a later layer of rules."""

    output: Document
    alert: bool


class LogTrial(Struct, frozen=True, kw_only=True):
    """The result of the log test for one log. `output` has the form of an alert. A layer without a verdict is absent."""

    output: Document
    alert: bool
    messages: list[str]
    explain: LogExplanation | None
    starter: LayerVerdict | UnsetType = UNSET
    sigma: LayerVerdict | UnsetType = UNSET
    intel: LayerVerdict | UnsetType = UNSET


class SessionTrial(LogTrial, frozen=True, kw_only=True):
    """The result for one log. A later test with `token` continues the session."""

    token: str


class DraftCheck(FileCheck, frozen=True):
    """The faults of a draft, and the result for each log. There are no results if the ruleset does not load."""

    trials: list[LogTrial]
