//! Makes the Sigma records of an event of the Linux audit log.
//!
//! ```text
//! type=SYSCALL msg=audit(1.0:7): ... exe="/usr/bin/id" type=EXECVE msg=audit(1.0:7): argc=2 a0="id" a1=612062
//!     ->  linux/auditd twice, and linux/process_creation with Image=/usr/bin/id, CommandLine=id a b
//! ```
//!
//! With the log format `audit`, agents join all audit records of one event into one log. If a program was started
//! through a link, `Image` holds both paths. Events of laurel become such records first, and also have `ParentImage`.
//! Source: the Linux audit field dictionary.

use bstr::ByteSlice;
use bytes::Bytes;
use indexmap::IndexMap;

use super::record::{Reader, Record, SEPARATOR, WHOLE_TEXT, to_key};
use crate::decoders::{audit, laurel};
use crate::event::Event;
use crate::patterns::fixed::Fixed;
use crate::text::{constant, decode_hex, partition};

const AUDITD: &str = "linux/auditd";
const PROCESS: &str = "linux/process_creation";
const FILE: &str = "linux/file_event";

pub const AUDIT: Reader = Reader::new(read, || vec![AUDITD, PROCESS, FILE]);

static HEAD: Fixed = Fixed::anchored(r"(?:node=\S++ )?type=\S++ msg=audit\(");
static NEXT_RECORD: Fixed = Fixed::new(r"\s(?=type=\S++ msg=audit\()");
static PAIR: Fixed = Fixed::new(r#"(?<![^\s\x1d'])([\w\[\]-]++)=(?:"([^"]*+)"|([^\s\x1d']*+))"#);
static ARGUMENT: Fixed = Fixed::anchored(r"a\d++(?:\[\d++\])?\z");

/// The fields that the kernel may write in hexadecimal digits.
const ENCODED: [&str; 11] =
    ["acct", "cmd", "comm", "cwd", "data", "exe", "key", "name", "parent_exe", "path", "proctitle"];

fn read(event: &Event) -> Vec<Record<'static>> {
    let log = match HEAD.find(&event.log) {
        Some(_) => Some(event.log.clone()),
        // The log is still laurel's JSON if a decoder of another ruleset has read it.
        None => event.get_by_text("id").and_then(|_| laurel::convert_event(&event.log)?.ok()),
    };
    let Some(log) = log else { return Vec::new() };
    let mut records: Vec<Record> = split_records(&log).iter().map(parse_fields).collect();
    let find_last = |kind| records.iter().rfind(|record| record.has("type", kind));
    let folder = find_last("CWD").map(|record| record.get_or_empty("cwd")).unwrap_or_default();
    let process = describe_process(find_last("SYSCALL").unwrap_or(&Record::default()), &folder);
    let mut derived = Vec::from_iter(describe_start(&log, &process, find_invoked_path(&records, &folder)));
    for name in records.iter().filter(|record| record.has("nametype", "CREATE")).filter_map(|path| path.get("name")) {
        let mut file = process.clone();
        file.sources = vec![FILE];
        file.set("targetfilename", normalize_path(&join_paths(&folder, name)).into());
        derived.push(file);
    }
    records.extend(derived);
    records.iter_mut().for_each(|record| record.set("computer", event.hostname.clone()));
    records
}

fn split_records(log: &Bytes) -> Vec<Bytes> {
    let ends = NEXT_RECORD.find_all(log).map(|gap| gap.start()).chain([log.len()]);
    let mut start = 0;
    let texts = ends.map(|end| log.slice(std::mem::replace(&mut start, end + 1)..end));
    texts.filter(|text| !text.starts_with(b"node=")).collect()
}

/// In an enriched log, a field can have two values, such as `uid=0` and `UID="root"`.
fn parse_fields(text: &Bytes) -> Record<'static> {
    let is_execve = text.starts_with(b"type=EXECVE ");
    let mut fields = IndexMap::from([(to_key(WHOLE_TEXT), vec![text.clone()])]);
    for pair in PAIR.find_all(text) {
        let (name, bare) = (pair.group(1), pair.group(3));
        let mut value = text.slice_ref(pair.get(2).unwrap_or(bare));
        let is_encoded =
            || ENCODED.iter().any(|own| own.as_bytes() == name) || (is_execve && ARGUMENT.find(name).is_some());
        if is_hex(bare) && is_encoded() {
            value = decode_hex(bare).replace([SEPARATOR], " ").into();
            fields[0].push(value.clone());
        }
        fields.entry(to_key(partition(name, "[").0)).or_default().push(value);
    }
    let mut record = Record::new(vec![AUDITD]);
    for (key, values) in fields {
        // The values of one argument are its parts.
        let text = match &values[..] {
            [value] => value.clone(),
            _ if is_execve && !key.is_empty() => values.concat().into(),
            _ => values.join(&SEPARATOR).into(),
        };
        record.set(key, text);
    }
    record
}

fn is_hex(text: &[u8]) -> bool {
    !text.is_empty() && text.len() % 2 == 0 && text.iter().all(|byte| matches!(byte, b'0'..=b'9' | b'A'..=b'F'))
}

fn describe_process(call: &Record, folder: &Bytes) -> Record<'static> {
    let mut process = Record::new(vec![PROCESS]);
    process.set("image", call.get_or_empty("exe"));
    process.set("currentdirectory", folder.clone());
    process.set("user", if call.has("uid", "0") { constant("root") } else { call.get_or_empty("uid") });
    for (key, own) in [("logonid", "auid"), ("processid", "pid"), ("parentprocessid", "ppid")] {
        process.set(key, call.get_or_empty(own));
    }
    if let Some(parent) = call.get("parentexe") {
        process.set("parentimage", parent.clone());
    }
    process
}

/// Return the record of a program's start; None if the log has no arguments.
fn describe_start(log: &[u8], process: &Record<'static>, invoked_path: Option<Vec<u8>>) -> Option<Record<'static>> {
    let arguments = audit::parse_arguments(log);
    let (_, command) = arguments.first()?;
    // Without the record SYSCALL only the command's name is known. Rules expect a slash in front of it.
    let program = process.get("image").filter(|image| !image.is_empty());
    let mut image = program.map_or_else(|| join_paths(b"/", command), |image| image.to_vec());
    if let Some(path) = invoked_path.filter(|path| *path != image) {
        image = [image, path].join(&SEPARATOR);
    }
    let mut record = process.clone();
    record.set("image", image.into());
    record.set("commandline", bstr::join(" ", arguments.values()).into());
    record.unlogged = vec!["parentcommandline", "parentuser"];
    record.unlogged.extend(process.get("parentimage").is_none().then_some("parentimage"));
    Some(record)
}

/// Return the path by which a program was started. It may name a link or a script.
fn find_invoked_path(records: &[Record], folder: &[u8]) -> Option<Vec<u8>> {
    let first_items = records.iter().filter(|record| record.has("type", "PATH") && record.has("item", "0"));
    let name = first_items.filter_map(|record| record.get("name")).find(|&name| name != "(null)")?;
    let path = join_paths(if folder.is_empty() { b"/" } else { folder }, name);
    // A path with `..` could begin or end like that of a program which a rule's filter trusts.
    Some(if path.contains_str("/../") { path[path.rfind_byte(b'/')?..].to_vec() } else { normalize_path(&path) })
}

fn join_paths(folder: &[u8], name: &[u8]) -> Vec<u8> {
    match (folder, name) {
        ([], _) | (_, [b'/', ..]) => name.to_vec(),
        ([.., b'/'], _) => [folder, name].concat(),
        _ => [folder, b"/", name].concat(),
    }
}

/// Return the path without `.`, `..` and repeated slashes. POSIX keeps exactly two slashes at its start.
fn normalize_path(path: &[u8]) -> Vec<u8> {
    let root = match path.iter().take_while(|&&byte| byte == b'/').count() {
        slashes @ 0..=2 => &path[..slashes],
        _ => b"/",
    };
    let mut parts: Vec<&[u8]> = Vec::new();
    for part in path.split_str("/") {
        match part {
            b"" | b"." => {}
            b".." if !root.is_empty() || parts.last().is_some_and(|last| last != b"..") => _ = parts.pop(),
            _ => parts.push(part),
        }
    }
    if root.is_empty() && parts.is_empty() { b".".to_vec() } else { [root, &parts.join(&b'/')].concat() }
}
