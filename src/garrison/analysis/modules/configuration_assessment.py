"""Decodes configuration assessment events (queue p): results of checks and summaries of scans.

    {"type":"check","id":17,"policy":"CIS","policy_id":"cis","check":{"id":28500,"title":"...","result":"failed",...}}

A check gets fields, and can match a rule, only if its result differs from the agent's previous one. After the first
scan an agent sends all checks only on request; see `assessment_results`. Pure, except for the given memory.
Source: docs/protocol/alerts.md 7.4.
"""

from __future__ import annotations

from typing import Any

from garrison.analysis.decoders import cjson
from garrison.analysis.decoders.fields import add_text_field
from garrison.analysis.event import DecoderInfo, Event
from garrison.analysis.modules.assessment_results import NOT_APPLICABLE, AssessmentResults, HostStateHistory
from garrison.analysis.modules.module_json import (
    NoEvent,
    as_text,
    get_member,
    iter_members,
    list_strings_in_array,
    parse_json_object,
)

MAX_POLICIES = 1_000
"""Maximum number of SCA policies accepted from one agent."""

_CHECK_TEXTS = ("title", "description", "rationale", "remediation")
_CHECK_LISTS = ("file", "directory", "registry", "process", "command")
_REQUIRED_SUMMARY_FIELDS = (
    "policy_id scan_id start_time end_time passed failed invalid total_checks score hash hash_file file name"
).split()


def decode(event: Event, results: AssessmentResults, history: HostStateHistory | None = None) -> None:
    """Decode an SCA message into the event's fields, and update `results`. Raises `NoEvent` for an invalid message."""
    message = parse_json_object(event)
    kind = as_text(get_member(message, "type"))
    decoder = _DECODERS.get(kind, _reject_unknown_type)
    event.decoder = DecoderInfo(name=b"sca")
    event.category = "ossec"
    if history is not None and (policy_id := as_text(get_member(message, "policy_id"))):
        results.reload_from_history(history, event.agent_id, policy_id, event.at)
    decoder(event, message, results)


def _reject_unknown_type(event: Event, message: Any, results: AssessmentResults) -> None:
    raise NoEvent(f"type {as_text(get_member(message, 'type'))[:40]!r}")


def _decode_check(event: Event, message: Any, results: AssessmentResults) -> None:
    check = get_member(message, "check")
    scan, policy, policy_id = (as_text(get_member(message, name)) for name in ("id", "policy", "policy_id"))
    identity, title = as_text(get_member(check, "id")), as_text(get_member(check, "title"))
    if not all((scan, policy, policy_id, identity, title)):
        raise NoEvent("a check without id, policy, policy_id, check.id or check.title")
    result = as_text(get_member(check, "result")) or NOT_APPLICABLE
    is_changed, before = results.record_check_result(event.agent_id, policy_id, identity, result, scan)
    if not is_changed:
        return
    _add_sca_field_if_not_empty(event, "type", "check")
    _add_sca_field_if_not_empty(event, "scan_id", scan)
    _add_sca_field_if_not_empty(event, "policy", policy)
    _add_sca_field_if_not_empty(event, "check.id", identity)
    for name in _CHECK_TEXTS:
        _add_sca_field_if_not_empty(event, f"check.{name}", as_text(get_member(check, name)))
    for name, value in iter_members(get_member(check, "compliance")):
        _add_sca_field_if_not_empty(event, f"check.compliance.{name}", as_text(value))
    _add_sca_field_if_not_empty(event, "check.references", as_text(get_member(check, "references")))
    for name in _CHECK_LISTS:
        words = [word for word in as_text(get_member(check, name)).split(",") if word]
        _add_sca_field_if_not_empty(event, f"check.{name}", cjson.format_array(words) if words else "")
    _add_sca_field_if_not_empty(event, "check.result", result)
    _add_sca_field_if_not_empty(event, "check.reason", as_text(get_member(check, "reason")))
    _add_sca_field_if_not_empty(event, "check.previous_result", before or "")


def _decode_summary(event: Event, message: Any, results: AssessmentResults) -> None:
    summary = {name: as_text(get_member(message, name)) for name in _REQUIRED_SUMMARY_FIELDS}
    missing = [name for name, value in summary.items() if not value]
    if missing:
        raise NoEvent(f"a summary without {', '.join(missing)}")
    is_first = (
        bool(as_text(get_member(message, "first_scan"))) and as_text(get_member(message, "first_scan")) != "0"
    )
    is_forced = get_member(message, "force_alert") is not None
    hashes = summary["hash"], summary["hash_file"]
    before = results.record_summary(event.agent_id, summary["policy_id"], hashes, is_first, event.at)
    if not is_forced and (is_first or before == summary["hash"]):
        return
    _add_sca_field_if_not_empty(event, "type", "summary")
    _add_sca_field_if_not_empty(event, "scan_id", summary["scan_id"])
    _add_sca_field_if_not_empty(event, "policy", summary["name"])
    _add_sca_field_if_not_empty(event, "description", as_text(get_member(message, "description")))
    for name in ("policy_id", "passed", "failed", "invalid", "total_checks"):
        _add_sca_field_if_not_empty(event, name, summary[name])
    _add_sca_field_if_not_empty(event, "score", summary["score"].partition(".")[0])
    _add_sca_field_if_not_empty(event, "file", summary["file"])


def _apply_agent_policy_list(event: Event, message: Any, results: AssessmentResults) -> None:
    results.retain_only_listed_policies(
        event.agent_id, set(list_strings_in_array(get_member(message, "policies"))[:MAX_POLICIES])
    )


def _decode_dump_end(event: Event, message: Any, results: AssessmentResults) -> None:
    policy_id, scan = as_text(get_member(message, "policy_id")), as_text(get_member(message, "scan_id"))
    if not policy_id or not scan:
        raise NoEvent("a dump_end without policy_id or scan_id")
    results.finish_full_result_dump(event.agent_id, policy_id, scan, event.at)


_DECODERS = {
    "check": _decode_check,
    "summary": _decode_summary,
    "policies": _apply_agent_policy_list,
    "dump_end": _decode_dump_end,
}


def _add_sca_field_if_not_empty(event: Event, name: str, value: str) -> None:
    if value:
        add_text_field(event, f"sca.{name}", value)
