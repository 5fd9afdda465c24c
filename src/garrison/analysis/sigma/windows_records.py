"""Windows events and events of Sysmon for Linux as Sigma records. Pure.

    channel Security, event 4688   ->   sources windows, windows/security, windows/process_creation

Source: the Sigma specification 2.1, appendix "taxonomy"; Microsoft's description of event 4688.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Final

from garrison.analysis.decoders.fields import MAX_NAMES, MAX_REMEMBERED_NAME
from garrison.analysis.event import Event
from garrison.analysis.modules.module_json import NoEvent
from garrison.analysis.modules.windows_event import read_sections
from garrison.analysis.sigma.record import RecordReader, SigmaRecord, field_key

_CHANNELS: Final = {
    "application": "Application",
    "application-experience": "~Application-Experience/Program-Telemetry"
    "|~Application-Experience/Program-Compatibility-Assistant",
    "applocker": "~AppLocker/EXE and DLL|~AppLocker/MSI and Script"
    "|~AppLocker/Packaged app-Deployment|~AppLocker/Packaged app-Execution",
    "appmodel-runtime": "~AppModel-Runtime/Admin",
    "appxdeployment-server": "~AppXDeploymentServer/Operational",
    "appxpackaging-om": "~AppxPackaging/Operational",
    "bitlocker": "~BitLocker/BitLocker Management",
    "bits-client": "~Bits-Client/Operational",
    "capi2": "~CAPI2/Operational",
    "certificateservicesclient-lifecycle-system": "~CertificateServicesClient-Lifecycle-System/Operational",
    "codeintegrity-operational": "~CodeIntegrity/Operational",
    "dhcp": "~DHCP-Server/Operational",
    "diagnosis-scripted": "~Diagnosis-Scripted/Operational",
    "dns-client": "~DNS-Client/Operational|~DNS Client Events/Operational",
    "dns-server": "DNS Server",
    "driver-framework": "~DriverFrameworks-UserMode/Operational",
    "firewall-as": "~Windows Firewall With Advanced Security/Firewall",
    "iis-configuration": "Microsoft-IIS-Configuration/Operational",
    "lsa-server": "~LSA/Operational",
    "microsoft-servicebus-client": "Microsoft-ServiceBus-Client|Microsoft-ServiceBus-Client/Admin"
    "|Microsoft-ServiceBus-Client/Operational",
    "msexchange-management": "MSExchange Management",
    "ntfs": "~Ntfs/Operational",
    "ntlm": "~NTLM/Operational",
    "openssh": "OpenSSH/Operational",
    "powershell": "~PowerShell/Operational|PowerShellCore/Operational",
    "powershell-classic": "Windows PowerShell",
    "printservice-admin": "~PrintService/Admin",
    "printservice-operational": "~PrintService/Operational",
    "security": "Security",
    "security-mitigations": "~Security-Mitigations/KernelMode|~Security-Mitigations/UserMode"
    "|~Security-Mitigations/Kernel Mode|~Security-Mitigations/User Mode",
    "shell-core": "~Shell-Core/Operational",
    "smbclient-connectivity": "~SmbClient/Connectivity",
    "smbclient-security": "~SmbClient/Security",
    "smbserver-connectivity": "~SMBServer/Connectivity",
    "sysmon": "~Sysmon/Operational",
    "system": "System",
    "taskscheduler": "~TaskScheduler/Operational",
    "terminalservices-localsessionmanager": "~TerminalServices-LocalSessionManager/Operational",
    "vhdmp": "~VHDMP/Operational",
    "windefend": "~Windows Defender/Operational",
    "wmi": "~WMI-Activity/Operational",
}
"""The channels of each service, separated by `|`; `~` stands for `Microsoft-Windows-`."""

_CATEGORIES: Final[dict[str, dict[str, tuple[int, ...]]]] = {
    "sysmon": {
        "windows/process_creation": (1,),
        "windows/file_change": (2,),
        "windows/network_connection": (3,),
        "windows/sysmon_status": (4, 16),
        "windows/process_termination": (5,),
        "windows/driver_load": (6,),
        "windows/image_load": (7,),
        "windows/create_remote_thread": (8,),
        "windows/raw_access_thread": (9,),
        "windows/process_access": (10,),
        "windows/file_event": (11,),
        "windows/registry_event": (12, 13, 14),
        "windows/registry_set": (13,),
        "windows/registry_rename": (14,),
        "windows/create_stream_hash": (15,),
        "windows/pipe_created": (17, 18),
        "windows/wmi_event": (19, 20, 21),
        "windows/dns_query": (22,),
        "windows/file_delete": (23, 26),
        "windows/clipboard_capture": (24,),
        "windows/process_tampering": (25,),
        "windows/file_delete_detected": (26,),
        "windows/file_block_executable": (27,),
        "windows/file_block_shredding": (28,),
        "windows/file_executable_detected": (29,),
        "windows/sysmon_error": (255,),
    },
    "powershell": {"windows/ps_module": (4103,), "windows/ps_script": (4104,)},
    "powershell-classic": {
        "windows/ps_classic_start": (400,),
        "windows/ps_classic_provider_start": (600,),
        "windows/ps_classic_script": (800,),
    },
    "security": {"windows/process_creation": (4688,)},
    "windefend": {"antivirus": (1006, 1007, 1008, 1009, 1010, 1011, 1012, 1015, 1116, 1117, 1118, 1119)},
}
"""The event ids of each category, by service."""

_REGISTRY_CHANGES: Final = {
    b"CreateKey": "windows/registry_add",
    b"DeleteKey": "windows/registry_delete",
    b"DeleteValue": "windows/registry_delete",
}
_LINUX_EVENTS: Final = {
    "1": "linux/process_creation",
    "3": "linux/network_connection",
    "11": "linux/file_event",
}

_PROCESS_NAMES: Final = {
    b"image": b"newprocessname",
    b"parentimage": b"parentprocessname",
}
_UNLOGGED_BY_4688: Final = tuple(
    b"""commandline company currentdirectory description fileversion hashes originalfilename parentcommandline
    parentimage parentuser product""".split()
)
"""The command line depends on a policy, and the parent on the version of Windows."""
_ANTIVIRUS_NAMES: Final = {b"signature": b"threatname", b"filename": b"path"}
_COMMON_NAMES: Final = {b"computername": b"computer"}
_INTEGRITY_LEVELS: Final = {
    b"S-1-16-0": b"Untrusted",
    b"S-1-16-4096": b"Low",
    b"S-1-16-8192": b"Medium",
    b"S-1-16-12288": b"High",
    b"S-1-16-16384": b"System",
}


def _source_table() -> dict[tuple[bytes, bytes], tuple[str, ...]]:
    """Return the log sources by channel in lower case and event id; the empty id stands for all others."""
    table: dict[tuple[bytes, bytes], tuple[str, ...]] = {}
    for service, channels in _CHANNELS.items():
        for channel in channels.replace("~", "Microsoft-Windows-").lower().encode().split(b"|"):
            table[channel, b""] = ("windows", f"windows/{service}")
            for source, numbers in _CATEGORIES.get(service, {}).items():
                for number in numbers:
                    key = (channel, b"%d" % number)
                    table[key] = (*table.get(key, table[channel, b""]), source)
    return table


_SOURCES: Final = _source_table()


def _read_windows(event: Event) -> list[SigmaRecord]:
    event_id = event.by_name.get(b"win.system.eventid")
    if event_id is None:
        return []
    channel = event.by_name.get(b"win.system.channel", b"").lower()
    sources = _SOURCES.get((channel, event_id)) or _SOURCES.get((channel, b""), ("windows",))
    # The event's own data follows the section `system`, so it wins if both have a name, such as ProcessId.
    values = {_key_of(name[:MAX_REMEMBERED_NAME]): value for name, value in event.dynamic}
    _add_aliases(values, _COMMON_NAMES)
    if b"auditpolicychangesid" in values:  # rules expect the codes, which the decoder has replaced by words
        values[b"auditpolicychanges"] = values[b"auditpolicychangesid"]
    if event_id == b"4688":
        _add_process_fields(values)
        return [SigmaRecord(sources, values, _UNLOGGED_BY_4688)]
    if sources[-1] == "antivirus":
        _add_aliases(values, _ANTIVIRUS_NAMES)
    elif sources[-1] == "windows/registry_event" and values.get(b"eventtype") in _REGISTRY_CHANGES:
        sources = (*sources, _REGISTRY_CHANGES[values[b"eventtype"]])
    return [SigmaRecord(sources, values)]


@lru_cache(maxsize=MAX_NAMES)
def _key_of(name: bytes) -> bytes:
    """Return the key of `win.SECTION.NAME`; never the empty key of the whole text."""
    return field_key(name.split(b".", 2)[-1]) or b"."


def _add_aliases(values: dict[bytes, bytes], names: dict[bytes, bytes]) -> None:
    for theirs, ours in names.items():
        if ours in values:
            values.setdefault(theirs, values[ours])


def _add_process_fields(values: dict[bytes, bytes]) -> None:
    """Add Sysmon's fields to event 4688. It names a target user only if the process runs as another user."""
    _add_aliases(values, _PROCESS_NAMES)
    values[b"integritylevel"] = _INTEGRITY_LEVELS.get(values.get(b"mandatorylabel", b""), b"")
    role = b"target" if b"targetusername" in values else b"subject"
    values[b"logonid"] = values.get(role + b"logonid", b"")
    if values.get(role + b"usersid") == b"S-1-5-18":
        values[b"user"] = b"NT AUTHORITY\\SYSTEM"
    elif role + b"username" in values:
        values[b"user"] = values.get(role + b"domainname", b"") + b"\\" + values[role + b"username"]


def _read_linux(event: Event) -> list[SigmaRecord]:
    if event.program_name != b"sysmon":
        return []
    try:
        sections, _ = read_sections(event.log.decode("utf-8", "replace"), None)
    except NoEvent:  # the program also logs plain sentences
        return []
    fields = {**sections.get("system", {}), **sections.get("eventdata", {})}
    source = _LINUX_EVENTS.get(fields.get("eventID", ""))
    values = {field_key(name.encode()): value.encode() for name, value in fields.items()}
    return [SigmaRecord((source,), values)] if source else []


_WINDOWS_SOURCES: Final = [source for sources in _SOURCES.values() for source in sources]
READERS: Final = (
    RecordReader(
        _read_windows, dict.fromkeys([*_WINDOWS_SOURCES, *_REGISTRY_CHANGES.values()]), reads_modules=True
    ),
    RecordReader(_read_linux, dict.fromkeys(_LINUX_EVENTS.values())),
)
