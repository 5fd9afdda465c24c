"""Converts Windows events and Sysmon for Linux events to records that Sigma rules can match. Pure.

    channel Security, event 4688   ->   sources windows, windows/security, windows/process_creation

Source: the Sigma specification 2.1, appendix "taxonomy"; Microsoft's description of event 4688.
"""

from __future__ import annotations

import json
from functools import cache
from typing import Final

from garrison.analysis.compile import compile_program
from garrison.analysis.event import Arrival, Event
from garrison.analysis.run import Analyzer
from garrison.analysis.source import Source
from tests.oracle.sigma.record import RecordReader, SigmaRecord, normalize_field_name

_MAX_NAME_BYTES: Final = 128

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
"""Maps each Sigma `service` to its Windows event channels, separated by `|`; `~` stands for `Microsoft-Windows-`."""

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
"""The Windows event ids of each Sigma `category`, by Sigma `service`."""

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
"""Sysmon fields that Windows event 4688 may lack.

Its command line depends on a policy, and its parent image on the Windows version.
"""
_ANTIVIRUS_NAMES: Final = {b"signature": b"threatname", b"filename": b"path"}
_COMMON_NAMES: Final = {b"computername": b"computer"}
_INTEGRITY_LEVELS: Final = {
    b"S-1-16-0": b"Untrusted",
    b"S-1-16-4096": b"Low",
    b"S-1-16-8192": b"Medium",
    b"S-1-16-12288": b"High",
    b"S-1-16-16384": b"System",
}


def _map_channel_events_to_log_sources() -> dict[tuple[bytes, bytes], tuple[str, ...]]:
    """Map (lower-case channel, event id) to Sigma log sources.

    The empty id stands for all other events of the channel.
    """
    table: dict[tuple[bytes, bytes], tuple[str, ...]] = {}
    for service, channels in _CHANNELS.items():
        for channel in channels.replace("~", "Microsoft-Windows-").lower().encode().split(b"|"):
            table[channel, b""] = ("windows", f"windows/{service}")
            for source, numbers in _CATEGORIES.get(service, {}).items():
                for number in numbers:
                    key = (channel, b"%d" % number)
                    table[key] = (*table.get(key, table[channel, b""]), source)
    return table


_SOURCES: Final = _map_channel_events_to_log_sources()


def _convert_windows_event_to_sigma(event: Event) -> list[SigmaRecord]:
    event_id = event.by_name.get(b"win.system.eventid")
    if event_id is None:
        return []
    channel = event.by_name.get(b"win.system.channel", b"").lower()
    sources = _SOURCES.get((channel, event_id)) or _SOURCES.get((channel, b""), ("windows",))
    # The event's own data follows the section `system`, so it wins if both have a name, such as ProcessId.
    values = {_to_sigma_key(name[:_MAX_NAME_BYTES]): value for name, value in event.list_plain_fields()}
    for name in event.dashed_names:
        values.setdefault(normalize_field_name(name) or b".", b"-")
    _copy_fields_to_alias_names(values, _COMMON_NAMES)
    if b"auditpolicychangesid" in values:  # rules expect the codes, which the decoder has replaced by words
        values[b"auditpolicychanges"] = values[b"auditpolicychangesid"]
    if event_id == b"4688":
        _add_sysmon_process_creation_fields(values)
        return [SigmaRecord(sources, values, _UNLOGGED_BY_4688)]
    if sources[-1] == "antivirus":
        _copy_fields_to_alias_names(values, _ANTIVIRUS_NAMES)
    elif sources[-1] == "windows/registry_event" and values.get(b"eventtype") in _REGISTRY_CHANGES:
        sources = (*sources, _REGISTRY_CHANGES[values[b"eventtype"]])
    return [SigmaRecord(sources, values)]


def _to_sigma_key(name: bytes) -> bytes:
    """Convert the field name `win.SECTION.NAME` to its Sigma record key.

    The result is never empty, because the empty key is reserved for the whole log text.
    """
    return normalize_field_name(name.split(b".", 2)[-1]) or b"."


def _copy_fields_to_alias_names(values: dict[bytes, bytes], aliases: dict[bytes, bytes]) -> None:
    for alias, original in aliases.items():
        if original in values:
            values.setdefault(alias, values[original])


def _add_sysmon_process_creation_fields(values: dict[bytes, bytes]) -> None:
    """Add Sysmon's process fields to the values of Windows event 4688 (process creation).

    That event names a target user only if the process runs as another user.
    """
    _copy_fields_to_alias_names(values, _PROCESS_NAMES)
    values[b"integritylevel"] = _INTEGRITY_LEVELS.get(values.get(b"mandatorylabel", b""), b"")
    role = b"subject" if values.get(b"targetusername", b"-") == b"-" else b"target"
    values[b"logonid"] = values.get(role + b"logonid", b"")
    if values.get(role + b"usersid") == b"S-1-5-18":
        values[b"user"] = b"NT AUTHORITY\\SYSTEM"
    elif values.get(role + b"username", b"-") != b"-":
        values[b"user"] = values.get(role + b"domainname", b"") + b"\\" + values[role + b"username"]


@cache
def _get_xml_decoder() -> Analyzer:
    """Return the decoder of Windows events, because Sysmon for Linux writes the same XML."""
    return Analyzer(compile_program(Source()), host_name=b"oracle")


def _convert_linux_sysmon_event_to_sigma(event: Event) -> list[SigmaRecord]:
    if event.program_name != b"sysmon":
        return []
    message = json.dumps({"Event": event.log.decode("utf-8", "replace")}).encode()
    if (decoded := _get_xml_decoder().decode(Arrival("f", b"EventChannel", message, event.at))) is None:
        return []  # the program also logs plain sentences
    fields = dict.fromkeys(decoded.event.dashed_names, b"-")
    fields.update({name.split(b".", 2)[-1]: value for name, value in decoded.event.list_plain_fields()})
    source = _LINUX_EVENTS.get(fields.get(b"eventID", b"").decode())
    values = {normalize_field_name(name): value for name, value in fields.items()}
    return [SigmaRecord((source,), values)] if source else []


_WINDOWS_SOURCES: Final = [source for sources in _SOURCES.values() for source in sources]
READERS: Final = (
    RecordReader(
        _convert_windows_event_to_sigma,
        dict.fromkeys([*_WINDOWS_SOURCES, *_REGISTRY_CHANGES.values()]),
        reads_modules=True,
    ),
    RecordReader(_convert_linux_sysmon_event_to_sigma, dict.fromkeys(_LINUX_EVENTS.values())),
)
