"""Extracts the process, CVE ids and event category from an alert, regardless of which product wrote the log. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass

from garrison.history.search.values import get_field_texts
from garrison.outputs.alert import OutgoingAlert

_WINDOWS = "data.win.eventdata."
_ARGUMENT = re.compile(r'a\d+="(.*?)"(?= a\d+="|\Z)', re.DOTALL)
_CATEGORIES = {
    "authentication": "authentication_success authentication_failed authentication_failures invalid_login login",
    "iam": "account_changed account_locked adduser deluser addgroup delgroup group_changed",
    "intrusion_detection": "attack attacks ids recon sigma rootcheck",
    "malware": "malware virus rootkit",
    "vulnerability": "vulnerability-detector",
    "file": "syscheck_file",
    "registry": "syscheck_registry",
    "configuration": "sca config_changed protection_off",
    "package": "packages dpkg yum",
    "network": "firewall firewall_drop device_drop ids dns vpn",
    "web": "web accesslog",
    "email": "mail postfix dovecot spam",
    "database": "databases mysql_log postgresql_log",
    "driver": "kernel_module",
}
"""Maps each ECS category to the rule groups of the starter and Wazuh rulesets that belong to it."""
_CATEGORY_GROUPS = {category: frozenset(groups.split()) for category, groups in _CATEGORIES.items()}


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertProcess:
    """The operating system process that an alert mentions. Unknown strings are empty, and an unknown pid is None."""

    executable: str
    command_line: str
    pid: int | None

    @property
    def name(self) -> str:
        """The file name of the process's executable, without its folder."""
        return re.split(r"[/\\]", self.executable)[-1]

    @property
    def is_known(self) -> bool:
        """True if the alert names the process's executable or command line."""
        return bool(self.executable or self.command_line)


def get_first_nonempty_field(alert: OutgoingAlert, *paths: str) -> str:
    """Return the first value among the alert's fields at `paths` that is neither empty nor `-`.

    Return "" if there is none.

    Values from Windows events are plain.
    """
    for path in paths:
        if (text := ",".join(get_field_texts(alert.plain_fields, path))) and text != "-":
            return text
    return ""


def extract_process(alert: OutgoingAlert) -> AlertProcess:
    """Return the process that the alert is about."""
    windows = (_WINDOWS + name for name in ("image", "newProcessName", "sourceImage", "processName"))
    return AlertProcess(
        executable=get_first_nonempty_field(alert, *windows, "data.audit.exe", "syscheck.audit.process.name"),
        command_line=get_first_nonempty_field(alert, f"{_WINDOWS}commandLine")
        or _extract_audit_command(alert)
        or alert.field_text("data.command"),
        pid=_extract_pid(
            alert,
            f"{_WINDOWS}newProcessId",
            f"{_WINDOWS}processId",
            "data.audit.pid",
            "syscheck.audit.process.id",
        ),
    )


def extract_parent_process(alert: OutgoingAlert) -> AlertProcess:
    """Return the parent of the process that the alert is about. Windows event 4688 calls the parent's pid `processId`."""
    creator = (f"{_WINDOWS}processId",) if alert.field_text(f"{_WINDOWS}newProcessId") else ()
    return AlertProcess(
        executable=get_first_nonempty_field(
            alert,
            f"{_WINDOWS}parentImage",
            f"{_WINDOWS}parentProcessName",
            "syscheck.audit.process.parent_name",
        ),
        command_line=get_first_nonempty_field(alert, f"{_WINDOWS}parentCommandLine"),
        pid=_extract_pid(
            alert, f"{_WINDOWS}parentProcessId", *creator, "data.audit.ppid", "syscheck.audit.process.ppid"
        ),
    )


def _extract_audit_command(alert: OutgoingAlert) -> str:
    """Return the command line of an auditd alert.

    The decoder in Garrison's starter ruleset puts all arguments in one field. Wazuh's decoder uses one field per
    argument.
    """
    arguments = _ARGUMENT.findall(alert.field_text("data.audit.arguments"))
    if not arguments:
        while argument := alert.field_text(f"data.audit.execve.a{len(arguments)}"):
            arguments.append(argument)
    return " ".join(arguments)


def _extract_pid(alert: OutgoingAlert, *paths: str) -> int | None:
    text = get_first_nonempty_field(alert, *paths)
    if re.fullmatch(r"[0-9]{1,9}|0x[0-9a-fA-F]{1,7}", text):
        return int(text, 16 if "x" in text else 10)
    return None


def extract_cves(alert: OutgoingAlert) -> list[str]:
    """Return the CVE ids that an alert names in its vulnerability data or its rule."""
    texts = " ".join(alert.field_text(path) for path in ("data.vulnerability.cve", "rule.cve"))
    return list(dict.fromkeys(re.findall(r"CVE-[0-9]{4}-[0-9]{4,}", texts)))


def ecs_categories(alert: OutgoingAlert) -> list[str]:
    """Return the alert's values for the Elastic Common Schema field `event.category`.

    Return `["host"]` if no other category applies.
    """
    groups = set(get_field_texts(alert.fields, "rule.groups"))
    categories = [category for category, meant in _CATEGORY_GROUPS.items() if groups & meant]
    if extract_process(alert).is_known:
        categories.append("process")
    return categories or ["host"]
