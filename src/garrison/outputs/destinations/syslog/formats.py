"""An alert as a syslog message in one of the four formats of 4.x. Pure.

    <132>Nov  5 01:51:24 m1 ossec: Alert Level: 5; Rule: 5710 - sshd: ...; Location: (web) any->/var/log/auth.log; ...
    <132>Nov  5 01:51:24 CEF:0|Wazuh Inc.|Wazuh|v4.14.7|5710|sshd: ...|5|dvc=m1 cs1=... cs1Label=Location ...
    <132>Nov  5 01:51:24 m1 ossec: crit=5 id=5710 description="sshd: ..." component="...", ...
    <132>Nov  5 01:51:24 m1 ossec: {"timestamp":...}

Unlike in 4.x, CEF and Splunk values are escaped, so that a log line cannot add a field.
Source: src/os_csyslogd/alert.c of Wazuh 4.14.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence

from garrison.alerts.rotation import MONTHS
from garrison.outputs.alert import OutgoingAlert

MAX_TEXT_BYTES = 61_440
"""Maximum size of a syslog message, as in Wazuh 4.x. Longer messages are truncated, except in the JSON format."""

_PRIORITY = 132  # local0.warning
_CEF_DEVICE = "Wazuh Inc.|Wazuh|v4.14.7"  # receivers choose their parser by these names
_CONTROLS = dict.fromkeys([*range(32), 127], " ")
_CEF_HEADER = str.maketrans({"\\": "\\\\", "|": "\\|"})
_CEF_VALUE = str.maketrans({"\\": "\\\\", "=": "\\="})
_QUOTED = str.maketrans({"\\": "\\\\", '"': '\\"'})
_DIGESTS = ("md5", "sha1", "sha256")

_DEFAULT_FIELDS = (
    ("srcip", "data.srcip"),
    ("dstip", "data.dstip"),
    ("user", "data.dstuser"),
    *(
        (f"{word} {digest.upper()}", f"syscheck.{digest}_{time}")
        for digest in _DIGESTS
        for word, time in (("Previous", "before"), ("Current", "after"))
    ),
)
_DEFAULT_CHANGES = (
    ("size", " Size changed: from '{}' to '{}';"),
    ("uid", " User ownership: was '{}', now it is '{}';"),
    ("gid", " Group ownership: was '{}', now it is '{}';"),
    ("perm", " Permissions changed: from '{}' to '{}';"),
)
_CEF_FIELDS = (
    ("src", "data.srcip"),
    ("dpt", "data.dstport"),
    ("spt", "data.srcport"),
    ("fname", "syscheck.path"),
    ("dhost", "data.dstip"),
    ("shost", "data.srcip"),
    ("suser", "data.dstuser"),
    ("dst", "data.dstip"),
)
_CEF_DIGESTS = (
    ("cs2Label=OldMD5 cs2", "syscheck.md5_before"),
    ("cs3Label=NewMD5 cs3", "syscheck.md5_after"),
    ("oldFileHash", "syscheck.sha1_before"),
    ("fhash", "syscheck.sha1_after"),
    ("fileHash", "syscheck.sha1_after"),
)
_SPLUNK_FIELDS = (
    ("src_ip", "data.srcip"),
    ("src_port", "data.srcport"),
    ("dst_ip", "data.dstip"),
    ("dst_port", "data.dstport"),
    ("file", "syscheck.path"),
    ("acct", "data.dstuser"),
    *(
        (f"{digest}_{word}", f"syscheck.{digest}_{time}")
        for digest in _DIGESTS
        for word, time in (("old", "before"), ("new", "after"))
    ),
)


def format_syslog_message(alert: OutgoingAlert, format_name: str, host: str) -> bytes:
    """Return an alert as a UTF-8 syslog message in the given format, without a line break or framing."""
    at = alert.at
    head = f"<{_PRIORITY}>{MONTHS[at.month - 1]} {at.day:2d} {at.time().isoformat('seconds')} "
    if format_name == "json":
        return f"{head}{host} ossec: ".encode() + alert.line
    message = (head + _TEXTS[format_name](alert, host)).translate(_CONTROLS).encode()
    if len(message) <= MAX_TEXT_BYTES:
        return message
    end = b'..."' if format_name == "splunk" else b"..."
    return message[: MAX_TEXT_BYTES - len(end)].decode("utf-8", "ignore").encode() + end


def _non_empty_fields(alert: OutgoingAlert, fields: Sequence[tuple[str, str]]) -> list[tuple[str, str]]:
    return [(name, value) for name, path in fields if (value := alert.field_text(path))]


def _format_rule_groups(alert: OutgoingAlert) -> str:
    return "".join(f"{group}," for group in alert.groups)


def _first_log_line(alert: OutgoingAlert) -> str:
    return alert.field_text("full_log").partition("\n")[0]


def _format_default_syslog_text(alert: OutgoingAlert, host: str) -> str:
    fields = [
        ("Alert Level", str(alert.level)),
        ("Rule", f"{alert.field_text('rule.id')} - {alert.field_text('rule.description')}"),
        ("Location", alert.origin),
        ("classification", _format_rule_groups(alert)),
        *_non_empty_fields(alert, _DEFAULT_FIELDS),
    ]
    text = "".join(f" {name}: {value};" for name, value in fields)
    for name, change in _DEFAULT_CHANGES:
        if before := alert.field_text(f"syscheck.{name}_before"):
            text += change.format(before, alert.field_text(f"syscheck.{name}_after"))
    return f"{host} ossec:{text} {_first_log_line(alert)}"


def _format_cef(alert: OutgoingAlert, host: str) -> str:
    fields = [
        ("dvc", host),
        ("cs1", alert.origin),
        ("cs1Label", "Location"),
        ("cat", _format_rule_groups(alert)),
    ]
    fields += [
        *_non_empty_fields(alert, _CEF_FIELDS),
        ("msg", _first_log_line(alert)),
        *_non_empty_fields(alert, _CEF_DIGESTS),
    ]
    extension = " ".join(f"{name}={value.translate(_CEF_VALUE)}" for name, value in fields)
    title = alert.field_text("rule.description").translate(_CEF_HEADER)
    return f"CEF:0|{_CEF_DEVICE}|{alert.field_text('rule.id')}|{title}|{min(alert.level, 10)}|{extension}"


def _format_splunk(alert: OutgoingAlert, host: str) -> str:
    fields = [("component", alert.origin), ("classification", _format_rule_groups(alert))]
    fields += [*_non_empty_fields(alert, _SPLUNK_FIELDS), ("message", _first_log_line(alert))]
    pairs = ", ".join(
        f"{name}={value}"
        if name.endswith("_port") and value.isdecimal()
        else f'{name}="{value.translate(_QUOTED)}"'
        for name, value in fields
    )
    title = alert.field_text("rule.description").translate(_QUOTED)
    return f'{host} ossec: crit={alert.level} id={alert.field_text("rule.id")} description="{title}" {pairs}'


_TEXTS: dict[str, Callable[[OutgoingAlert, str], str]] = {
    "default": _format_default_syslog_text,
    "cef": _format_cef,
    "splunk": _format_splunk,
}
