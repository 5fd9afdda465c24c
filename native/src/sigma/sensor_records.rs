//! Makes the Sigma records of Falco's alerts and osquery's results.
//!
//! ```text
//! {"rule":"A","priority":"Notice","output_fields":{"evt.type":"execve","proc.cmdline":"id -u"}}
//!     ->  falco with rule=A, proc.cmdline=id -u, and linux/process_creation with CommandLine=id -u
//! ```
//!
//! The reader uses the fields of the JSON decoder, so other logs cost it only a few lookups.
//! Source: Falco's "Supported fields"; osquery's "Logging" and the schema of its process tables.

use super::record::{Reader, Record, WHOLE_TEXT, to_key};
use super::text_records::list_first_fields;
use crate::event::{Event, Static};

const FALCO: &str = "falco";
const OSQUERY: &str = "osquery";
const PROCESS: &str = "linux/process_creation";

pub const SENSORS: Reader = Reader::new(read, || vec![FALCO, OSQUERY, PROCESS]);

/// The keys of a process in Sigma, Falco and osquery.
const PROCESS_KEYS: [(&str, &str, &str); 7] = [
    ("image", "proc.exepath", "path"),
    ("commandline", "proc.cmdline", "cmdline"),
    ("currentdirectory", "proc.cwd", "cwd"),
    ("user", "user.name", "username"),
    ("processid", "proc.pid", "pid"),
    ("parentimage", "proc.pexepath", "parentpath"),
    ("parentcommandline", "proc.pcmdline", "parentcmdline"),
];

fn read(event: &Event) -> Vec<Record<'static>> {
    let has = |name| event.get_by_text(name).is_some();
    if has("rule") && has("priority") {
        let alert = collect_fields(event, FALCO, b"", b"output_fields.");
        let is_start = alert.has("evt.type", "execve") || alert.has("evt.type", "execveat");
        let process = is_start.then(|| describe_process(&alert, PROCESS_KEYS.map(|(key, own, _)| (key, own))));
        return [alert].into_iter().chain(process).collect();
    }
    if has("calendartime") || has("osquery.calendartime") {
        let row = collect_fields(event, OSQUERY, b"osquery.", b"columns.");
        let action = event.get_static(Static::Action).or_else(|| event.get_by_text("osquery.action"));
        let is_start = action.is_some_and(|action| action == "added")
            && row.get("cmdline").is_some()
            && row.get_or_empty("path").starts_with(b"/");
        let process = is_start.then(|| describe_process(&row, PROCESS_KEYS.map(|(key, _, own)| (key, own))));
        return [row].into_iter().chain(process).collect();
    }
    Vec::new()
}

/// Return the event's fields without the prefix `wrapper`.
///
/// Fields below `inner` also get their short name, unless the event itself has a field of that name.
fn collect_fields(event: &Event, source: &'static str, wrapper: &[u8], inner: &[u8]) -> Record<'static> {
    let fields: Vec<_> = list_first_fields(event).filter(|(_, value)| *value != "null").collect();
    let mut record = Record::new(vec![source]);
    for (name, value) in &fields {
        record.set(to_key(remove_prefix(remove_prefix(name, wrapper), inner)), (*value).clone());
    }
    for (field, value) in &event.statics {
        record.set(field.name(), value.clone());
    }
    for (name, value) in fields {
        record.set(to_key(remove_prefix(name, wrapper)), value.clone());
    }
    record.set(WHOLE_TEXT, event.log.clone());
    record
}

fn remove_prefix<'a>(name: &'a [u8], prefix: &[u8]) -> &'a [u8] {
    let parts = name.split_at_checked(prefix.len());
    parts.filter(|(start, _)| start.eq_ignore_ascii_case(prefix)).map_or(name, |(_, rest)| rest)
}

fn describe_process(sensor: &Record, keys: [(&'static str, &str); 7]) -> Record<'static> {
    let mut process = Record::new(vec![PROCESS]);
    for (key, own) in keys {
        match sensor.get(own) {
            Some(value) => process.set(key, value.clone()),
            None => process.unlogged.push(key),
        }
    }
    process
}
