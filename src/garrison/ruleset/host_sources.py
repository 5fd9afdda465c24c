"""The log sources that a host should send, each with a harmless action that makes it write an event. Pure.

An event has a stream and an id. On Windows they are its channel and its event id. On Linux the stream is the decoder,
or else the program, and only a command of the audit log has an id.

The table has only sources that write in ordinary work, because the silence of any other proves nothing.
Source: docs/host-sources.md.
"""

from __future__ import annotations

from typing import Literal, NamedTuple

Platform = Literal["windows", "linux"]

AUDITD, EXECVE = "auditd", "EXECVE"
"""The stream of the audit log, and the id of its commands."""
MARK_PREFIX = "garrisontest"
"""A self-test's mark is this word and eight hexadecimal digits, so that it fits a Windows user name."""


class HostSource(NamedTuple):
    """One source. `ids` is None for all events of its `streams`, and `sigma` has the log sources of Sigma that it feeds.

    `action` is a command for PowerShell or sh, with `MARK` in place of a self-test's mark.
    """

    name: str
    platform: Platform
    streams: tuple[str, ...]
    ids: frozenset[str] | None
    action: str
    sigma: tuple[str, ...] = ()
    is_for_controllers: bool = False


def _ids(*numbers: int) -> frozenset[str]:
    return frozenset(map(str, numbers))


def _windows(
    name: str, channels: str, ids: frozenset[str] | None, action: str, sigma: str = ""
) -> HostSource:
    streams = tuple(channels.replace("~", "Microsoft-Windows-").split("|"))
    return HostSource(
        name, "windows", streams, ids, action, tuple(f"windows/{word}" for word in sigma.split())
    )


def _linux(name: str, streams: str, ids: frozenset[str] | None, action: str, sigma: str) -> HostSource:
    sigma_sources = tuple(f"linux/{word}" for word in sigma.split())
    return HostSource(name, "linux", tuple(streams.split()), ids, action, sigma_sources)


_PROCESSES, _SHARES = _ids(4688), _ids(5145)
_OBJECTS, _DIRECTORY = _ids(4656, 4657, 4663), _ids(4661, 4662, 5136, 5137)
_SECURITY = _ids(*range(1100, 1300), *range(4608, 6500)) - _PROCESSES - _SHARES - _OBJECTS - _DIRECTORY
_POWERSHELL = "~PowerShell/Operational|PowerShellCore/Operational"
_RUN_PROGRAM, _RUN_SCRIPT = "cmd /c echo MARK", "powershell -NoProfile -Command Write-Output MARK"
_WRITE_EVENT = "eventcreate /l {} /t information /id 999 /so garrison-{} /d MARK"

SOURCES = (
    _windows("security", "Security", _SECURITY, r"net use '\\127.0.0.1\IPC$' wrong /user:MARK", "security"),
    _windows("process-creation", "Security", _PROCESSES, _RUN_PROGRAM, "process_creation"),
    _windows("share-access", "Security", _SHARES, r"Test-Path '\\127.0.0.1\C$\MARK'"),
    _windows(
        "object-access",
        "Security",
        _OBJECTS,
        r"reg add HKLM\SOFTWARE\GarrisonSelftest /v MARK /f; reg delete HKLM\SOFTWARE\GarrisonSelftest /v MARK /f",
    ),
    _windows(
        "directory",
        "Security",
        _DIRECTORY,
        "New-ADObject -Type contact -Name MARK -PassThru | Remove-ADObject -Confirm:$false",
    )._replace(is_for_controllers=True),
    _windows("system", "System", None, _WRITE_EVENT.format("system", "system"), "system"),
    _windows("application", "Application", None, _WRITE_EVENT.format("application", "application"), "application"),
    _windows(
        "sysmon",
        "~Sysmon/Operational",
        _ids(*range(1, 30), 255),
        _RUN_PROGRAM,
        "sysmon sysmon_status sysmon_error process_creation network_connection driver_load image_load "
        "create_remote_thread raw_access_thread process_access file_event registry_event registry_set registry_add "
        "registry_delete pipe_created wmi_event dns_query process_tampering",
    ),
    _windows("powershell-scripts", _POWERSHELL, _ids(4104), _RUN_SCRIPT, "ps_script"),
    _windows("powershell-modules", _POWERSHELL, _ids(4103), _RUN_SCRIPT, "ps_module"),
    _windows(
        "powershell-classic",
        "Windows PowerShell",
        _ids(400, 403, 600, 800),
        _RUN_SCRIPT,
        "powershell-classic ps_classic_start ps_classic_provider_start ps_classic_script",
    ),
    _windows(
        "defender",
        "~Windows Defender/Operational",
        None,
        r"Start-MpScan -ScanType CustomScan -ScanPath (mkdir $env:TEMP\MARK).FullName; rmdir $env:TEMP\MARK",
        "windefend",
    ),
    _windows(
        "tasks",
        "~TaskScheduler/Operational",
        None,
        "schtasks /create /tn MARK /tr hostname /sc once /st 00:00; schtasks /delete /tn MARK /f",
        "taskscheduler",
    ),
    _windows("wmi", "~WMI-Activity/Operational", None, "Get-CimInstance -Query 'SELECT * FROM MARK'", "wmi"),
    _windows(
        "bits", "~Bits-Client/Operational", None, "bitsadmin /create MARK; bitsadmin /cancel MARK", "bits-client"
    ),
    _windows(
        "firewall",
        "~Windows Firewall With Advanced Security/Firewall",
        None,
        "New-NetFirewallRule -DisplayName MARK -Action Block -Enabled False | Remove-NetFirewallRule",
        "firewall-as",
    ),
    _linux(
        "auth-log",
        "sshd pam sudo su useradd userdel usermod groupadd groupdel passwd selftest-auth",
        None,
        "logger -p authpriv.notice -t selftest-auth MARK",
        "auth sshd sudo",
    ),
    _linux(
        "system-log",
        "kernel systemd selftest-system",
        None,
        "logger -p daemon.notice -t selftest-system MARK",
        "syslog",
    ),
    _linux("audit-log", AUDITD, None, "auditctl -m MARK", "auditd"),
    _linux("audit-commands", AUDITD, frozenset({EXECVE}), "/bin/true MARK", "process_creation"),
)  # fmt: skip


def find_sources(stream: str, event_id: str) -> list[str]:
    """Return the names of the sources that an event proves."""
    return [
        source.name
        for source in SOURCES
        if stream in source.streams and (source.ids is None or event_id in source.ids)
    ]


def find_platform(uname: str) -> Platform | None:
    """Return the platform of an agent with this description of its system; None for any other system."""
    return "linux" if uname.startswith("Linux") else "windows" if "Windows" in uname else None
