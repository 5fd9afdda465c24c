"""Decisions that 0.3.0 imported without their purl are named, and a new import replaces them."""

from __future__ import annotations

import pytest

from garrison.core.rpc import convert
from garrison.vulnerabilities.decisions import (
    FindingDecision,
    describe_broad_decisions,
    find_superseded,
    from_openvex,
    stamp_decision,
)
from tests.vulnerabilities.lab import A, day

STORED = {
    "cve": A,
    "kind": "not_affected",
    "reason": "checked",
    "package": "openssl",
    "id": "0123456789abcdef",
}


def imported(purl: str) -> list[FindingDecision]:
    statement = {
        "vulnerability": {"name": A},
        "products": [{"@id": purl}],
        "status": "not_affected",
        "impact_statement": "checked",
    }
    return from_openvex({"timestamp": "2026-01-01T00:00:00Z", "statements": [statement]})[0]


def test_a_former_decision_about_a_name_is_a_problem_until_it_is_made_again() -> None:
    former = convert(STORED, FindingDecision)
    assert f"{former.id} about {A}" in describe_broad_decisions([former], day(0))
    assert describe_broad_decisions([stamp_decision(former, "ann", day(0))], day(0)) == ""


@pytest.mark.parametrize(
    "members", [{"kind": "false"}, {"agent": "001"}, {"package": ""}, {"until": "2001-01-01"}]
)
def test_decisions_not_imported_from_a_document_are_no_problem(members: dict[str, str]) -> None:
    assert describe_broad_decisions([convert(STORED | members, FindingDecision)], day(0)) == ""


def test_the_same_statement_replaces_only_its_former_decision() -> None:
    former, other = (convert(STORED | members, FindingDecision) for members in ({}, {"reason": "by hand"}))
    known = [former, other, stamp_decision(former, "ann", day(0))]
    assert find_superseded(known, imported("pkg:apk/alpine/openssl")) == [former]


def test_a_repository_names_its_release_and_a_module_stream_needs_a_version() -> None:
    (decision,) = imported("pkg:rpm/redhat/curl@1:2-3?epoch=1&repository_id=rhel-8-for-x86_64-baseos-rpms")
    assert (decision.packages.release, decision.version) == ("redhat:8", "1:2-3")
    assert imported("pkg:rpm/redhat/nodejs?rpmmod=nodejs:18") == []
