//! The log sources of Sigma rules, and the readers that make their records.
//!
//! A source is named by the words of Sigma's `logsource`: `windows/process_creation`, `aws/cloudtrail`, `webserver`.
//! `decoder/NAME` stands for all events of one decoder, with the decoder's own field names.

use std::collections::{HashMap, HashSet};

use super::record::{Reader, Record, WHOLE_TEXT, to_key};
use super::{audit_records, json_records, sensor_records, text_records, windows_records};
use crate::event::{Event, queue};

const DECODER_SOURCE: &str = "decoder/";

static READERS: [Reader; 9] = [
    windows_records::WINDOWS,
    windows_records::LINUX_SYSMON,
    audit_records::AUDIT,
    text_records::SYSLOG,
    text_records::ACCESS_LOG,
    text_records::DNS_QUERIES,
    text_records::FORTIGATE,
    json_records::JSON,
    sensor_records::SENSORS,
];

/// Return each log source, with the keys of all fields that its records can have; None if they can have any.
pub fn list_source_keys() -> HashMap<&'static str, Option<Vec<Vec<u8>>>> {
    let mut sources = HashMap::new();
    for reader in &READERS {
        for source in (reader.list_sources)() {
            let keys = sources.entry(source).or_insert_with(|| Some(vec![to_key(WHOLE_TEXT)]));
            match (keys, reader.field_names) {
                (Some(keys), Some(names)) => keys.extend(names.split_whitespace().map(to_key)),
                (keys, _) => *keys = None,
            }
        }
    }
    sources
}

/// The readers for the sources that have rules.
#[derive(Debug)]
pub(super) struct Readers {
    formats: Vec<&'static Reader>,
    decoder_sources: Vec<String>,
}

impl Readers {
    pub fn select(sources: HashSet<&str>) -> Self {
        let is_needed = |reader: &&Reader| (reader.list_sources)().iter().any(|source| sources.contains(source));
        let decoder_sources = sources.iter().filter(|source| source.starts_with(DECODER_SOURCE));
        Self {
            formats: READERS.iter().filter(is_needed).collect(),
            decoder_sources: decoder_sources.map(|&source| source.to_owned()).collect(),
        }
    }

    pub fn read(&self, event: &Event) -> Vec<Record<'_>> {
        let formats = self.formats.iter().filter(|reader| reader.reads_modules || !queue::is_module(event.queue));
        let mut records: Vec<Record> = formats.flat_map(|reader| (reader.read)(event)).collect();
        let Some(decoder) = &event.decoder else { return records };
        let is_own = |source: &&str| {
            let name = &source[DECODER_SOURCE.len()..];
            decoder.name == name || decoder.parent.as_ref().is_some_and(|parent| parent == name)
        };
        let sources: Vec<&str> = self.decoder_sources.iter().map(String::as_str).filter(is_own).collect();
        if !sources.is_empty() {
            records.push(text_records::collect_decoded_fields(event, sources));
        }
        records
    }
}
