"""The subset of the Elastic Common Schema (ECS) to which the core normalizes each event. Pure.

An alert has these fields as nested objects in its member `normalized`, which is then their only source. An alert of an
earlier release, of a stock manager or of a strict ruleset lacks that member, and readers take the usual names instead.
Source: docs/normalization.md.
"""

from __future__ import annotations

from difflib import get_close_matches
from typing import Literal, NamedTuple

NORMALIZED = "normalized"
"""The member of an alert. It is not `ecs`, because Filebeat writes a member of that name."""


class EcsField(NamedTuple):
    """One field. `usual` has the decoded fields that fill it without a mapping; the first valid one counts.

    In an alert, a `number` is a JSON number, a `time` is an ISO time in UTC, and `hashes` is a list.
    """

    type: Literal["text", "address", "number", "time", "hashes"]
    about: str
    usual: str = ""

    @property
    def usual_names(self) -> list[str]:
        """The decoded fields by their full names."""
        return self.usual.replace("win:", "win.eventdata.").split()

    @property
    def usual_members(self) -> list[str]:
        """The dotted paths of those fields in an alert."""
        return [name if name.startswith("syscheck.") else f"data.{name}" for name in self.usual_names]


FIELDS = {
    "event.dataset": EcsField("text", "The product, or else the decoder."),
    "event.category": EcsField("text", "The kind of the event, such as `authentication` or `network`."),
    "event.action": EcsField("text", "The product's own word for the event.", "action"),
    "event.outcome": EcsField("text", "`success` or `failure`."),
    "event.start": EcsField("time", "The event's own time. `timestamp` is the time of its receipt."),
    "host.name": EcsField("text", "The name in the log, or else the agent's name or the sender's address."),
    "source.ip": EcsField(
        "address",
        "The end that opened the connection.",
        "srcip src_ip win:ipAddress win:sourceIp aws.sourceIPAddress",
    ),
    "source.port": EcsField("number", "The port of that end.", "srcport src_port win:ipPort win:sourcePort"),
    "source.bytes": EcsField("number", "The bytes that the source sent."),
    "source.user.name": EcsField("text", "The acting user.", "srcuser win:subjectUserName"),
    "destination.ip": EcsField(
        "address", "The other end.", "dstip dest_ip win:destinationIp win:destAddress"
    ),
    "destination.port": EcsField(
        "number", "The port of that end.", "dstport dest_port win:destinationPort win:destPort"
    ),
    "destination.bytes": EcsField("number", "The bytes that the destination sent."),
    "destination.domain": EcsField(
        "text", "The destination's name, in lower case.", "win:destinationHostname tls.sni"
    ),
    "user.name": EcsField(
        "text",
        "The target user, such as that of a login.",
        "dstuser win:targetUserName win:user aws.userIdentity.userName",
    ),
    "process.name": EcsField("text", "The program in the log's header, or else the name of the executable."),
    "process.executable": EcsField(
        "text",
        "The path of the process's file.",
        "win:image win:newProcessName win:sourceImage win:processName audit.exe syscheck.audit.process.name",
    ),
    "process.command_line": EcsField("text", "The command with its arguments.", "win:commandLine command"),
    "process.pid": EcsField(
        "number", "The process id.", "win:newProcessId win:processId audit.pid syscheck.audit.process.id"
    ),
    "process.parent.name": EcsField("text", "The name of the parent's executable."),
    "process.parent.executable": EcsField(
        "text",
        "The path of the parent's file.",
        "win:parentImage win:parentProcessName syscheck.audit.process.parent_name",
    ),
    "process.parent.command_line": EcsField("text", "The parent's command.", "win:parentCommandLine"),
    "process.parent.pid": EcsField(
        "number", "The parent's id.", "win:parentProcessId audit.ppid syscheck.audit.process.ppid"
    ),
    "file.path": EcsField(
        "text", "The file that the event is about.", "syscheck.path file audit.file.name win:targetFilename"
    ),
    "related.hash": EcsField(
        "hashes",
        "The hashes in all these fields, in lower case.",
        "syscheck.md5_after syscheck.sha1_after syscheck.sha256_after win:hashes win:hash md5 sha1 sha256",
    ),
    "url.original": EcsField("text", "The URL as the log has it.", "url http.url"),
    "dns.question.name": EcsField(
        "text", "The name that was looked up, in lower case.", "dns.name win:queryName"
    ),
    "cloud.account.id": EcsField("text", "The account, tenant or project."),
}
"""The fields in the order of the core's `ecs::Key`."""

USUAL_TIME_MEMBERS = ("timestamp", "@timestamp", "time", "eventTime", "systemTime")
"""The members of a JSON log, at any depth, that fill `event.start` without a mapping. The first in the log counts."""

CATEGORY_GROUPS = {
    category: frozenset(groups.split())
    for category, groups in {
        "authentication": "authentication_success authentication_failed authentication_failures invalid_login login "
        "service_login_failed service_login_accepted password_accepted",
        "iam": "account_changed account_locked adduser deluser addgroup delgroup group_changed",
        "malware": "malware virus rootkit",
        "vulnerability": "vulnerability-detector",
        "file": "syscheck_file",
        "registry": "syscheck_registry",
        "package": "packages dpkg yum",
        "configuration": "sca config_changed protection_off",
        "network": "firewall firewall_drop device_drop dns vpn",
        "web": "web accesslog",
        "email": "mail postfix dovecot spam",
        "database": "databases mysql_log postgresql_log",
        "driver": "kernel_module",
        "intrusion_detection": "attack attacks ids recon sigma rootcheck",
        **dict.fromkeys(("api", "host", "library", "process", "session", "threat"), ""),
    }.items()
}
"""Each category of ECS, with the groups of rules that mean it. The first category with a group of the event counts."""

OUTCOME_GROUPS = {
    "failure": frozenset(
        "authentication_failed service_login_failed win_authentication_failed login_denied access_denied "
        "firewall_drop device_drop".split()
    ),
    "success": frozenset(("authentication_success", "service_login_accepted")),
}
"""Each outcome, with the groups of rules that mean it. The deepest rule with such a group counts."""


def suggest_field(name: str) -> str:
    """Return the advice for a name that is no normalized field."""
    similar = [own for own, field in FIELDS.items() if name in field.usual_names] or get_close_matches(
        name[:80], FIELDS
    )
    return f"did you mean {similar[0]}?" if similar else "use a field of docs/products.md"
