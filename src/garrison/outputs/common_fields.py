"""Extracts the process, CVE ids and event category from an alert, regardless of which product wrote the log. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass

from garrison.core.ecs import CATEGORY_GROUPS
from garrison.history.search.values import get_field_texts
from garrison.outputs.alert import OutgoingAlert

_WINDOWS = "data.win.eventdata."
_ARGUMENT = re.compile(r'a\d+="(.*?)"(?= a\d+="|\Z)', re.DOTALL)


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
    return AlertProcess(
        executable=get_first_nonempty_field(alert, "process.executable"),
        command_line=get_first_nonempty_field(alert, "process.command_line") or _extract_audit_command(alert),
        pid=_extract_pid(alert, "process.pid"),
    )


def extract_parent_process(alert: OutgoingAlert) -> AlertProcess:
    """Return the parent of the process that the alert is about. Windows event 4688 calls the parent's pid `processId`."""
    creator = (f"{_WINDOWS}processId",) if alert.field_text(f"{_WINDOWS}newProcessId") else ()
    return AlertProcess(
        executable=get_first_nonempty_field(alert, "process.parent.executable"),
        command_line=get_first_nonempty_field(alert, "process.parent.command_line"),
        pid=_extract_pid(alert, "process.parent.pid", *creator),
    )


def _extract_audit_command(alert: OutgoingAlert) -> str:
    """Return the command line of an auditd alert that has no normalized fields.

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

    The event's own category comes first, and then those of the rule. Return `["host"]` if no other category applies.
    """
    groups = set(get_field_texts(alert.fields, "rule.groups"))
    categories = get_field_texts(alert.fields, "event.category")
    categories += [category for category, meant in CATEGORY_GROUPS.items() if groups & meant]
    if extract_process(alert).is_known:
        categories.append("process")
    return list(dict.fromkeys(categories)) or ["host"]
