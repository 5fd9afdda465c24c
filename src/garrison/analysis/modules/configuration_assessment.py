"""Decodes configuration assessment events (queue p): results of checks and summaries of scans.

    {"type":"check","id":17,"policy":"CIS","policy_id":"cis","check":{"id":28500,"title":"...","result":"failed",...}}

A check gets fields, and can match a rule, only if its result differs from the agent's previous one. After the first
scan an agent sends all checks only on request; see `assessment_results`. Pure, except for the given memory.
Source: docs/protocol/alerts.md 7.4.
"""

from __future__ import annotations

from typing import Any

from garrison.analysis.decoders import cjson
from garrison.analysis.decoders.fields import add_named
from garrison.analysis.event import DecoderInfo, Event
from garrison.analysis.modules.assessment_results import NOT_APPLICABLE, FormerStates, Results
from garrison.analysis.modules.module_json import NoEvent, member, members, read_object, text, texts

MAX_POLICIES = 1_000
"""Policies of one agent."""

_CHECK_TEXTS = ("title", "description", "rationale", "remediation")
_CHECK_LISTS = ("file", "directory", "registry", "process", "command")
_SUMMARY_NEEDS = (
    "policy_id scan_id start_time end_time passed failed invalid total_checks score hash hash_file file name"
).split()


def decode(event: Event, results: Results, former: FormerStates | None = None) -> None:
    """Fill the event. Raises `NoEvent` if the message is none."""
    message = read_object(event)
    kind = text(member(message, "type"))
    decoder = _DECODERS.get(kind, _reject_unknown_type)
    event.decoder = DecoderInfo(name=b"sca")
    event.category = "ossec"
    if former is not None and (policy_id := text(member(message, "policy_id"))):
        results.recall(former, event.agent_id, policy_id, event.at)
    decoder(event, message, results)


def _reject_unknown_type(event: Event, message: Any, results: Results) -> None:
    raise NoEvent(f"type {text(member(message, 'type'))[:40]!r}")


def _decode_check(event: Event, message: Any, results: Results) -> None:
    check = member(message, "check")
    scan, policy, policy_id = (text(member(message, name)) for name in ("id", "policy", "policy_id"))
    identity, title = text(member(check, "id")), text(member(check, "title"))
    if not all((scan, policy, policy_id, identity, title)):
        raise NoEvent("a check without id, policy, policy_id, check.id or check.title")
    result = text(member(check, "result")) or NOT_APPLICABLE
    is_changed, before = results.check(event.agent_id, policy_id, identity, result, scan)
    if not is_changed:
        return
    _add_field(event, "type", "check")
    _add_field(event, "scan_id", scan)
    _add_field(event, "policy", policy)
    _add_field(event, "check.id", identity)
    for name in _CHECK_TEXTS:
        _add_field(event, f"check.{name}", text(member(check, name)))
    for name, value in members(member(check, "compliance")):
        _add_field(event, f"check.compliance.{name}", text(value))
    _add_field(event, "check.references", text(member(check, "references")))
    for name in _CHECK_LISTS:
        words = [word for word in text(member(check, name)).split(",") if word]
        _add_field(event, f"check.{name}", cjson.format_compact(words) if words else "")
    _add_field(event, "check.result", result)
    _add_field(event, "check.reason", text(member(check, "reason")))
    _add_field(event, "check.previous_result", before or "")


def _decode_summary(event: Event, message: Any, results: Results) -> None:
    summary = {name: text(member(message, name)) for name in _SUMMARY_NEEDS}
    missing = [name for name, value in summary.items() if not value]
    if missing:
        raise NoEvent(f"a summary without {', '.join(missing)}")
    is_first = bool(text(member(message, "first_scan"))) and text(member(message, "first_scan")) != "0"
    is_forced = member(message, "force_alert") is not None
    hashes = summary["hash"], summary["hash_file"]
    before = results.summary(event.agent_id, summary["policy_id"], hashes, is_first, event.at)
    if not is_forced and (is_first or before == summary["hash"]):
        return
    _add_field(event, "type", "summary")
    _add_field(event, "scan_id", summary["scan_id"])
    _add_field(event, "policy", summary["name"])
    _add_field(event, "description", text(member(message, "description")))
    for name in ("policy_id", "passed", "failed", "invalid", "total_checks"):
        _add_field(event, name, summary[name])
    _add_field(event, "score", summary["score"].partition(".")[0])
    _add_field(event, "file", summary["file"])


def _decode_policies(event: Event, message: Any, results: Results) -> None:
    results.keep_only(event.agent_id, set(texts(member(message, "policies"))[:MAX_POLICIES]))


def _decode_dump_end(event: Event, message: Any, results: Results) -> None:
    policy_id, scan = text(member(message, "policy_id")), text(member(message, "scan_id"))
    if not policy_id or not scan:
        raise NoEvent("a dump_end without policy_id or scan_id")
    results.end_dump(event.agent_id, policy_id, scan, event.at)


_DECODERS = {
    "check": _decode_check,
    "summary": _decode_summary,
    "policies": _decode_policies,
    "dump_end": _decode_dump_end,
}


def _add_field(event: Event, name: str, value: str) -> None:
    if value:
        add_named(event, f"sca.{name}", value)
