"""Decisions that 0.3.0 imported without their purl are named, and a new import replaces them."""

from __future__ import annotations

import pytest

from garrison.core.rpc import validate_and_convert
from garrison.vulnerabilities.decisions import (
    FindingDecision,
    find_superseded_legacy_decisions,
    format_broad_decisions_warning,
    from_openvex,
    with_author_time_and_id,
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


def test_legacy_triage_decision_without_a_purl_causes_a_warning_until_it_is_saved_again() -> None:
    former = validate_and_convert(STORED, FindingDecision)
    assert f"{former.id} about {A}" in format_broad_decisions_warning([former], day(0))
    assert format_broad_decisions_warning([with_author_time_and_id(former, "ann", day(0))], day(0)) == ""


@pytest.mark.parametrize(
    "members", [{"kind": "false"}, {"agent": "001"}, {"package": ""}, {"until": "2001-01-01"}]
)
def test_legacy_triage_decision_causes_no_warning_if_not_imported_from_openvex(
    members: dict[str, str],
) -> None:
    assert (
        format_broad_decisions_warning([validate_and_convert(STORED | members, FindingDecision)], day(0))
        == ""
    )


def test_reimported_openvex_statement_supersedes_only_its_matching_legacy_decision() -> None:
    former, other = (
        validate_and_convert(STORED | members, FindingDecision) for members in ({}, {"reason": "by hand"})
    )
    known = [former, other, with_author_time_and_id(former, "ann", day(0))]
    assert find_superseded_legacy_decisions(known, imported("pkg:apk/alpine/openssl")) == [former]


def test_purl_repository_id_sets_the_release_and_an_unversioned_module_purl_is_skipped() -> None:
    (decision,) = imported("pkg:rpm/redhat/curl@1:2-3?epoch=1&repository_id=rhel-8-for-x86_64-baseos-rpms")
    assert (decision.packages.release, decision.version) == ("redhat:8", "1:2-3")
    assert imported("pkg:rpm/redhat/nodejs?rpmmod=nodejs:18") == []
