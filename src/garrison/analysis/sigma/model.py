r"""A set of converted Sigma rules, and its file `NAME.sigma.jsonl` with one rule on each line. Pure.

    {"id":300000,"uuid":"...","title":"...","level":12,"logic":{"op":"detect","source":"windows/process_creation",
     "condition":{"op":"text","field":"Image","endswith":["\\whoami.exe"]}}}

Conditions keep Sigma's field names; the field "" is the whole text of an event. Nodes read this form without pySigma.
Source: docs/decisions/030-sigma-beside-the-tree.md.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Annotated, Literal

import msgspec

from garrison.analysis.source import SourceFile
from garrison.core.errors import Diagnostic
from garrison.core.log import printable

SET_SUFFIX = ".sigma.jsonl"
LAST_ID = 999_999

MAX_COUNT = 10_000
"""Events that a correlation may demand."""


class _Strict(msgspec.Struct, frozen=True, forbid_unknown_fields=True, omit_defaults=True):
    pass


class _Operation(_Strict, frozen=True, tag_field="op"):
    pass


class TextTest(_Operation, frozen=True, tag="text"):
    """True if the field matches one of the texts. ASCII letters match in either case."""

    field: str
    equals: tuple[str, ...] = ()
    startswith: tuple[str, ...] = ()
    endswith: tuple[str, ...] = ()
    contains: tuple[str, ...] = ()


class RegexTest(_Operation, frozen=True, tag="regex"):
    """True if the expression is found in the field."""

    field: str
    pattern: str


class ExistsTest(_Operation, frozen=True, tag="exists"):
    """True if the field has a value other than the empty text and `-`."""

    field: str


class NetworkTest(_Operation, frozen=True, tag="cidr"):
    """True if the field is an address in the network."""

    field: str
    network: str


class NumberTest(_Operation, frozen=True, tag="number"):
    """True if the field is a number with this relation to `number`."""

    field: str
    relation: Literal["lt", "lte", "gt", "gte", "neq"]
    number: float


class ReferenceTest(_Operation, frozen=True, tag="fieldref"):
    """True if the field matches the text of the field `other`."""

    field: str
    other: str
    relation: Literal["equals", "startswith", "endswith", "contains"]


class Conjunction(_Operation, frozen=True, tag="and"):
    """True if all parts hold."""

    parts: tuple[Formula, ...]


class Disjunction(_Operation, frozen=True, tag="or"):
    """True if at least one part holds."""

    parts: tuple[Formula, ...]


class Negation(_Operation, frozen=True, tag="not"):
    """True if the part does not hold."""

    part: Formula


FieldTest = TextTest | RegexTest | ExistsTest | NetworkTest | NumberTest | ReferenceTest
Formula = FieldTest | Conjunction | Disjunction | Negation


class DetectionLogic(_Operation, frozen=True, tag="detect"):
    """A condition on single events of one log source."""

    source: str
    condition: Formula


class CorrelatedRule(_Strict, frozen=True):
    """A rule that a correlation counts, with this rule's names for the grouping fields and for the counted field."""

    uuid: str
    group_by: tuple[str, ...] = ()
    field: str = ""


CorrelationKind = Literal["event_count", "value_count", "temporal", "temporal_ordered"]


class CorrelationLogic(_Operation, frozen=True, tag="correlate"):
    """A condition on matches of other rules: `count` events, values or rules within the time span.

    The counted rules raise their own alerts only with `generate`.
    """

    kind: CorrelationKind
    rules: tuple[CorrelatedRule, ...]
    count: Annotated[int, msgspec.Meta(ge=1, le=MAX_COUNT)]
    timespan_s: Annotated[int, msgspec.Meta(ge=1)]
    generate: bool = False


class ConvertedRule(_Strict, frozen=True):
    """One Sigma rule. `id` is its number in alerts, `uuid` its id in Sigma; `techniques` are ATT&CK ids."""

    id: Annotated[int, msgspec.Meta(ge=1, le=LAST_ID)]
    uuid: Annotated[str, msgspec.Meta(pattern=r"\A[0-9a-f-]{36}\Z")]
    title: str
    level: Annotated[int, msgspec.Meta(ge=1, le=16)]
    logic: DetectionLogic | CorrelationLogic
    author: str = ""
    techniques: tuple[str, ...] = ()


def encode_set(rules: Iterable[ConvertedRule]) -> bytes:
    """Return the text of a set, in the order of the ids."""
    return b"".join(msgspec.json.encode(rule) + b"\n" for rule in sorted(rules, key=lambda rule: rule.id))


def decode_set(file: SourceFile, faults: list[Diagnostic]) -> dict[int, ConvertedRule]:
    """Return the rules of a set by their line numbers. Each wrong line adds an error to `faults`."""
    rules = {}
    for line, text in enumerate(file.text.split(b"\n"), start=1):
        if not text.strip():
            continue
        try:
            rules[line] = msgspec.json.decode(text, type=ConvertedRule)
        except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
            problem, expected = printable(str(error), 200), "a rule that `garrison sigma` wrote"
            faults.append(Diagnostic(path=file.path, line=line, found=problem, expected=expected))
    return rules
