"""Each log source finds its own logs with the right fields, and no others."""

from __future__ import annotations

import json
from dataclasses import replace
from functools import cache

import pytest

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Source
from garrison.sigma.convert import SourceOptions
from tests.sigma.lab import SigmaLab, converted, rule, set_file, windows
from tests.support.reference import full_program, reference_path

HEAD = "Dec 10 06:55:46 gate "
AUDIT = "msg=audit(1795600000.123:45):"
CALL = f'type=SYSCALL {AUDIT} syscall=59 a0=55 pid=9 uid=0 exe="/usr/bin/dash"\x1dSYSCALL=execve UID="root"'
TIME = "[10/Dec/2026:06:55:46 +0000]"
PROCESS = "product: {}, category: process_creation".format
SERVICE = "product: {}, service: {}".format
ZEEK = {"id.orig_h": "192.0.2.1"}
LAUREL = {
    "ID": "1795600000.123:45",
    "SYSCALL": {"exe": "/usr/bin/chmod", "PPID": {"exe": "/opt/my shop"}},
    "EXECVE": {"ARGV": ["chmod", "%2bs", "a b"]},
}

# fmt: off
CASES: dict[str, tuple[str, str, object]] = {
    "sysmon": (PROCESS("windows"), "{Image: a.exe}", windows(1, Image="a.exe")),
    "other-event": ("product: windows, category: network_connection", "{Image: a.exe}", windows(3, Image="a.exe")),
    "other-channel": (SERVICE("windows", "system"), "{Image: a.exe}", windows(1, "System", Image="a.exe")),
    "security": (PROCESS("windows"), r"{Image: b.exe, ParentImage: p.exe, User: 'D\ana', IntegrityLevel: High}",
        windows(4688, "Security", NewProcessName="b.exe", ParentProcessName="p.exe", SubjectUserName="ana", SubjectDomainName="D", TargetUserName="-", MandatoryLabel="S-1-16-12288")),
    "policy": (SERVICE("windows", "security"), "{AuditPolicyChanges|contains: '%%8448'}", windows(4719, "Security", AuditPolicyChanges="%%8448")),
    "key-added": ("product: windows, category: registry_add", "{TargetObject: k}", windows(12, EventType="CreateKey", TargetObject="k")),
    "key-deleted": ("product: windows, category: registry_delete", "{TargetObject: k}", windows(12, EventType="DeleteKey", TargetObject="k")),
    "powershell-7": ("product: windows, category: ps_script", "{ScriptBlockText: s}", windows(4104, "PowerShellCore/Operational", ScriptBlockText="s")),
    "defender": ("category: antivirus", "{Signature: EICAR}", windows(1116, "Microsoft-Windows-Windows Defender/Operational", **{"Threat Name": "EICAR"})),
    "linux-sysmon": (PROCESS("linux"), "{CommandLine: a && b}",
        HEAD + 'sysmon: <Event><System><EventID>1</EventID></System><EventData><Data Name="CommandLine">a &amp;&amp; b</Data></EventData></Event>'),
    "audit-process": (PROCESS("linux"), "{Image: /usr/bin/dash, CommandLine: sh -c a b 20, CurrentDirectory: /tmp, User: root}",
        f'node=n {CALL} node=n type=EXECVE {AUDIT} argc=4 a0="sh" a1="-c" a2_len=6 a2[0]=6120 node=n type=EXECVE {AUDIT}  a2[1]=62 a3="20" node=n type=CWD {AUDIT} cwd="/tmp"'),
    "audit-link": (PROCESS("linux"), "{Image|endswith|all: [/dash, /opt/sh]}",
        f'{CALL} type=EXECVE {AUDIT} argc=1 a0="./sh" type=CWD {AUDIT} cwd="/opt" type=PATH {AUDIT} item=0 name="./sh" type=PATH {AUDIT} item=1 name="/lib/ld.so"'),
    "audit-alone": (PROCESS("linux"), "{Image|endswith: /id}", f'type=EXECVE {AUDIT} argc=1 a0="id"'),
    "audit-file": ("product: linux, category: file_event", "{TargetFilename: /etc/x}", f'{CALL} type=CWD {AUDIT} cwd="/tmp" type=PATH {AUDIT} name="../etc/x" nametype=CREATE'),
    "audit-path": (SERVICE("linux", "auditd"), "{type: PATH, name: /b}", f'{CALL} type=PATH {AUDIT} name="/a" type=PATH {AUDIT} name="/b"'),
    "audit-call": (SERVICE("linux", "auditd"), "{SYSCALL: execve, a0: 26}", CALL.replace("a0=55", "a0=26")),
    "audit-user": (SERVICE("linux", "auditd"), "{op: login, res: failed}", f"type=USER_LOGIN {AUDIT} pid=1 msg='op=login res=failed'"),
    "sshd": (SERVICE("linux", "sshd"), "[odd knock]", HEAD + "sshd-session[7]: an odd knock"),
    "cron": (SERVICE("linux", "cron"), "[odd knock]", HEAD + "CRON[7]: an odd knock"),
    "nginx": ("service: nginx", "[signal 6]", "2026/11/25 10:00:01 [alert] 12#12: worker process 13 exited on signal 6"),
    "web": ("category: webserver", "{cs-uri-stem: /a.php, cs-uri-query|all: ['q=1 2', '/a.php?*'], sc-status: 404, cs-referer: null, cs-user-agent: curl}",
        f'2001:db8::1 - - {TIME} "GET /a.php?q=1 2 HTTP/1.1" 404 12 "-" "curl"'),
    "web-host": ("category: webserver", "{cs-host: example.org, cs-username: ana}", f'example.org:443 192.0.2.1 - ana {TIME} "GET / HTTP/2.0" 200 1'),
    "squid": ("category: proxy", "{cs-host: example.org, c-uri-extension: exe, dst_ip: 192.0.2.9}",
        "1795600000.123     12 192.0.2.1 TCP_MISS/200 9 GET http://example.org:81/a.exe? - HIER_DIRECT/192.0.2.9 text/plain"),
    "squid-combined": ("category: proxy", "{cs-host: example.org, c-useragent: curl}",
        f'192.0.2.1 - - {TIME} "CONNECT example.org:443 HTTP/1.1" 200 9 "-" "curl" TCP_TUNNEL:HIER_DIRECT'),
    "bind": ("category: dns", "{query: a.example, record_type: TXT}", HEAD + "named[9]: client @0x7f 192.0.2.1#4000 (a.example): query: a.example IN TXT +E(0)K (192.0.2.2)"),
    "dnsmasq": ("category: dns", "{query: b.example}", HEAD + "dnsmasq[9]: query[A] b.example from 192.0.2.1"),
    "unbound": ("category: dns", "{query: c.example}", HEAD + "unbound[9]: [9:0] info: 192.0.2.1 c.example. A IN"),
    "unbound-file": ("category: dns", "{query: d.example}", "[1798157899] unbound[25157:0] info: 127.0.0.1 d.example. TXT IN"),
    "zeek": ("category: dns", "{answer: two}", {"id.orig_h": "192.0.2.1", "trans_id": 1, "answers": ["one", "two"]}),
    "suricata-1": ("category: dns", "{query: e.example, answer: 192.0.2.5, src_ip: 192.0.2.1}",
        {"event_type": "dns", "src_ip": "192.0.2.2", "src_port": 53, "dest_ip": "192.0.2.1", "dest_port": 4000, "dns": {"type": "answer", "rrname": "e.example", "rdata": "192.0.2.5"}}),
    "suricata-2": ("category: dns", "{query: f.example, record_type: TXT, answer: three, src_ip: 192.0.2.1}",
        {"event_type": "dns", "src_ip": "192.0.2.1", "dest_ip": "192.0.2.2", "dns": {"version": 2, "type": "answer", "rrname": "f.example", "rrtype": "TXT", "grouped": {"TXT": ["three"]}}}),
    "suricata-3-request": ("category: dns", "{query: h.example, record_type: A, src_ip: 192.0.2.1}",
        {"event_type": "dns", "src_ip": "192.0.2.1", "dns": {"version": 3, "type": "request", "queries": [{"rrname": "g.example", "rrtype": "A"}, {"rrname": "h.example", "rrtype": "A"}]}}),
    "suricata-3-response": ("category: dns", "{query: i.example, answer: 192.0.2.6, src_ip: 192.0.2.1}",
        {"event_type": "dns", "src_ip": "192.0.2.2", "dest_ip": "192.0.2.1", "dns": {"version": 3, "type": "response", "queries": [{"rrname": "i.example"}], "answers": [{"rdata": "192.0.2.6"}]}}),
    "laurel": (PROCESS("linux"), "{Image: /usr/bin/chmod, CommandLine: chmod +s a b, ParentImage: /opt/my shop}", LAUREL),
    "falco": ("product: falco", "{rule: Test, proc.name: top}", {"rule": "Test", "priority": "Notice", "output_fields": {"evt.type": "open", "proc.name": "top", "proc.cmdline": "top -b", "proc.exepath": "/bin/top"}}),
    "falco-process": (PROCESS("linux"), "{Image: /bin/top, CommandLine: top -b}", {"rule": "B", "priority": "Notice", "output_fields": {"evt.type": "execve", "proc.cmdline": "top -b", "proc.exepath": "/bin/top"}}),
    "osquery": ("product: osquery", "{name: processes, action: removed, columns.name: df, pid: 7}",
        {"name": "processes", "calendarTime": "t", "action": "removed", "columns": {"name": "df", "pid": "7", "path": "/bin/df", "cmdline": "df -h"}}),
    "osquery-process": (PROCESS("linux"), "{Image: /bin/df, CommandLine: df -h}", {"osquery": {"name": "p", "calendarTime": "t", "action": "added", "columns": {"path": "/bin/df", "cmdline": "df -h"}}}),
    "workspace-report": (SERVICE("gcp", "google_workspace.admin"), "{eventService: admin.googleapis.com, eventName: ENFORCE, new_value: 'false'}",
        {"kind": "admin#reports#activity", "id": {"applicationName": "admin"}, "events": [{"name": "ENFORCE", "parameters": [{"name": "NEW_VALUE", "value": "false"}]}]}),
    "workspace-admin": (SERVICE("gcp", "google_workspace.admin"), "{eventService: admin.googleapis.com, eventName: CHANGE, setting_name: s}",
        {"logName": "l", "protoPayload": {"serviceName": "admin.googleapis.com", "metadata": {"event": [{"eventName": "CHANGE", "parameter": [{"name": "SETTING_NAME", "value": "s"}]}]}}}),
    "fortigate": (SERVICE("fortigate", "event"), "{action: Add, cfgpath: system.admin}", 'date=2026-12-10 logid="0100044547" type="event" action="Add" cfgpath="system.admin"'),
    "cloudtrail": (SERVICE("aws", "cloudtrail"), "{eventName: Run, errorCode: null, requestParameters.list.enable: false, requestParameters|contains: '\"enable\":true'}",
        {"integration": "aws", "aws": {**{f"pad{n}": n for n in range(300)}, "eventSource": "s", "eventName": "Run", "awsRegion": "r", "errorCode": None, "requestParameters": {"list": [{"enable": True}, {"enable": False}]}}}),
    "m365": (SERVICE("m365", "audit"), "{Operation: New-InboxRule, Parameters|contains: ForwardTo}",
        {"integration": "office365", "office365": {"Workload": "Exchange", "Operation": "New-InboxRule", "Parameters": [{"Name": "ForwardTo"}]}}),
    "entra-audit": (SERVICE("azure", "auditlogs"), "{Category: Policy, properties.message: Add policy}",
        {"category": "AuditLogs", "properties": {"category": "Policy", "loggedByService": "s", "activityDisplayName": "Add policy"}}),
    "entra-sign-in": (SERVICE("azure", "signinlogs"), "{Status: Success}", {"conditionalAccessStatus": "notApplied", "userPrincipalName": "u", "status": {"errorCode": 0}}),
    "entra-graph": (SERVICE("azure", "auditlogs"), "{properties.result: failure, properties.targetResources|contains: Admin, failure_status_reason: r}",
        {"azure_tag": "azure-ad-graph", "loggedByService": "s", "activityDisplayName": "a", "result": "failure", "resultReason": "r", "targetResources": [{"displayName": "Admin"}]}),
    "entra-service": (SERVICE("azure", "signinlogs"), "{ResultType: 53003, NetworkLocationDetails: '[]'}",
        {"category": "ServicePrincipalSignInLogs", "resultType": "53003", "properties": {"networkLocationDetails": []}}),
    "entra-risk": (SERVICE("azure", "riskdetection"), "{riskEventType: unlikelyTravel}", {"integration": "ms-graph", "ms-graph": {"riskEventType": "unlikelyTravel"}}),
    "azure-export": (SERVICE("azure", "activitylogs"), "{OperationNameValue: a/write}", {"resourceId": "/r", "category": "Administrative", "operationName": "A/WRITE"}),
    "azure-analytics": (SERVICE("azure", "activitylogs"), "{operationName: b/write}", {"OperationName": "", "OperationNameValue": "B/WRITE"}),
    "azure-api": (SERVICE("azure", "activitylogs"), "{operationName: c/write, CategoryValue: Administrative}",
        {"eventDataId": "1", "resourceId": "/r", "category": {"value": "Administrative"}, "operationName": {"value": "c/write", "localizedValue": "Create C"}}),
    "gcp": (SERVICE("gcp", "gcp.audit"), "{gcp.audit.method_name: v*.Compute.Firewalls.Delete, data.protoPayload.authorizationInfo.granted: true}",
        {"integration": "gcp", "gcp": {"logName": "l", "protoPayload": {"methodName": "v1.compute.firewalls.delete", "authorizationInfo": [{"granted": True}]}}}),
    "workspace": (SERVICE("gcp", "google_workspace.login"), "{protoPayload.metadata.event.eventName: suspicious_login}",
        {"logName": "l", "protoPayload": {"metadata": {"event": [{"eventName": "suspicious_login"}]}}}),
    "okta": (SERVICE("okta", "okta"), "{securityContext.isProxy: 'true', target.displayName: Console}",
        {"eventType": "user.session.start", "published": "2026", "actor": {}, "securityContext": {"isProxy": True}, "target": [{"displayName": "Console"}]}),
    "onelogin": (SERVICE("onelogin", "onelogin.events"), "{event_type_id: 3}", {"event_type_id": 3, "account_id": 1}),
    "zeek-rpc": (SERVICE("zeek", "dce_rpc"), "{endpoint: svcctl}", {**ZEEK, "endpoint": "svcctl", "operation": "CreateServiceW"}),
    "zeek-http": (SERVICE("zeek", "http"), "{c-uri: /wsman}", {**ZEEK, "uri": "/wsman", "request_body_len": 0, "tags": []}),
    "zeek-kerberos": (SERVICE("zeek", "kerberos"), "{cipher: rc4-hmac}", {**ZEEK, "request_type": "TGS", "cipher": "rc4-hmac"}),
    "zeek-rdp": (SERVICE("zeek", "rdp"), "{id.orig_h|cidr: 192.0.2.0/24}", {**ZEEK, "cert_count": 0}),
    "zeek-smb": (SERVICE("zeek", "smb_files"), r"{path|endswith: '\ADMIN$'}", {**ZEEK, "action": "SMB::FILE_OPEN", "path": r"\\pc\ADMIN$", "name": "a.exe", "size": 0}),
    "zeek-x509": (SERVICE("zeek", "x509"), "{certificate.serial: 8BB00EE}", {"certificate.serial": "8BB00EE"}),
    "github": (SERVICE("github", "audit"), "{action: repo.destroy}", {"integration": "github", "github": {"action": "repo.destroy"}}),
    "kubernetes": (SERVICE("kubernetes", "audit"), "{apiGroup: apps}", {"auditID": "1", "verb": "patch", "objectRef": {"apiGroup": "apps"}}),
    "macos": (PROCESS("macos"), "{Image: /bin/ls, CommandLine: ls -l}",
        {"mach_time": 1, "event_type": 9, "event": {"exec": {"target": {"executable": {"path": "/bin/ls"}}, "args": ["ls", "-l"]}}}),
    "equal-names": ("product: opencanary, category: application", "{logtype: 2000, a.b: 2}", '{"node_id":"n","logtype":2000,"a":{"b":1,"b":2}}'),
}
# fmt: on


@cache
def lab() -> SigmaLab:
    return SigmaLab(*(rule(selection, source, name) for name, (source, selection, _) in CASES.items()))


@pytest.mark.parametrize("name", CASES)
def test_log_matches_only_the_sigma_rule_for_its_logsource(name: str) -> None:
    log = CASES[name][2]
    assert lab().titles(log if isinstance(log, str) else json.dumps(log)) == [name]


def test_sigma_condition_for_an_empty_or_null_value_does_not_match_if_the_format_lacks_the_field() -> None:
    empty = SigmaLab(
        rule("{c-useragent: ''}", "category: proxy"), rule("{Company: null}", PROCESS("windows"), "b")
    )
    line = f'192.0.2.1 - - {TIME} "GET http://example.org/ HTTP/1.1" 200 9 {{}}TCP_MISS:HIER_DIRECT'
    assert [empty.titles(line.format(headers)) for headers in ('"-" "-" ', "")] == [["found"], []]
    assert [empty.titles(log) for log in (windows(1), windows(4688, "Security"))] == [["b"], []]


@pytest.mark.parametrize(
    "log",
    [
        HEAD + "sysmon: <Event><System>",
        f'type=EXECVE {AUDIT} a0=4 a1= a2[="',
        f'192.0.2.1 - - {TIME} "" 400 0',
        '{"integration":["aws"],"properties":7,"mach_time":1,"event_type":{}}',
        '{"mach_time":1,"event_type":9,"x":[1e999,"\udcff",99999999999999999999999]}',
        '{"auditType":' + "[" * 400 + "]" * 400 + "}",
        '{"auditType":',
        '{"ID":"1.0:2","SYSCALL":[7,{"PPID":3,"msg":[]}],"EXECVE":{"ARGV":[{},null,"%"]}}',
        '{"kind":"audit#activity","events":[{"parameters":[7,"{",{"name":{}},{"name":"","value":1}]}]}',
        '{"event_type":"dns","dns":7}',
        f'192.0.2.1 - - {TIME} "GET /' + "\\x" * 30_000,
        'a logid=1 type="event" a="' + "\\x" * 30_000 + '"',
        f"type=EXECVE {AUDIT} " + "a0=41 " * 9_000,
    ],
    ids=range(13),
)
def test_malformed_logs_match_no_sigma_rule(log: str) -> None:
    assert lab().titles(log) == []


@pytest.mark.parametrize("name", ["srcip", "SourceIp", "source.ip"])
def test_source_ip_in_a_syslog_line_matches_under_each_common_sigma_field_name(name: str) -> None:
    lab = SigmaLab(rule(f"{{{name}: 203.0.113.9}}", "product: linux, service: sshd"))
    assert lab.titles("Nov 25 10:00:00 gate sshd[7]: Invalid user eve from 203.0.113.9") == ["found"]


@pytest.mark.parametrize(("name", "warnings"), [("shop", 1), ("windows_eventchannel", 0)])
def test_rules_for_an_unknown_decoder_get_a_warning(name: str, warnings: int) -> None:
    rules = set_file(converted(rule("{a: b}"), options=SourceOptions(decoder=name)))
    assert len(compile_program(Source(rules=(rules,))).warnings) == warnings


def test_a_log_cannot_hide_the_pod_of_its_file_behind_a_similar_name() -> None:
    lab = SigmaLab(rule("{kubernetes.pod_name: web}"), options=SourceOptions(decoder="json"))
    location = b"/var/log/pods/shop_web_0a1b2c3d-0a1b-0a1b-0a1b-0a1b2c3d4e5f/nginx/0.log"
    line = b'2026-11-25T10:00:00Z stdout F {"kubernetes":{"podName":"other"}}'
    verdict = lab.analyzer.analyze(Arrival("1", location, line, 1e9))
    assert verdict is not None and verdict.event.by_name[b"kubernetes.podname"] == b"other"
    assert verdict.find_further("sigma") is not None


def test_laurel_event_matches_when_another_ruleset_has_decoded_it_as_json() -> None:
    source, selection, _ = CASES["laurel"]
    sigma = compile_program(Source(rules=(set_file(converted(rule(selection, source))),))).sigma
    analyzer = Analyzer(replace(full_program(), sigma=sigma), host_name=b"gate")
    verdict = analyzer.analyze(Arrival("1", b"/x", json.dumps(LAUREL).encode(), 1e9))
    assert verdict is not None and verdict.find_further("sigma") is not None


def test_rule_matches_an_audit_log_by_the_symlink_name_used_to_start_the_program() -> None:
    case = reference_path("cases/sites/11-linked-programs")
    lab = SigmaLab((case / "rule.yml").read_text("utf-8"))
    assert lab.titles((case / "audit.log").read_text("utf-8").rstrip("\n")) == ["Test of vim"]
