"""JSON logs of cloud services and other products as Sigma records. Pure.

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
from garrison.analysis.modules.module_json import encode_text, is_object, member, members
from garrison.analysis.sigma.record import SEPARATOR, WHOLE_TEXT, RecordReader, SigmaRecord, field_key

MAX_LEVELS = 12
"""Levels that become fields; deeper ones stay text."""
MAX_NAME_BYTES = 256
"""Length of a dotted name."""


@dataclass(frozen=True, slots=True)
class JsonProduct:
    """A log has these `sources` if it has all members of `marks`; `name=a|b` also demands one of these values.

    `names` maps further names that rules use to the members that they mean.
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
    "gcp.audit.method_name": "protoPayload.methodName",
    "data.protoPayload.logName": "logName",
    "data.protoPayload.resource.type": "resource.type",
    **{
        f"data.protoPayload.{name}": f"protoPayload.{name}"
        for name in ("methodName", "serviceName", "authorizationInfo.permission", "authorizationInfo.granted")
    },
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
    JsonProduct(("azure/activitylogs",), ("resourceId", "category=Administrative"), _AZURE_ACTIVITY),
    JsonProduct(("azure/activitylogs",), ("OperationNameValue",), _AZURE_ACTIVITY),
    JsonProduct(("azure/activitylogs",), ("eventDataId", "operationName", "resourceId"), _AZURE_ACTIVITY_API),
    JsonProduct(("azure/auditlogs",), ("loggedByService", "activityDisplayName"), _AZURE_AUDIT),
    JsonProduct(("azure/signinlogs",), ("conditionalAccessStatus", "userPrincipalName"), _AZURE_SIGN_IN),
    JsonProduct(("azure/signinlogs",), ("resultType", f"category={_AZURE_SIGN_IN_LOGS}"), _AZURE_SIGN_IN),
    JsonProduct(("azure/riskdetection",), ("riskEventType",)),
    JsonProduct(("bitbucket/audit",), ("auditType",)),
    JsonProduct(("gcp/gcp.audit", "gcp/google_workspace.login"), ("protoPayload", "logName"), _GCP),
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


def _parse_marks(product: JsonProduct) -> dict[str, list[str]]:
    marks = (mark.partition("=") for mark in product.marks)
    return {name.lower(): values.split("|") if values else [] for name, _, values in marks}


_MARKS = [(product, _parse_marks(product)) for product in PRODUCTS]


def _read_records(event: Event) -> list[SigmaRecord]:
    if not event.log.startswith(b"{"):
        return []
    try:
        log_members = _unwrap_members(cjson.parse_quickly(event.log))
    except cjson.NotJson:  # the JSON decoder reports it
        return []
    top = {name.lower(): value for name, value in log_members}
    for product, marks in _MARKS:
        if marks.keys() <= top.keys() and all(
            not values or (isinstance(top[name], str | int) and str(top[name]) in values)
            for name, values in marks.items()
        ):
            return [
                SigmaRecord(product.sources, _collect_fields(product, log_members) | {WHOLE_TEXT: event.log})
            ]
    return []


def _unwrap_members(log: Any) -> list[tuple[str, Any]]:
    """Return the members of a log, and those inside a module's wrapper and inside Azure's `properties`."""
    module = member(log, "integration")
    own_members = [(name, value) for name, value in members(log) if name != module]
    if isinstance(module, str):
        own_members += members(member(log, module))
    return [*members(member(log, "properties")), *own_members]


def _collect_fields(product: JsonProduct, found: list[tuple[str, Any]]) -> dict[bytes, bytes]:
    lists: dict[bytes, list[bytes]] = {}
    for name, value in found:
        _add_value(lists, field_key(encode_text(name)), value, 1)
    for theirs, ours in product.names.items():
        lists.setdefault(field_key(theirs.encode()), []).extend(lists.get(field_key(ours.encode()), []))
    if _PROCESS in product.sources:
        lists[b"commandline"] = [b" ".join(lists[b"commandline"])]
    elif product.names is _AZURE_SIGN_IN:  # rules use the word of Azure's portal
        lists.setdefault(b"status", []).append(b"Success" if b"0" in lists[b"resulttype"] else b"Failure")
        if ("networkLocationDetails", []) in found:  # and the text of Log Analytics for this empty array
            lists[b"networklocationdetails"] = [b"[]"]
    return {key: SEPARATOR.join(dict.fromkeys(filter(None, texts))) for key, texts in lists.items()}


def _add_value(lists: dict[bytes, list[bytes]], key: bytes, value: Any, level: int) -> None:
    """Add a value under `key`: an array element by element, an object as its text and as its members."""
    if value is None or len(key) > MAX_NAME_BYTES:
        return
    if type(value) is list and level < MAX_LEVELS:
        for element in value:
            _add_value(lists, key, element, level + 1)
        return
    lists.setdefault(key, []).append(encode_text(value) if isinstance(value, str) else _format_value(value))
    if is_object(value) and level < MAX_LEVELS:
        for name, inner in members(value):
            _add_value(lists, key + b"." + field_key(encode_text(name)), inner, level + 1)


def _format_value(value: Any) -> bytes:
    if isinstance(value, float):
        return cjson.format_number(value).encode()
    try:
        return orjson.dumps(value, option=orjson.OPT_PASSTHROUGH_SUBCLASS)
    except TypeError:  # a value of the tolerant parser
        return encode_text(cjson.format_compact(value))


READER = RecordReader(_read_records, {source: None for product in PRODUCTS for source in product.sources})
