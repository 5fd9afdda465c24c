"""Decisions about findings, and their form in OpenVEX 0.2.0. Pure. Source: github.com/openvex/spec.

In OpenVEX, the product is the fleet, a group or an agent, and the package is its subcomponent.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Iterable, Iterator, Sequence
from datetime import date, datetime
from typing import Annotated, Literal
from urllib.parse import quote, unquote

from msgspec import Meta, Struct, field
from msgspec.structs import replace

from garrison.core.errors import PeerError, Refused
from garrison.core.rpc import Document, Name, convert, encode, text_limit, to_json_values
from garrison.vulnerabilities.feeds.model import CVE
from garrison.vulnerabilities.verdicts.package_scope import (
    PackageScope,
    get_distro_qualifier,
    parse_package_scope,
)

DECISIONS_FORMAT = 1
MAX_DECISIONS = 10_000
"""Decisions of a cluster. Each change copies the file with all of them."""

CveId = Annotated[str, Meta(pattern=rf"\A{CVE.pattern}\Z")]
DecisionKind = Literal["accepted", "not_affected", "false"]
Justification = Literal[
    "",
    "component_not_present",
    "vulnerable_code_not_present",
    "vulnerable_code_not_in_execute_path",
    "vulnerable_code_cannot_be_controlled_by_adversary",
    "inline_mitigations_already_exist",
]

_PRODUCT = "urn:garrison:"
_NOTES = re.compile(r"(accepted|not_affected|false)(?: until (\d{4}-\d\d-\d\d))?")
"""OpenVEX has no member for an end date or a false finding, so `status_notes` holds both."""


class FindingDecision(Struct, frozen=True, kw_only=True):
    """A decision about one CVE. Empty `agent`, `group`, `package` and `version` mean all.

    `package` is a binary or a source package: its name, or its purl without a version (see `package_scope`).
    `until` is the last valid day in UTC. The master sets the last four; `is_scoped` is False if that was 0.3.0.
    """

    cve: CveId
    kind: DecisionKind
    reason: Annotated[str, text_limit(1000)]
    agent: Annotated[str, Meta(pattern=r"\A[0-9]{0,8}\Z")] = ""
    group: Annotated[str, text_limit(255)] = ""
    package: Annotated[str, text_limit(255)] = ""
    version: Annotated[str, text_limit(255)] = ""
    until: date | None = None
    justification: Justification = ""
    id: Name = ""
    who: Name = ""
    at: Annotated[datetime, Meta(tz=True)] | None = None
    is_scoped: bool = False

    def __post_init__(self) -> None:
        if not self.reason.strip():
            raise ValueError("a decision needs a reason")
        f"{self.reason}{self.group}{self.package}{self.version}".encode()  # refuses half of a surrogate pair
        if self.version and not self.package:
            raise ValueError("a version needs its package")
        if self.agent and self.group:
            raise ValueError("a decision is for an agent or for a group, not for both")
        if self.kind == "accepted" and self.until is None:
            raise ValueError("an accepted finding needs a last day (until)")

    @property
    def packages(self) -> PackageScope:
        """The packages of the decision. An unusable purl, which 0.3.0 accepted, matches none."""
        try:
            return parse_package_scope(self.package)
        except ValueError:
            return PackageScope(self.package)

    @property
    def may_be_too_broad(self) -> bool:
        """True if 0.3.0 may have imported it from a statement about one system, of whose purl it kept only the name."""
        is_plain = bool(self.package) and not self.package.startswith("pkg:")
        return is_plain and not self.is_scoped and (self.kind, self.scope) == ("not_affected", "fleet")

    @property
    def scope(self) -> str:
        """`fleet`, `group:NAME` or `agent:ID`."""
        return (
            f"agent:{self.agent.zfill(3)}" if self.agent else f"group:{self.group}" if self.group else "fleet"
        )

    def holds_at(self, at: datetime) -> bool:
        """Return whether the decision has not expired at a time in UTC."""
        return self.until is None or at.date() <= self.until

    def __str__(self) -> str:
        return (
            f"{self.cve} in {self.package or 'all packages'} for {self.scope}: "
            f"{_format_status_notes(self)}: {self.reason}"
        )


class DecisionFile(Struct, frozen=True):
    """All decisions of the cluster."""

    format: int = DECISIONS_FORMAT
    decisions: tuple[FindingDecision, ...] = ()


def stamp_decision(decision: FindingDecision, who: str, at: datetime) -> FindingDecision:
    """Return the decision with author, time and id. Decisions about the same subject have the same id."""
    subject = encode([decision.cve, decision.scope, decision.package, decision.version])
    return replace(decision, id=hashlib.sha256(subject).hexdigest()[:16], who=who, at=at, is_scoped=True)


def find_superseded(
    known: Iterable[FindingDecision], added: Iterable[FindingDecision]
) -> list[FindingDecision]:
    """Return the decisions that 0.3.0 imported from the same statements as the `added` ones, without their purl."""
    statements = {
        (new.cve, new.packages.name, new.version, new.reason)
        for new in added
        if new.scope == "fleet" and new.package.startswith("pkg:")
    }
    return [
        old
        for old in known
        if old.may_be_too_broad and (old.cve, old.package, old.version, old.reason) in statements
    ]


def describe_broad_decisions(decisions: Iterable[FindingDecision], at: datetime) -> str:
    """Return a text for the status about valid decisions that may be too broad; empty without any."""
    broad = [decision for decision in decisions if decision.may_be_too_broad and decision.holds_at(at)]
    if not broad:
        return ""
    return (
        f"{len(broad)} decisions of version 0.3.0 hide findings on all systems, such as {broad[0].id} about"
        f" {broad[0].cve}: import their OpenVEX documents again, or make each decision again to confirm it"
    )


def _format_status_notes(decision: FindingDecision) -> str:
    return decision.kind + (f" until {decision.until}" if decision.until else "")


def to_openvex(decisions: Sequence[FindingDecision], author: str, at: datetime) -> Document:
    """Return an OpenVEX document with one statement for each decision."""
    statements = [_to_vex_statement(decision) for decision in decisions]
    return {
        "@context": "https://openvex.dev/ns/v0.2.0",
        "@id": f"{_PRODUCT}vex:{hashlib.sha256(encode(statements)).hexdigest()}",
        "author": author,
        "timestamp": to_json_values(at),
        "version": 1,
        "statements": statements,
    }


def _to_vex_statement(decision: FindingDecision) -> Document:
    product: Document = {"@id": _PRODUCT + quote(decision.scope, ":")}
    if decision.package:
        version = f"@{quote(decision.version, '')}" if decision.version else ""
        purl = (
            decision.package
            if decision.package.startswith("pkg:")
            else f"pkg:generic/{quote(decision.package, '')}"
        )
        name, mark, qualifiers = purl.partition("?")
        product["subcomponents"] = [{"@id": f"{name}{version}{mark}{qualifiers}"}]
    is_accepted = decision.kind == "accepted"
    statement = {
        "vulnerability": {"name": decision.cve},
        "timestamp": to_json_values(decision.at),
        "products": [product],
        "status": "affected" if is_accepted else "not_affected",
        "status_notes": _format_status_notes(decision),
        "justification": "" if is_accepted else decision.justification,
        "action_statement" if is_accepted else "impact_statement": decision.reason,
    }
    return {name: value for name, value in statement.items() if value}


class _VexProduct(Struct):
    id: str = field(name="@id", default="")
    identifiers: dict[str, str] = field(default_factory=dict)
    subcomponents: tuple[_VexProduct, ...] = ()


class _VexName(Struct):
    name: str


class _VexStatement(Struct):
    vulnerability: _VexName
    status: Literal["not_affected", "affected", "fixed", "under_investigation"]
    products: tuple[_VexProduct, ...] = ()
    timestamp: Annotated[datetime, Meta(tz=True)] | None = None
    status_notes: str = ""
    justification: Justification = ""
    impact_statement: str = ""
    action_statement: str = ""


class _VexDocument(Struct):
    timestamp: Annotated[datetime, Meta(tz=True)]
    statements: Annotated[list[_VexStatement], Meta(max_length=MAX_DECISIONS)]


def from_openvex(document: Document) -> tuple[list[FindingDecision], int]:
    """Return the decisions in a document, and the number of statements that gave none. Raises `Refused`.

    The newest statement about a product counts. Statements about other products, such as an image or a package
    of an unknown release, are left out.
    """
    try:
        parsed = convert(document, _VexDocument)
        newest = {}
        for statement in sorted(
            parsed.statements, key=lambda statement: statement.timestamp or parsed.timestamp
        ):
            for subject in _parse_subjects(statement) if CVE.fullmatch(statement.vulnerability.name) else ():
                newest[encode(subject)] = subject, statement
        used = [
            (subject | verdict, statement)
            for subject, statement in newest.values()
            if (verdict := _parse_decision_fields(statement))
        ]
        decisions = [convert(members, FindingDecision) for members, _ in used]
    except (PeerError, ValueError) as error:
        raise Refused(f"This is not a valid OpenVEX document: {error}", 1307) from error
    return decisions, len(parsed.statements) - len({id(statement) for _, statement in used})


def _parse_decision_fields(statement: _VexStatement) -> Document:
    notes = _NOTES.fullmatch(statement.status_notes)
    kind, until = notes.groups() if notes else ("not_affected", None)
    if statement.status != ("affected" if kind == "accepted" else "not_affected"):
        return {}
    reason = statement.impact_statement or statement.action_statement or statement.justification
    return {"kind": kind, "until": until, "reason": reason[:1000], "justification": statement.justification}


def _parse_subjects(statement: _VexStatement) -> Iterator[Document]:
    for product in statement.products:
        subject = {"cve": statement.vulnerability.name}
        own = re.fullmatch(rf"{_PRODUCT}(?:fleet|(agent|group):(.+))", product.id)
        if own and own[1]:
            subject[own[1]] = unquote(own[2])
        if own and not product.subcomponents:
            yield subject
        for component in product.subcomponents if own else (product,):
            if package := _parse_purl(component.identifiers.get("purl", component.id), is_own=bool(own)):
                yield subject | package


def _parse_purl(text: str, *, is_own: bool) -> Document:
    """Return `package` and `version` for a purl; nothing if no host can have it.

    In our own products, `generic` means any type.
    """
    from packageurl import PackageURL

    if not re.match(r"pkg:(deb|rpm|apk|generic)/" if is_own else r"pkg:(deb|rpm|apk)/", text):
        return {}
    purl = PackageURL.from_string(text).to_dict()
    qualifiers = purl["qualifiers"] or {}
    epoch = qualifiers.get("epoch", "0")
    version = purl["version"] or ""
    if version and epoch != "0" and ":" not in version:
        version = f"{epoch}:{version}"
    if purl["type"] == "generic":
        return {"package": purl["name"], "version": version}
    if "rpmmod" in qualifiers and not version:  # hosts do not report their module streams
        return {}
    kept = {
        name: value
        for name, value in (("arch", qualifiers.get("arch")), ("distro", get_distro_qualifier(qualifiers)))
        if value
    }
    package = PackageURL(purl["type"], purl["namespace"], purl["name"], qualifiers=kept).to_string()
    try:
        parse_package_scope(package)
    except ValueError:
        return {}
    return {"package": package, "version": version}
