"""An alert in the Elastic Common Schema, and as a Detection Finding or Incident Finding of OCSF. Pure.

Common fields get their standard names. The whole alert stays in `garrison` (ECS) or `unmapped` (OCSF).
Sources: https://www.elastic.co/docs/reference/ecs, https://schema.ocsf.io/1.8.0/classes/detection_finding.
"""

from __future__ import annotations

import re
from bisect import bisect_right
from collections.abc import Sequence
from dataclasses import replace
from typing import Any

import orjson

from garrison.alerts.attack import load_attack_table
from garrison.config.sections.checks import is_ip_address
from garrison.config.sections.reading import parse_whole_number
from garrison.core import version
from garrison.core.addresses import parse_ip_address
from garrison.core.times import parse_iso_time
from garrison.history.search.values import get_field_texts, list_indicator_hits
from garrison.outputs.alert import OutgoingAlert
from garrison.outputs.common_fields import (
    AlertProcess,
    ecs_categories,
    extract_cves,
    extract_parent_process,
    extract_process,
    get_first_nonempty_field,
)

_ECS_TEXTS = {
    "message": "rule.description",
    "rule.id": "rule.id",
    "rule.name": "rule.description",
    "agent.id": "agent.id",
    "agent.name": "agent.name",
    "host.name": "agent.name",
    "observer.name": "manager.name",
    "event.original": "full_log",
    "event.action": "data.action",
    "source.address": "source.ip",
    "destination.address": "destination.ip",
    "url.original": "data.url",
    "vulnerability.severity": "data.vulnerability.severity",
    "package.name": "data.vulnerability.package.name",
    "package.version": "data.vulnerability.package.version",
    "file.hash.sha256": "syscheck.sha256_after",
}
_ECS_LISTS = {
    "tags": "rule.groups",
    "threat.technique.id": "rule.mitre.id",
    "threat.technique.name": "rule.mitre.technique",
    "threat.tactic.name": "rule.mitre.tactic",
}
_ECS_PLACE = {
    "geo.country_iso_code": "country_code2",
    "geo.country_name": "country_name",
    "geo.region_name": "region_name",
    "geo.city_name": "city_name",
    "geo.location.lat": "lat",
    "geo.location.lon": "lon",
    "as.number": "as_number",
    "as.organization.name": "as_organization",
}
_OCSF_PLACE = {
    "location.country": "country_code2",
    "location.city": "city_name",
    "location.lat": "lat",
    "location.long": "lon",
    "autonomous_system.number": "as_number",
    "autonomous_system.name": "as_organization",
}
"""OCSF wants a code for the region, and an alert has only its name."""
_ECS_HASH = {kind: ("file", f"file.hash.{kind}") for kind in ("md5", "sha1", "sha256")}
_ECS_INDICATORS = {"domain": ("domain-name", "url.domain"), "url": ("url", "url.original"), **_ECS_HASH}
"""The type of an indicator, and the member for its value, by its kind. The other kinds are addresses and networks."""
_SEVERITY_LEVELS = (0, 4, 7, 12, 15)
"""The lowest rule level for each OCSF severity: informational, low, medium, high and critical."""
_OCSF_STATUSES = {"open": 1, "acknowledged": 2, "closed": 5}
"""New, In Progress, Closed."""
_OCSF_VERDICTS = {"false_positive": 1, "true_positive": 2, "benign": 5}
_OCSF_DUPLICATE = 10
_OCSF_PRODUCT = {"name": "Garrison", "vendor_name": "Garrison", "version": version.GARRISON}
UNASSIGNED_GROUP = "unassigned"
"""The group of an incident without an owner, because OCSF 1.8.0 demands an assignee or a group."""


def convert_to_schema(batch: Sequence[OutgoingAlert], schema: str) -> Sequence[OutgoingAlert]:
    """Return the alerts with their JSON line converted to the given schema: `wazuh` (unchanged), `ecs` or `ocsf`."""
    if schema == "wazuh":
        return batch
    convert = to_ecs_event if schema == "ecs" else to_ocsf_finding
    return [replace(alert, decoded=alert.fields, line=orjson.dumps(convert(alert))) for alert in batch]


def to_ecs_event(alert: OutgoingAlert) -> dict[str, Any]:
    """Convert an alert to an Elastic Common Schema event. `event.severity` is the rule's level."""
    process, cves = extract_process(alert), extract_cves(alert)
    return _nest_dotted_keys(
        {
            "@timestamp": alert.at.isoformat(timespec="milliseconds"),
            "ecs.version": "9.4.0",
            "event.kind": "alert",
            "event.id": alert.id,
            "event.severity": alert.level,
            "event.category": ecs_categories(alert),
            "event.outcome": _derive_ecs_event_outcome(alert),
            "observer.product": "Garrison",
            "process": _to_ecs_process(process),
            "process.name": process.name or alert.field_text("predecoder.program_name"),
            "process.parent": _to_ecs_process(extract_parent_process(alert)),
            "user.name": get_first_nonempty_field(alert, "user.name", "source.user.name"),
            "file.path": get_first_nonempty_field(alert, "file.path"),
            "vulnerability.id": cves[0] if len(cves) == 1 else cves,
            "vulnerability.enumeration": "CVE" if cves else "",
            "source": _to_endpoint(alert, "src", _ECS_PLACE),
            "destination": _to_endpoint(alert, "dst", _ECS_PLACE),
            "source.user.name": get_first_nonempty_field(alert, "source.user.name"),
            **{name: alert.field_text(path) for name, path in _ECS_TEXTS.items()},
            **{name: get_field_texts(alert.fields, path) for name, path in _ECS_LISTS.items()},
            "threat.enrichments": list(map(_to_ecs_enrichment, list_indicator_hits(alert.fields))),
            "garrison": orjson.Fragment(alert.line),
        }
    )


def to_ocsf_finding(alert: OutgoingAlert) -> dict[str, Any]:
    """Convert an alert to an OCSF Detection Finding: class 2004, activity "Create", status "New"."""
    if "incident" in alert.fields:
        return to_ocsf_incident_finding(alert)
    evidence = _nest_dotted_keys(
        {
            "src_endpoint": _to_endpoint(alert, "src", _OCSF_PLACE),
            "dst_endpoint": _to_endpoint(alert, "dst", _OCSF_PLACE),
            "user.name": get_first_nonempty_field(alert, "user.name"),
            "actor.user.name": get_first_nonempty_field(alert, "source.user.name"),
            "process": _to_ocsf_process(extract_process(alert), alert.id, extract_parent_process(alert)),
            "file": _to_ocsf_file(get_first_nonempty_field(alert, "file.path")),
            "url.url_string": alert.field_text("data.url"),
        }
    )
    return _nest_dotted_keys(
        {
            "category_uid": 2,
            "category_name": "Findings",
            "class_uid": 2004,
            "class_name": "Detection Finding",
            "activity_id": 1,
            "type_uid": 200401,
            "status_id": 1,
            "severity_id": bisect_right(_SEVERITY_LEVELS, alert.level),
            "time": round(alert.at.timestamp() * 1000),
            "message": alert.field_text("rule.description"),
            "metadata.version": "1.8.0",
            "metadata.product": _OCSF_PRODUCT,
            "metadata.log_name": alert.field_text("location"),
            "finding_info.uid": alert.id,
            "finding_info.title": alert.field_text("rule.description"),
            "finding_info.types": get_field_texts(alert.fields, "rule.groups"),
            "finding_info.analytic": _to_ocsf_analytic(alert.field_text("rule.id")),
            "finding_info.attacks": _to_ocsf_attacks(get_field_texts(alert.fields, "rule.mitre.id")),
            "resources": [
                {"type": "agent", "uid": alert.field_text("agent.id"), "name": alert.field_text("agent.name")}
            ],
            "finding_info.tags": [{"name": "category", "values": ecs_categories(alert)}],
            "vulnerabilities": [_to_ocsf_vulnerability(alert, cve) for cve in extract_cves(alert)],
            "evidences": [evidence] if evidence else [],
            "enrichments": list(map(_to_ocsf_enrichment, list_indicator_hits(alert.fields))),
            "raw_data": alert.field_text("full_log"),
            "unmapped": orjson.Fragment(alert.line),
        }
    )


def to_ocsf_incident_finding(record: OutgoingAlert) -> dict[str, Any]:
    """Convert the record of an incident to an OCSF Incident Finding: class 2005, "Create", "Update" or "Close"."""
    incident, title = record.fields["incident"], record.field_text("rule.description")
    is_closed = incident["merged_into"] or incident["status"] == "closed"
    activity_id = 3 if is_closed else 1 if incident["change"] == "queued" else 2
    first_ms, last_ms = (
        round(moment.timestamp() * 1000) if (moment := parse_iso_time(incident.get(name, ""))) else None
        for name in ("first_at", "last_at")
    )
    finding = {
        "uid": f"incident-{incident['id']}",
        "title": incident["title"] or title,
        "desc": " ".join(incident["reasons"]),
        "related_analytics": [_to_ocsf_analytic(rule_id) for rule_id in incident["rule_ids"]],
    }
    return _nest_dotted_keys(
        {
            "category_uid": 2,
            "category_name": "Findings",
            "class_uid": 2005,
            "class_name": "Incident Finding",
            "activity_id": activity_id,
            "type_uid": 200500 + activity_id,
            "status_id": _OCSF_STATUSES["closed" if is_closed else incident["status"]],
            "verdict_id": _OCSF_DUPLICATE
            if incident["merged_into"]
            else _OCSF_VERDICTS.get(incident["verdict"]),
            "severity_id": bisect_right(_SEVERITY_LEVELS, record.level),
            "time": round(record.at.timestamp() * 1000),
            "start_time": first_ms,
            "end_time": last_ms,
            "message": title,
            "desc": record.field_text("full_log"),
            "assignee.name": incident["owner"],
            "assignee_group.name": "" if incident["owner"] else UNASSIGNED_GROUP,
            "metadata.uid": record.id,
            "metadata.version": "1.8.0",
            "metadata.product": _OCSF_PRODUCT,
            "finding_info_list": [_nest_dotted_keys(finding)],
            "attacks": _to_ocsf_attacks(incident["techniques"]),
            "observables": [
                *({"type_id": 1, "value": host["name"]} for host in incident["hosts"]),
                *({"type_id": 2, "value": address} for address in incident["addresses"]),
                *({"type_id": 4, "value": account} for account in incident["accounts"]),
            ],
            "unmapped": orjson.Fragment(record.line),
        }
    )


def _to_ocsf_analytic(rule_id: str) -> dict[str, Any]:
    """A rule has no name, and its description changes with the fields of each event."""
    return {"type_id": 1, "uid": rule_id, "name": f"Rule {rule_id}"}


def _to_ocsf_attacks(technique_ids: Sequence[str]) -> list[dict[str, Any]]:
    """A sub-technique comes with its technique. An unknown id is its own name."""
    techniques = load_attack_table().techniques

    def describe(uid: str) -> dict[str, str]:
        return {"uid": uid, "name": techniques[uid].name if uid in techniques else uid}

    return [
        {"technique": describe(uid.partition(".")[0])}
        | ({"sub_technique": describe(uid)} if "." in uid else {})
        for uid in technique_ids
    ]


def _derive_ecs_event_outcome(alert: OutgoingAlert) -> str:
    groups = get_field_texts(alert.fields, "rule.groups")
    if "authentication_success" in groups:
        return "success"
    return (
        "failure"
        if {"authentication_failed", "authentication_failures", "access_denied"} & set(groups)
        else ""
    )


def _to_ecs_process(process: AlertProcess) -> dict[str, Any]:
    members = {"name": process.name, "executable": process.executable, "command_line": process.command_line}
    return _nest_dotted_keys({**members, "pid": process.pid})


def _to_ocsf_process(process: AlertProcess, uid: str, parent: AlertProcess | None = None) -> dict[str, Any]:
    """Convert a process to an OCSF process object. OCSF requires an id, so `uid` is used if the log has no pid."""
    if not process.is_known:
        return {}
    return _nest_dotted_keys(
        {
            "name": process.name,
            "cmd_line": process.command_line,
            "file": _to_ocsf_file(process.executable),
            "pid": process.pid,
            "uid": uid if process.pid is None else "",
            "parent_process": _to_ocsf_process(parent, f"{uid}-parent") if parent else {},
        }
    )


def _to_ocsf_file(path: str) -> dict[str, Any]:
    return {"name": re.split(r"[/\\]", path)[-1] or path, "path": path, "type_id": 0} if path else {}


def _to_ocsf_vulnerability(alert: OutgoingAlert, cve: str) -> dict[str, Any]:
    package = {name: alert.field_text(f"data.vulnerability.package.{name}") for name in ("name", "version")}
    return _nest_dotted_keys(
        {
            "cve.uid": cve,
            "severity": alert.field_text("data.vulnerability.severity"),
            "affected_packages": [package] if all(package.values()) else [],
        }
    )


def _to_ecs_enrichment(hit: dict[str, Any]) -> dict[str, Any]:
    kind, value = hit.get("kind", ""), hit.get("value", "")
    type_name, member = _ECS_INDICATORS.get(kind, ("ipv6-addr" if ":" in value else "ipv4-addr", "ip"))
    return _nest_dotted_keys(
        {
            "indicator.type": type_name,
            "indicator.name": value,
            f"indicator.{member}": "" if kind == "network" else value,
            "indicator.provider": hit.get("feed"),
            "indicator.first_seen": hit.get("listed"),
            "matched.atomic": hit.get("observed"),
            "matched.field": hit.get("field"),
        }
    )


def _to_ocsf_enrichment(hit: dict[str, Any]) -> dict[str, Any]:
    members = {"name": hit.get("field"), "value": hit.get("observed"), "provider": hit.get("feed")}
    return _nest_dotted_keys({**members, "type": "indicator", "data": hit})


def _to_endpoint(alert: OutgoingAlert, src_or_dst: str, place_members: dict[str, str]) -> dict[str, Any]:
    """Return the alert's source or destination, with the place if that belongs to the same address."""
    endpoint = _extract_ip_and_port(alert, src_or_dst)
    place = alert.fields.get("GeoLocation" if src_or_dst == "src" else "DestinationGeoLocation", {})
    address = parse_ip_address(place.get("ip", "")) if place else None
    if address is None or parse_ip_address(endpoint.setdefault("ip", str(address))) != address:
        return endpoint
    values = place | place.get("location", {})
    return endpoint | _nest_dotted_keys({path: values.get(name) for path, name in place_members.items()})


def _extract_ip_and_port(alert: OutgoingAlert, src_or_dst: str) -> dict[str, Any]:
    """Return the alert's source or destination IP address and port.

    Invalid values are omitted, because receivers reject an event whose field has the wrong type.
    """
    address = alert.field_text("source.ip" if src_or_dst == "src" else "destination.ip")
    port = parse_whole_number(alert.field_text(f"data.{src_or_dst}port"))
    if not address or "%" in address or not is_ip_address(address):
        return {}
    return {"ip": address} if port is None or port > 65535 else {"ip": address, "port": port}


def _nest_dotted_keys(fields: dict[str, Any]) -> dict[str, Any]:
    """Return `{"a.b": 1}` as `{"a": {"b": 1}}`, without empty values."""
    root: dict[str, Any] = {}
    for path, value in fields.items():
        if value or value == 0:
            *parents, name = path.split(".")
            place = root
            for parent in parents:
                place = place.setdefault(parent, {})
            place[name] = value
    return root
