//! Makes the Sigma records of Windows events and of Sysmon for Linux.
//!
//! ```text
//! channel Security, event 4688   ->   sources windows, windows/security, windows/process_creation
//! ```
//!
//! Source: the Sigma specification 2.1, appendix "taxonomy"; Microsoft's description of event 4688.

use std::collections::HashMap;
use std::sync::LazyLock;

use bstr::ByteSlice;
use bytes::Bytes;
use indexmap::IndexMap;

use super::record::{Reader, Record, to_key};
use crate::decoders::windows::read_sections;
use crate::decoders::windows_values::unescape_value;
use crate::event::Event;
use crate::text::{constant, parse};

pub const WINDOWS: Reader = Reader { reads_modules: true, ..Reader::new(read_windows_event, list_windows_sources) };
pub const LINUX_SYSMON: Reader = Reader::new(read_linux_event, || LINUX_EVENTS.map(|(_, source)| source).to_vec());

/// The part of a field's name that makes its key.
const MAX_NAME_BYTES: usize = 128;

/// The channels of each Sigma `service`. `~` stands for `Microsoft-Windows-`.
const CHANNELS: &[(&str, &[&str])] = &[
    ("windows/application", &["Application"]),
    (
        "windows/application-experience",
        &["~Application-Experience/Program-Telemetry", "~Application-Experience/Program-Compatibility-Assistant"],
    ),
    (
        "windows/applocker",
        &[
            "~AppLocker/EXE and DLL",
            "~AppLocker/MSI and Script",
            "~AppLocker/Packaged app-Deployment",
            "~AppLocker/Packaged app-Execution",
        ],
    ),
    ("windows/appmodel-runtime", &["~AppModel-Runtime/Admin"]),
    ("windows/appxdeployment-server", &["~AppXDeploymentServer/Operational"]),
    ("windows/appxpackaging-om", &["~AppxPackaging/Operational"]),
    ("windows/bitlocker", &["~BitLocker/BitLocker Management"]),
    ("windows/bits-client", &["~Bits-Client/Operational"]),
    ("windows/capi2", &["~CAPI2/Operational"]),
    (
        "windows/certificateservicesclient-lifecycle-system",
        &["~CertificateServicesClient-Lifecycle-System/Operational"],
    ),
    ("windows/codeintegrity-operational", &["~CodeIntegrity/Operational"]),
    ("windows/dhcp", &["~DHCP-Server/Operational"]),
    ("windows/diagnosis-scripted", &["~Diagnosis-Scripted/Operational"]),
    ("windows/dns-client", &["~DNS-Client/Operational", "~DNS Client Events/Operational"]),
    ("windows/dns-server", &["DNS Server"]),
    ("windows/driver-framework", &["~DriverFrameworks-UserMode/Operational"]),
    ("windows/firewall-as", &["~Windows Firewall With Advanced Security/Firewall"]),
    ("windows/iis-configuration", &["Microsoft-IIS-Configuration/Operational"]),
    ("windows/lsa-server", &["~LSA/Operational"]),
    (
        "windows/microsoft-servicebus-client",
        &[
            "Microsoft-ServiceBus-Client",
            "Microsoft-ServiceBus-Client/Admin",
            "Microsoft-ServiceBus-Client/Operational",
        ],
    ),
    ("windows/msexchange-management", &["MSExchange Management"]),
    ("windows/ntfs", &["~Ntfs/Operational"]),
    ("windows/ntlm", &["~NTLM/Operational"]),
    ("windows/openssh", &["OpenSSH/Operational"]),
    ("windows/powershell", &["~PowerShell/Operational", "PowerShellCore/Operational"]),
    ("windows/powershell-classic", &["Windows PowerShell"]),
    ("windows/printservice-admin", &["~PrintService/Admin"]),
    ("windows/printservice-operational", &["~PrintService/Operational"]),
    ("windows/security", &["Security"]),
    (
        "windows/security-mitigations",
        &[
            "~Security-Mitigations/KernelMode",
            "~Security-Mitigations/UserMode",
            "~Security-Mitigations/Kernel Mode",
            "~Security-Mitigations/User Mode",
        ],
    ),
    ("windows/shell-core", &["~Shell-Core/Operational"]),
    ("windows/smbclient-connectivity", &["~SmbClient/Connectivity"]),
    ("windows/smbclient-security", &["~SmbClient/Security"]),
    ("windows/smbserver-connectivity", &["~SMBServer/Connectivity"]),
    ("windows/sysmon", &["~Sysmon/Operational"]),
    ("windows/system", &["System"]),
    ("windows/taskscheduler", &["~TaskScheduler/Operational"]),
    ("windows/terminalservices-localsessionmanager", &["~TerminalServices-LocalSessionManager/Operational"]),
    ("windows/vhdmp", &["~VHDMP/Operational"]),
    ("windows/windefend", &["~Windows Defender/Operational"]),
    ("windows/wmi", &["~WMI-Activity/Operational"]),
];

/// The service, the source and the event ids of each Sigma `category`.
const CATEGORIES: &[(&str, &str, &[u16])] = &[
    ("windows/sysmon", "windows/process_creation", &[1]),
    ("windows/sysmon", "windows/file_change", &[2]),
    ("windows/sysmon", "windows/network_connection", &[3]),
    ("windows/sysmon", "windows/sysmon_status", &[4, 16]),
    ("windows/sysmon", "windows/process_termination", &[5]),
    ("windows/sysmon", "windows/driver_load", &[6]),
    ("windows/sysmon", "windows/image_load", &[7]),
    ("windows/sysmon", "windows/create_remote_thread", &[8]),
    ("windows/sysmon", "windows/raw_access_thread", &[9]),
    ("windows/sysmon", "windows/process_access", &[10]),
    ("windows/sysmon", "windows/file_event", &[11]),
    ("windows/sysmon", "windows/registry_event", &[12, 13, 14]),
    ("windows/sysmon", "windows/registry_set", &[13]),
    ("windows/sysmon", "windows/registry_rename", &[14]),
    ("windows/sysmon", "windows/create_stream_hash", &[15]),
    ("windows/sysmon", "windows/pipe_created", &[17, 18]),
    ("windows/sysmon", "windows/wmi_event", &[19, 20, 21]),
    ("windows/sysmon", "windows/dns_query", &[22]),
    ("windows/sysmon", "windows/file_delete", &[23, 26]),
    ("windows/sysmon", "windows/clipboard_capture", &[24]),
    ("windows/sysmon", "windows/process_tampering", &[25]),
    ("windows/sysmon", "windows/file_delete_detected", &[26]),
    ("windows/sysmon", "windows/file_block_executable", &[27]),
    ("windows/sysmon", "windows/file_block_shredding", &[28]),
    ("windows/sysmon", "windows/file_executable_detected", &[29]),
    ("windows/sysmon", "windows/sysmon_error", &[255]),
    ("windows/powershell", "windows/ps_module", &[4103]),
    ("windows/powershell", "windows/ps_script", &[4104]),
    ("windows/powershell-classic", "windows/ps_classic_start", &[400]),
    ("windows/powershell-classic", "windows/ps_classic_provider_start", &[600]),
    ("windows/powershell-classic", "windows/ps_classic_script", &[800]),
    ("windows/security", "windows/process_creation", &[4688]),
    ("windows/windefend", "antivirus", &[1006, 1007, 1008, 1009, 1010, 1011, 1012, 1015, 1116, 1117, 1118, 1119]),
];

/// The sources by the `EventType` of a registry event.
const REGISTRY_CHANGES: [(&str, &str); 3] = [
    ("CreateKey", "windows/registry_add"),
    ("DeleteKey", "windows/registry_delete"),
    ("DeleteValue", "windows/registry_delete"),
];
const LINUX_EVENTS: [(&str, &str); 3] =
    [("1", "linux/process_creation"), ("3", "linux/network_connection"), ("11", "linux/file_event")];

/// Sysmon's fields that event 4688 may lack. Its command line depends on a policy, and its parent on the version.
const UNLOGGED_BY_4688: [&str; 11] = [
    "commandline",
    "company",
    "currentdirectory",
    "description",
    "fileversion",
    "hashes",
    "originalfilename",
    "parentcommandline",
    "parentimage",
    "parentuser",
    "product",
];
const INTEGRITY_LEVELS: [(&str, &str); 5] = [
    ("S-1-16-0", "Untrusted"),
    ("S-1-16-4096", "Low"),
    ("S-1-16-8192", "Medium"),
    ("S-1-16-12288", "High"),
    ("S-1-16-16384", "System"),
];

/// The service of each channel, by the channel's name in lower case.
static SERVICES: LazyLock<HashMap<Vec<u8>, &str>> = LazyLock::new(|| {
    let expand = |channel: &str| channel.replace('~', "Microsoft-Windows-").to_ascii_lowercase().into_bytes();
    CHANNELS.iter().flat_map(|&(service, channels)| channels.iter().map(move |own| (expand(own), service))).collect()
});

fn list_windows_sources() -> Vec<&'static str> {
    let services = CHANNELS.iter().map(|&(source, _)| source);
    let categories = CATEGORIES.iter().map(|&(_, source, _)| source);
    services.chain(categories).chain(REGISTRY_CHANGES.map(|(_, source)| source)).chain(["windows"]).collect()
}

/// Return the sources of an event, the most specific last.
fn find_sources(channel: &[u8], event_id: &[u8]) -> Vec<&'static str> {
    let Some(&service) = SERVICES.get(&channel.to_ascii_lowercase()) else { return vec!["windows"] };
    let number = parse::<u16>(event_id).filter(|_| matches!(event_id, [b'1'..=b'9', ..]));
    let categories =
        CATEGORIES.iter().filter(|(own, _, ids)| number.is_some_and(|id| ids.contains(&id)) && *own == service);
    ["windows", service].into_iter().chain(categories.map(|&(_, source, _)| source)).collect()
}

fn read_windows_event(event: &Event) -> Vec<Record<'static>> {
    let Some(event_id) = event.get_by_text("win.system.eventid") else { return Vec::new() };
    let channel = event.get_by_text("win.system.channel").map_or(&[][..], |channel| channel);
    let mut record = Record::new(find_sources(channel, event_id));
    // The event's own data follows the section `system`, so it wins if both have a name, such as ProcessId.
    for (name, value) in event.list_plain_fields() {
        let own_name = name[..name.len().min(MAX_NAME_BYTES)].splitn(3, |&byte| byte == b'.').last();
        record.set(to_field_key(own_name.unwrap_or_default()), value);
    }
    for name in &event.dashed_names {
        record.set_if_missing(to_field_key(name), constant("-"));
    }
    add_alias(&mut record, "computername", "computer");
    // Rules expect the codes, which the decoder has replaced by words.
    if let Some(codes) = record.get("auditpolicychangesid") {
        record.set("auditpolicychanges", codes.clone());
    }
    if event_id == "4688" {
        add_process_fields(&mut record);
    } else if record.sources.ends_with(&["antivirus"]) {
        add_alias(&mut record, "signature", "threatname");
        add_alias(&mut record, "filename", "path");
    } else if record.sources.ends_with(&["windows/registry_event"]) {
        record.sources.extend(look_up(&REGISTRY_CHANGES, record.get("eventtype")));
    }
    vec![record]
}

/// The result is never empty, because that is the key of the whole text.
fn to_field_key(name: &[u8]) -> Vec<u8> {
    Some(to_key(name)).filter(|key| !key.is_empty()).unwrap_or_else(|| b".".to_vec())
}

fn look_up(table: &[(&str, &'static str)], value: Option<&Bytes>) -> Option<&'static str> {
    let value = value?;
    table.iter().find(|(own, _)| value == own).map(|&(_, result)| result)
}

fn add_alias(record: &mut Record, alias: &str, key: &str) {
    if let Some(value) = record.get(key) {
        record.set_if_missing(alias, value.clone());
    }
}

/// Add Sysmon's fields to event 4688. That event names a target user only if the process runs as another user.
fn add_process_fields(record: &mut Record) {
    record.unlogged = UNLOGGED_BY_4688.to_vec();
    add_alias(record, "image", "newprocessname");
    add_alias(record, "parentimage", "parentprocessname");
    let level = look_up(&INTEGRITY_LEVELS, record.get("mandatorylabel"));
    record.set("integritylevel", constant(level.unwrap_or_default()));
    let [logon_id, sid, user, domain] = match record.get("targetusername").is_some_and(|name| name != "-") {
        true => ["targetlogonid", "targetusersid", "targetusername", "targetdomainname"],
        false => ["subjectlogonid", "subjectusersid", "subjectusername", "subjectdomainname"],
    };
    record.set("logonid", record.get_or_empty(logon_id));
    if record.has(sid, "S-1-5-18") {
        record.set("user", constant(r"NT AUTHORITY\SYSTEM"));
    } else if let Some(name) = record.get(user).filter(|&name| name != "-") {
        record.set("user", [&record.get_or_empty(domain)[..], name].join(&b'\\').into());
    }
}

fn read_linux_event(event: &Event) -> Vec<Record<'static>> {
    if event.program_name.as_ref().is_none_or(|program| program != "sysmon") {
        return Vec::new();
    }
    // The program also logs plain sentences.
    let Ok(sections) = read_sections(&event.log.to_str_lossy().into_owned().into()) else { return Vec::new() };
    let dashed = sections.dashed_names.into_iter().map(|name| (name, constant("-")));
    let present = sections.members.into_iter().flat_map(|(_, fields)| fields);
    let fields: IndexMap<Bytes, Bytes> =
        dashed.chain(present.map(|(name, value)| (name, unescape_value(&value)))).collect();
    let Some(source) = look_up(&LINUX_EVENTS, fields.get(&b"eventID"[..])) else { return Vec::new() };
    let mut record = Record::new(vec![source]);
    for (name, value) in fields {
        record.set(to_key(name), value);
    }
    vec![record]
}
