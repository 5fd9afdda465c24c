"""Converts JSON logs of cloud services and other products to records that Sigma rules can match. Pure.

    {"integration":"aws","aws":{"eventSource":"iam.amazonaws.com","eventName":"CreateUser","resources":[{"type":"a"}]}}
        ->  aws/cloudtrail with eventName=CreateUser, resources.type=a, resources={"type":"a"}

A product is recognized by members that all its logs have. The log is parsed again, because decoders stop at 256 fields
and do not look into arrays. Source: the products' log schemas; the wrappers of the stock agent's modules.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

import orjson

from garrison.analysis.decoders import cjson
from garrison.analysis.event import Event
from garrison.analysis.modules.module_json import as_text, encode_text, get_member, is_object, iter_members
from tests.oracle.sigma.record import (
    SEPARATOR,
    WHOLE_TEXT,
    RecordReader,
    SigmaRecord,
    normalize_field_name,
)

MAX_LEVELS = 12
"""Maximum JSON nesting depth that is flattened into fields; deeper values stay JSON text."""
MAX_NAME_BYTES = 256
"""Maximum length of a dotted field name; members with longer names are skipped."""


@dataclass(frozen=True, slots=True)
class JsonProduct:
    """Recognizes the JSON logs of one product.

    A log gets the Sigma log sources in `sources` if it has every JSON member listed in `marks`. An entry `name=a|b`
    also requires the value `a` or `b`.

    `names` maps additional Sigma field names to the JSON members that hold their values, separated by spaces.
    """

    sources: tuple[str, ...]
    marks: tuple[str, ...]
    names: Mapping[str, str] = field(default_factory=dict)


_PROCESS = "macos/process_creation"
_AZURE_AUDIT = {
    "properties.message": "activityDisplayName",
    "operationName": "activityDisplayName",
    "activityType": "activityDisplayName",
    "Status": "result",
    "failure_status_reason": "resultReason",
    "properties.result": "result",
    "properties.targetResources": "targetResources",
}
_AZURE_ACTIVITY = {
    "operationName": "OperationNameValue",
    "OperationNameValue": "operationName",
    "CategoryValue": "category",
}
_AZURE_ACTIVITY_API = {  # the REST API and the portal wrap each name with its translation
    "operationName": "operationName.value",
    "OperationNameValue": "operationName.value",
    "CategoryValue": "category.value",
    "ResourceProviderValue": "resourceProviderName.value",
}
_AZURE_SIGN_IN = {
    "ResultType": "status.errorCode",
    "ResultDescription": "status.failureReason",
    "ClientApp": "clientAppUsed",
    "Username": "userPrincipalName",
}
_AZURE_SIGN_IN_LOGS = (
    "SignInLogs|NonInteractiveUserSignInLogs|ServicePrincipalSignInLogs|ManagedIdentitySignInLogs"
)
_KUBERNETES = {
    "apiGroup": "objectRef.apiGroup",
    "hostPath": "requestObject.spec.volumes.hostPath.path",
    "capabilities": "requestObject.spec.containers.securityContext.capabilities.add",
}
_GCP = {
    "eventService": "protoPayload.serviceName",
    "eventName": "protoPayload.metadata.event.eventName",
    "gcp.audit.method_name": "protoPayload.methodName",
    "data.protoPayload.logName": "logName",
    "data.protoPayload.resource.type": "resource.type",
    **{
        f"data.protoPayload.{name}": f"protoPayload.{name}"
        for name in ("methodName", "serviceName", "authorizationInfo.permission", "authorizationInfo.granted")
    },
}
_WORKSPACE_SOURCES = ("gcp/google_workspace.admin", "gcp/google_workspace.login")
_WORKSPACE_REPORT = dict.fromkeys(("eventName", "protoPayload.metadata.event.eventName"), "events.name")
_SURICATA_DNS = {  # the versions 1 and 2 of the record have `rrname`, and version 3 has `queries`
    "query": "dns.rrname dns.queries.rrname",
    "record_type": "dns.rrtype dns.queries.rrtype",
    "answer": "dns.rdata dns.answers.rdata dns.grouped.A dns.grouped.AAAA dns.grouped.CNAME dns.grouped.TXT",
}
_ESLOGGER = {
    "Image": "event.exec.target.executable.path",
    "CommandLine": "event.exec.args",
    "CurrentDirectory": "event.exec.cwd.path",
    "ParentImage": "process.executable.path",
}
PRODUCTS = (
    JsonProduct(
        ("aws/cloudtrail",), ("eventSource", "eventName", "awsRegion"), {"src_ip": "sourceIPAddress"}
    ),
    JsonProduct(
        ("azure/activitylogs",),
        ("resourceId", "category=Administrative|Write|Delete|Action"),
        _AZURE_ACTIVITY,
    ),
    JsonProduct(("azure/activitylogs",), ("OperationNameValue",), _AZURE_ACTIVITY),
    JsonProduct(("azure/activitylogs",), ("eventDataId", "operationName", "resourceId"), _AZURE_ACTIVITY_API),
    JsonProduct(("azure/auditlogs",), ("loggedByService", "activityDisplayName"), _AZURE_AUDIT),
    JsonProduct(("azure/signinlogs",), ("conditionalAccessStatus", "userPrincipalName"), _AZURE_SIGN_IN),
    JsonProduct(("azure/signinlogs",), ("resultType", f"category={_AZURE_SIGN_IN_LOGS}"), _AZURE_SIGN_IN),
    JsonProduct(("azure/riskdetection",), ("riskEventType",)),
    JsonProduct(("bitbucket/audit",), ("auditType",)),
    JsonProduct(("dns",), ("event_type=dns", "dns"), _SURICATA_DNS),
    JsonProduct(("gcp/gcp.audit", *_WORKSPACE_SOURCES), ("protoPayload", "logName"), _GCP),
    JsonProduct(
        _WORKSPACE_SOURCES, ("kind=admin#reports#activity|audit#activity", "events"), _WORKSPACE_REPORT
    ),
    JsonProduct(("github/audit",), ("integration=github", "action")),
    JsonProduct(("github/audit",), ("_document_id", "action")),
    JsonProduct(("kubernetes/audit", "kubernetes/application/audit"), ("auditID", "verb"), _KUBERNETES),
    JsonProduct(("m365/audit",), ("Workload", "Operation")),
    JsonProduct((_PROCESS,), ("mach_time", "event_type=9"), _ESLOGGER),
    JsonProduct(("okta/okta",), ("eventType", "published", "actor")),
    JsonProduct(("onelogin/onelogin.events",), ("event_type_id", "account_id")),
    JsonProduct(("opencanary/application",), ("logtype", "node_id")),
    JsonProduct(("zeek/dce_rpc",), ("id.orig_h", "endpoint", "operation")),
    JsonProduct(
        ("zeek/dns", "dns"),
        ("id.orig_h", "trans_id"),
        {"record_type": "qtype_name", "answer": "answers", "src_ip": "id.orig_h"},
    ),
    JsonProduct(
        ("zeek/http",),
        ("id.orig_h", "request_body_len", "tags"),
        {"c-uri": "uri", "c-useragent": "user_agent"},
    ),
    JsonProduct(("zeek/kerberos",), ("id.orig_h", "request_type=AS|TGS")),
    JsonProduct(("zeek/rdp",), ("id.orig_h", "cert_count")),
    JsonProduct(("zeek/smb_files",), ("id.orig_h", "action", "name", "size")),
    JsonProduct(("zeek/x509",), ("certificate.serial",)),
)


def _parse_members_identifying_product(product: JsonProduct) -> dict[str, list[str]]:
    marks = (mark.partition("=") for mark in product.marks)
    return {name.lower(): values.split("|") if values else [] for name, _, values in marks}


_MARKS = [(product, _parse_members_identifying_product(product)) for product in PRODUCTS]


def _convert_json_event_to_sigma(event: Event) -> list[SigmaRecord]:
    if not event.log.startswith(b"{"):
        return []
    try:
        log_members = _list_members_including_wrapped(cjson.parse_with_fast_path(event.log))
    except cjson.NotJson:  # the JSON decoder reports it
        return []
    top = {name.lower(): value for name, value in log_members}
    for product, marks in _MARKS:
        if marks.keys() <= top.keys() and all(
            not values or as_text(top[name]) in values for name, values in marks.items()
        ):
            return [
                SigmaRecord(
                    product.sources,
                    _flatten_members_to_sigma_fields(product, log_members) | {WHOLE_TEXT: event.log},
                )
            ]
    return []


def _list_members_including_wrapped(parsed_log: Any) -> list[tuple[str, Any]]:
    """Return the (name, value) pairs of a JSON log.

    Members nested in an agent module's wrapper object or in Azure's `properties` are included as if they were
    top-level.
    """
    module = get_member(parsed_log, "integration")
    own_members = [(name, value) for name, value in iter_members(parsed_log) if name != module]
    if isinstance(module, str):
        own_members += iter_members(get_member(parsed_log, module))
    return [*iter_members(get_member(parsed_log, "properties")), *own_members]


def _flatten_members_to_sigma_fields(
    product: JsonProduct, log_members: list[tuple[str, Any]]
) -> dict[bytes, bytes]:
    lists: dict[bytes, list[bytes]] = {}
    for name, value in log_members:
        _flatten_json_value(lists, normalize_field_name(encode_text(name)), value, 1)
    for sigma_name, member_names in product.names.items():
        for member_name in member_names.split():
            lists.setdefault(normalize_field_name(sigma_name.encode()), []).extend(
                lists.get(normalize_field_name(member_name.encode()), [])
            )
    if _PROCESS in product.sources:
        lists[b"commandline"] = [b" ".join(lists[b"commandline"])]
    elif product.names is _SURICATA_DNS:
        if lists.get(b"dns.type") == [b"response"] or lists.get(b"srcport") == [b"53"] != lists.get(
            b"destport"
        ):
            lists[b"srcip"] = lists.get(
                b"destip", []
            )  # rules mean the client, but this record names the server first
    elif product.names is _WORKSPACE_REPORT:
        services = [name + b".googleapis.com" for name in lists.get(b"id.applicationname", [])]
        lists[b"eventservice"] = lists[b"protopayload.servicename"] = services
        _add_workspace_parameters(lists, b"events.parameters")
    elif product.names is _GCP:
        _add_workspace_parameters(lists, b"protopayload.metadata.event.parameter")
    elif product.names is _AZURE_SIGN_IN:  # rules use the word of Azure's portal
        lists.setdefault(b"status", []).append(b"Success" if b"0" in lists[b"resulttype"] else b"Failure")
        if (
            "networkLocationDetails",
            [],
        ) in log_members:  # and the text of Log Analytics for this empty array
            lists[b"networklocationdetails"] = [b"[]"]
    return {key: SEPARATOR.join(dict.fromkeys(filter(None, texts))) for key, texts in lists.items()}


def _add_workspace_parameters(values_by_key: dict[bytes, list[bytes]], key: bytes) -> None:
    """Add a field for each parameter below `key`: `{"name":"NEW_VALUE","value":"false"}` gives `new_value`."""
    parameters: dict[bytes, list[bytes]] = {}
    for text in values_by_key.get(key, []):
        try:
            parameter = cjson.parse_with_fast_path(text)
        except cjson.NotJson:
            continue
        if isinstance(name := get_member(parameter, "name"), str):
            for member in ("value", "multiValue", "multiStrValue", "boolValue", "intValue"):
                _flatten_json_value(
                    parameters, normalize_field_name(encode_text(name)), get_member(parameter, member), 1
                )
    for parameter_name, values in parameters.items():
        values_by_key.setdefault(parameter_name, values)


def _flatten_json_value(values_by_key: dict[bytes, list[bytes]], key: bytes, value: Any, depth: int) -> None:
    """Flatten a JSON value into `values_by_key`.

    Array elements are added under the same key. An object is added as JSON text, and its members are added under dotted
    keys.
    """
    if value is None or len(key) > MAX_NAME_BYTES:
        return
    if type(value) is list and depth < MAX_LEVELS:
        for element in value:
            _flatten_json_value(values_by_key, key, element, depth + 1)
        return
    values_by_key.setdefault(key, []).append(
        encode_text(value) if isinstance(value, str) else _serialize_json_value(value)
    )
    if is_object(value) and depth < MAX_LEVELS:
        for name, inner in iter_members(value):
            _flatten_json_value(
                values_by_key, key + b"." + normalize_field_name(encode_text(name)), inner, depth + 1
            )


def _serialize_json_value(value: Any) -> bytes:
    if isinstance(value, float):
        return cjson.format_field_number(value).encode()
    try:
        return orjson.dumps(value, option=orjson.OPT_PASSTHROUGH_SUBCLASS)
    except TypeError:  # a value of the tolerant parser
        return encode_text(cjson.format_compact(value))


READER = RecordReader(
    _convert_json_event_to_sigma, {source: None for product in PRODUCTS for source in product.sources}
)
