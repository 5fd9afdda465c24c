"""The process, the vulnerability and the category of an alert, whichever product wrote its log. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass

from garrison.history.search.values import texts_of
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
"""The categories of ECS, each with the rule groups of the starter and the stock ruleset that mean it."""
_CATEGORY_GROUPS = {category: frozenset(groups.split()) for category, groups in _CATEGORIES.items()}


@dataclass(frozen=True, slots=True, kw_only=True)
class AlertProcess:
    """A process. An unknown text is empty, and an unknown number is None."""

    executable: str
    command_line: str
    pid: int | None

    @property
    def name(self) -> str:
        """The last part of the executable's path."""
        return re.split(r"[/\\]", self.executable)[-1]

    @property
    def is_known(self) -> bool:
        """True when the alert names a program or a command."""
        return bool(self.executable or self.command_line)


def first_text(alert: OutgoingAlert, *paths: str) -> str:
    """Return the first of these members that has a value. Texts of Windows events lose their extra backslashes."""
    for path in paths:
        if (text := alert.text(path)) and text != "-":
            return re.sub(r'\\([\\"])', r"\1", text) if alert.text("data.win.system.eventID") else text
    return ""


def extract_process(alert: OutgoingAlert) -> AlertProcess:
    """Return the process that the alert is about."""
    windows = (_WINDOWS + name for name in ("image", "newProcessName", "sourceImage", "processName"))
    return AlertProcess(
        executable=first_text(alert, *windows, "data.audit.exe", "syscheck.audit.process.name"),
        command_line=first_text(alert, f"{_WINDOWS}commandLine")
        or _extract_audit_command(alert)
        or alert.text("data.command"),
        pid=_extract_pid(
            alert,
            f"{_WINDOWS}newProcessId",
            f"{_WINDOWS}processId",
            "data.audit.pid",
            "syscheck.audit.process.id",
        ),
    )


def extract_parent_process(alert: OutgoingAlert) -> AlertProcess:
    """Return the parent of that process. Windows's event 4688 calls the parent `processId`."""
    creator = (f"{_WINDOWS}processId",) if alert.text(f"{_WINDOWS}newProcessId") else ()
    return AlertProcess(
        executable=first_text(
            alert,
            f"{_WINDOWS}parentImage",
            f"{_WINDOWS}parentProcessName",
            "syscheck.audit.process.parent_name",
        ),
        command_line=first_text(alert, f"{_WINDOWS}parentCommandLine"),
        pid=_extract_pid(
            alert, f"{_WINDOWS}parentProcessId", *creator, "data.audit.ppid", "syscheck.audit.process.ppid"
        ),
    )


def _extract_audit_command(alert: OutgoingAlert) -> str:
    """The starter decoder has all arguments in one field, and the stock decoder has one field for each."""
    arguments = _ARGUMENT.findall(alert.text("data.audit.arguments"))
    if not arguments:
        while argument := alert.text(f"data.audit.execve.a{len(arguments)}"):
            arguments.append(argument)
    return " ".join(arguments)


def _extract_pid(alert: OutgoingAlert, *paths: str) -> int | None:
    text = first_text(alert, *paths)
    if re.fullmatch(r"[0-9]{1,9}|0x[0-9a-fA-F]{1,7}", text):
        return int(text, 16 if "x" in text else 10)
    return None


def extract_cves(alert: OutgoingAlert) -> list[str]:
    """Return the CVE of a finding, or those that the alert's rule names."""
    texts = " ".join(alert.text(path) for path in ("data.vulnerability.cve", "rule.cve"))
    return list(dict.fromkeys(re.findall(r"CVE-[0-9]{4}-[0-9]{4,}", texts)))


def ecs_categories(alert: OutgoingAlert) -> list[str]:
    """Return the alert's values of `event.category` in ECS; `host` when no other one fits."""
    groups = set(texts_of(alert.fields, "rule.groups"))
    categories = [category for category, meant in _CATEGORY_GROUPS.items() if groups & meant]
    if extract_process(alert).is_known:
        categories.append("process")
    return categories or ["host"]
